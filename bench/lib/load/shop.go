package main

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"time"
)

// Workloads on the shop database, which bench/lib/shop/database.ts defines. LOAD_ORDERS and
// LOAD_CUSTOMERS give the numbers of rows that it began with.

var (
	shopOrders    = int64(numberIn("LOAD_ORDERS"))
	shopCustomers = int64(numberIn("LOAD_CUSTOMERS"))
)

// The initial orders were created one second apart, starting after this time.
const shopOpened = 1_600_000_000

// The number of orders that `shop-report` sums.
const reportOrders = 20_000

const (
	insertOrder = "INSERT INTO orders (ref, customer, created, total, note) VALUES (?, ?, ?, ?, ?)"
	updateOrder = "UPDATE orders SET total = ? WHERE id = ?"
	readPage    = "SELECT o.ref, o.created, o.total, c.name FROM orders o JOIN customers c ON c.id = o.customer WHERE o.customer = ? ORDER BY o.created DESC LIMIT 20"
	readReport  = "SELECT c.region, sum(o.total) FROM orders o JOIN customers c ON c.id = o.customer WHERE o.created > ? AND o.created <= ? GROUP BY c.region"

	readTotal      = "SELECT total FROM orders WHERE id = ?"
	changeTotal    = "UPDATE orders SET total = total + ? WHERE id = ?"
	insertCustomer = "INSERT INTO customers (name, region) VALUES (?, ?)"
)

func init() {
	statements := []string{insertOrder, updateOrder, readPage, readReport}
	for name, operation := range map[string]func(*session) error{
		"shop-insert": newOrder,
		"shop-update": changeOrder,
		"shop-page":   page,
		"shop-report": salesReport,
		"shop-mix":    shopMix,
	} {
		workloads[name] = workload{statements, operation}
	}
	workloads["shop-transfer"] = workload{[]string{readTotal, changeTotal}, func(s *session) error { return transfer(s, shopOrders) }}
	workloads["shop-signup"] = workload{[]string{insertCustomer, insertOrder}, signUp}
}

func newOrder(s *session) error {
	s.writes++
	return placeOrder(s, s.statements[0], 1+s.random.Int63n(shopCustomers))
}

func placeOrder(s *session, insert statement, customer driver.Value) error {
	return s.exec(insert, randomHex(s, 16), customer, time.Now().Unix(), randomTotal(s), randomHex(s, 30))
}

// signUp inserts a customer, and orders that refer to the customer's id, in one transaction.
func signUp(s *session) error {
	var id driver.Value
	steps := []func() error{func() (err error) { id, err = newParent(s, "customer", s.random.Int63n(50)); return }}
	for range childRows {
		steps = append(steps, func() error { return placeOrder(s, s.statements[1], id) })
	}
	return untilCommitted(s, dialect.begin, steps...)
}

func changeOrder(s *session) error {
	s.writes++
	return s.exec(s.statements[1], randomTotal(s), 1+s.random.Int63n(shopOrders))
}

func page(s *session) error {
	_, err := s.query(s.statements[2], 1+s.random.Int63n(shopCustomers))
	return err
}

func salesReport(s *session) error {
	after := shopOpened + s.random.Int63n(max(1, shopOrders-reportOrders))
	count, err := s.query(s.statements[3], after, after+reportOrders)
	if err == nil && count == 0 {
		return errors.New("the report is empty")
	}
	return err
}

func shopMix(s *session) error {
	switch s.random.Intn(10) {
	case 0:
		return newOrder(s)
	case 1:
		return changeOrder(s)
	default:
		return page(s)
	}
}

func randomTotal(s *session) driver.Value { return s.random.Int63n(100_000) }

func randomHex(s *session, byteCount int) string {
	bytes := make([]byte, byteCount)
	s.random.Read(bytes)
	return fmt.Sprintf("%X", bytes)
}
