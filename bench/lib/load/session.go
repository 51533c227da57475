package main

import (
	"context"
	"database/sql/driver"
	"io"
	"math/rand"
)

// connection is the driver functionality that a session needs from a connection.
type connection interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
}

// statement is the driver functionality that a session needs from a prepared statement.
type statement interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// session is a connection with its workload's prepared statements. It reuses its buffers to save
// CPU time.
type session struct {
	ctx        context.Context
	connection connection
	statements []statement
	random     *rand.Rand
	parameters [5]driver.NamedValue
	columns    [4]driver.Value
	// The number of writes in the current operation.
	writes int
	// The number of times that the current operation was retried.
	conflicts int
}

func dial(ctx context.Context, connector driver.Connector, work workload) (*session, error) {
	opened, err := connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{ctx: ctx, connection: opened.(connection), random: rand.New(rand.NewSource(rand.Int63()))}
	for _, text := range work.statements {
		prepared, err := s.connection.PrepareContext(ctx, dialect.statement(text))
		if err != nil {
			_ = s.connection.Close()
			return nil, err
		}
		s.statements = append(s.statements, prepared.(statement))
	}
	return s, nil
}

func (s *session) exec(prepared statement, parameters ...driver.Value) error {
	_, err := prepared.ExecContext(s.ctx, s.bind(parameters))
	return err
}

// control sends a statement that begins or ends a transaction.
func (s *session) control(statement string) error {
	_, err := s.connection.ExecContext(s.ctx, statement, nil)
	return err
}

// query reads all rows and returns the row count.
func (s *session) query(prepared statement, parameters ...driver.Value) (int, error) {
	rows, err := prepared.QueryContext(s.ctx, s.bind(parameters))
	if err != nil {
		return 0, err
	}
	columns := s.columns[:len(rows.Columns())]
	for count := 0; ; count++ {
		if err := rows.Next(columns); err != nil {
			if closed := rows.Close(); err == io.EOF {
				err = closed
			}
			return count, err
		}
	}
}

func (s *session) bind(parameters []driver.Value) []driver.NamedValue {
	for i, value := range parameters {
		s.parameters[i] = driver.NamedValue{Ordinal: i + 1, Value: value}
	}
	return s.parameters[:len(parameters)]
}
