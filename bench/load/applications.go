package main

import (
	"database/sql/driver"
	"time"
)

// Transactions as applications send them: with a network between the statements.

// The time between two statements of a transaction.
const networkPause = time.Millisecond

// The number of children that `family` inserts for each parent.
const childRows = 3

const (
	readBalance   = "SELECT balance FROM accounts WHERE id = ?"
	changeBalance = "UPDATE accounts SET balance = balance + ? WHERE id = ?"
	insertParent  = "INSERT INTO parents (text) VALUES (?)"
	insertChild   = "INSERT INTO children (parent, text) VALUES (?, ?)"
)

// sqlDialect has the differences between servers that speak SQL.
type sqlDialect struct {
	// Begins a serializable transaction that will write.
	begin string
	// Translates a statement.
	statement func(string) string
	// The id of a new parent comes as a row.
	returnsId bool
	// The transaction has lost against another one, and may run again.
	isConflict func(error) bool
}

// The file of a server replaces the dialect, if the server has transactions.
var dialect = sqlDialect{statement: func(statement string) string { return statement }}

// transfer reads one account of `dataRows`, and updates it and another one.
func transfer(s *session) error {
	from, to := 1+s.random.Int63n(dataRows), 1+s.random.Int63n(dataRows)
	amount := int64(1)
	// In the order of the keys, so that row locks cannot deadlock.
	if from > to {
		from, to, amount = to, from, -amount
	}
	return untilCommitted(s, dialect.begin,
		func() error { _, err := s.query(s.statements[0], from); return err },
		func() error { return s.exec(s.statements[1], -amount, from) },
		func() error { return s.exec(s.statements[1], amount, to) },
	)
}

// family inserts a parent, and children with its id.
func family(s *session, begin string) error {
	var id driver.Value
	steps := []func() error{func() (err error) { id, err = newParent(s); return }}
	for range childRows {
		steps = append(steps, func() error { return s.exec(s.statements[1], id, text) })
	}
	return untilCommitted(s, begin, steps...)
}

func newParent(s *session) (driver.Value, error) {
	if dialect.returnsId {
		_, err := s.query(s.statements[0], text)
		return s.columns[0], err
	}
	result, err := s.statements[0].ExecContext(s.ctx, s.bind([]driver.Value{text}))
	if err != nil {
		return nil, err
	}
	return result.LastInsertId()
}

// untilCommitted runs the steps as one transaction, and again after each conflict.
func untilCommitted(s *session, begin string, steps ...func() error) error {
	s.writes++
	steps = append(steps, func() error { return s.control("COMMIT") })
	for {
		err := s.control(begin)
		for i := 0; err == nil && i < len(steps); i++ {
			time.Sleep(networkPause)
			err = steps[i]()
		}
		if err == nil {
			return nil
		}
		// The server may have rolled back already.
		_ = s.control("ROLLBACK")
		if !dialect.isConflict(err) {
			return err
		}
		s.conflicts++
		time.Sleep(networkPause)
	}
}
