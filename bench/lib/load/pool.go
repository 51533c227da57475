//go:build !etcd && !http && !postgres && !rqlite

package main

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"strconv"
)

// pool sends each statement unprepared through database/sql, as most applications do. All sessions
// share its connections, so it does not support transactions. It acts as both connector and
// connection.
type pool struct {
	driver.Connector
	driver.Conn
	db *sql.DB
}

// poolOver creates a pool that opens `idle` connections and keeps that many when they are unused.
// The default in database/sql is 2.
func poolOver(connector driver.Connector, idle string) (driver.Connector, error) {
	count, err := strconv.Atoi(idle)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(connector)
	db.SetMaxIdleConns(count)
	for range count {
		opened, err := db.Conn(context.Background())
		if err != nil {
			return nil, err
		}
		defer opened.Close()
	}
	return &pool{Connector: connector, db: db}, nil
}

func (p *pool) Connect(context.Context) (driver.Conn, error) {
	return p, nil
}

func (p *pool) Close() error {
	return nil
}

func (p *pool) BeginTx(context.Context, driver.TxOptions) (driver.Tx, error) {
	return nil, errors.New("no transactions through the pool")
}

func (p *pool) PrepareContext(_ context.Context, text string) (driver.Stmt, error) {
	return textStatement{pool: p, text: text}, nil
}

func (p *pool) ExecContext(ctx context.Context, text string, parameters []driver.NamedValue) (driver.Result, error) {
	return p.db.ExecContext(ctx, text, valuesOf(parameters)...)
}

type textStatement struct {
	driver.Stmt
	pool *pool
	text string
}

func (s textStatement) ExecContext(ctx context.Context, parameters []driver.NamedValue) (driver.Result, error) {
	return s.pool.ExecContext(ctx, s.text, parameters)
}

func (s textStatement) QueryContext(ctx context.Context, parameters []driver.NamedValue) (driver.Rows, error) {
	rows, err := s.pool.db.QueryContext(ctx, s.text, valuesOf(parameters)...)
	return pooledRows{rows}, err
}

type pooledRows struct{ *sql.Rows }

func (r pooledRows) Columns() []string {
	names, _ := r.Rows.Columns()
	return names
}

func (r pooledRows) Next(columns []driver.Value) error {
	if !r.Rows.Next() {
		if err := r.Err(); err != nil {
			return err
		}
		return io.EOF
	}
	targets := make([]any, len(columns))
	for i := range columns {
		targets[i] = &columns[i]
	}
	return r.Scan(targets...)
}

func valuesOf(parameters []driver.NamedValue) []any {
	values := make([]any, len(parameters))
	for i, parameter := range parameters {
		values[i] = parameter.Value
	}
	return values
}
