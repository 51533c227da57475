package main

import (
	"database/sql/driver"
	"time"
)

// Workloads that mimic application transactions, with network latency between statements.

// The simulated latency between two statements of a transaction.
const networkPause = time.Millisecond

// The number of children that `family` inserts for each parent.
const childRows = 3

const (
	readBalance   = "SELECT balance FROM accounts WHERE id = ?"
	changeBalance = "UPDATE accounts SET balance = balance + ? WHERE id = ?"
	insertParent  = "INSERT INTO parents (text) VALUES (?)"
	insertChild   = "INSERT INTO children (parent, text) VALUES (?, ?)"
)

// sqlDialect describes the differences between SQL servers.
type sqlDialect struct {
	// The statement that begins a serializable write transaction.
	begin string
	// Translates a statement into the server's dialect.
	statement func(string) string
	// Whether a new parent's id is returned as a row.
	returnsId bool
	// Reports whether the transaction conflicted with another one and can be retried.
	isConflict func(error) bool
}

// The driver for each server that supports transactions overrides this default.
var dialect = sqlDialect{statement: func(statement string) string { return statement }}

// transfer reads one of the first `rows` rows, and updates both it and a second row.
func transfer(s *session, rows int64) error {
	from, to := 1+s.random.Int63n(rows), 1+s.random.Int63n(rows)
	amount := int64(1)
	// Update in key order, so that row locks cannot deadlock.
	if from > to {
		from, to, amount = to, from, -amount
	}
	return untilCommitted(s, dialect.begin,
		func() error { _, err := s.query(s.statements[0], from); return err },
		func() error { return s.exec(s.statements[1], -amount, from) },
		func() error { return s.exec(s.statements[1], amount, to) },
	)
}

// family inserts a parent row, and child rows that refer to its id.
func family(s *session, begin string) error {
	var id driver.Value
	steps := []func() error{func() (err error) { id, err = newParent(s, text); return }}
	for range childRows {
		steps = append(steps, func() error { return s.exec(s.statements[1], id, text) })
	}
	return untilCommitted(s, begin, steps...)
}

func newParent(s *session, values ...driver.Value) (driver.Value, error) {
	if dialect.returnsId {
		_, err := s.query(s.statements[0], values...)
		return s.columns[0], err
	}
	result, err := s.statements[0].ExecContext(s.ctx, s.bind(values))
	if err != nil {
		return nil, err
	}
	return result.LastInsertId()
}

// untilCommitted runs the steps as one transaction, and retries it after each conflict.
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
