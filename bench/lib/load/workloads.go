package main

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
)

// The number of rows in the tables `data` and `accounts`.
const dataRows = 10_000

// The number of rows that `range` reads.
const rangeRows = 1000

// The number of rows that `transaction` inserts, and that `reads` reads.
const transactionRows = 10

// Each row's 100-byte payload.
var text = strings.Repeat("0123456789", 10)

// workload defines the statements that each session prepares, and the operation that it repeats.
type workload struct {
	statements []string
	operation  func(*session) error
}

const (
	insertRow = "INSERT INTO log (text) VALUES (?)"
	updateRow = "UPDATE data SET text = ? WHERE id = ?"
	readRow   = "SELECT text FROM data WHERE id = ?"
	readRange = "SELECT id, text FROM data WHERE id >= ? ORDER BY id LIMIT 1000"
)

var workloads = map[string]workload{
	"insert":      {[]string{insertRow}, insert},
	"update":      {[]string{updateRow}, func(s *session) error { return update(s, s.statements[0]) }},
	"transaction": {[]string{insertRow}, transaction},
	"read":        {[]string{readRow}, func(s *session) error { return read(s, s.statements[0], 1, dataRows) }},
	"literal":     {nil, readWithLiteral},
	"reads":       {[]string{readRow}, readInTransaction},
	"range":       {[]string{readRange}, func(s *session) error { return read(s, s.statements[0], rangeRows, dataRows-rangeRows) }},
	"mix":         {[]string{readRow, updateRow}, mix},
	"transfer":    {[]string{readBalance, changeBalance}, func(s *session) error { return transfer(s, dataRows) }},
	"family":      {[]string{insertParent, insertChild}, func(s *session) error { return family(s, dialect.begin) }},
}

// The caller switches dqlited to reserved ids. PostgreSQL's sequences always work that way.
func init() { workloads["family-reserved"] = workloads["family"] }

func insert(s *session) error {
	s.writes++
	return s.exec(s.statements[0], text)
}

// update writes a new value each time, because SQLite skips the write if a row is unchanged.
func update(s *session, prepared statement) error {
	s.writes++
	next := fmt.Sprintf("%016x%s", s.random.Uint64(), text[16:])
	return s.exec(prepared, next, 1+s.random.Int63n(dataRows))
}

// transaction takes twelve round trips.
func transaction(s *session) error {
	tx, err := s.connection.BeginTx(s.ctx, driver.TxOptions{})
	if err != nil {
		return err
	}
	for i := 0; i < transactionRows; i++ {
		if err := insert(s); err != nil {
			_ = tx.Rollback()
			return err
		}
	}
	if err := tx.Commit(); err != nil {
		_ = tx.Rollback()
		return err
	}
	return nil
}

func read(s *session, prepared statement, wanted int, from int64) error {
	count, err := s.query(prepared, 1+s.random.Int63n(from))
	if err == nil && count != wanted {
		return fmt.Errorf("%d rows instead of %d", count, wanted)
	}
	return err
}

// readWithLiteral puts the key into the SQL. The second number keeps the texts out of the statement cache.
func readWithLiteral(s *session) error {
	sql := strings.Replace(readRow, "?", fmt.Sprint(1+s.random.Int63n(dataRows), " AND id <> -", s.random.Int63()), 1)
	rows, err := s.connection.(driver.QueryerContext).QueryContext(s.ctx, sql, nil)
	if err != nil {
		return err
	}
	return errors.Join(rows.Next(s.columns[:1]), rows.Close())
}

func readInTransaction(s *session) error {
	err := s.control("BEGIN")
	for i := 0; i < transactionRows && err == nil; i++ {
		err = read(s, s.statements[0], 1, dataRows)
	}
	return errors.Join(err, s.control("COMMIT"))
}

func mix(s *session) error {
	if s.random.Intn(10) == 0 {
		return update(s, s.statements[1])
	}
	return read(s, s.statements[0], 1, dataRows)
}
