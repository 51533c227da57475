//go:build http || rqlite

package main

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"net/http"
	"strings"
)

// A driver for servers that accept SQL over HTTP. Like their own clients, it sends one request per
// operation. Transactions are not supported. A separate file implements each protocol by defining
// connectorTo, prepare, supports, requestFor, isFailure and rowsIn.

type httpConnector struct{ leader string }

func (c httpConnector) Driver() driver.Driver { return nil }

func (c httpConnector) leaderAddress() string { return c.leader }

// Connect returns a connection with its own persistent socket.
func (c httpConnector) Connect(context.Context) (driver.Conn, error) {
	transport := &http.Transport{MaxIdleConnsPerHost: 1, DisableCompression: true}
	return httpConnection{&http.Client{Transport: transport}, c.leader}, nil
}

type httpConnection struct {
	client *http.Client
	server string
}

func (c httpConnection) Close() error {
	c.client.CloseIdleConnections()
	return nil
}

func (c httpConnection) PrepareContext(_ context.Context, query string) (driver.Stmt, error) {
	if !supports(query) {
		return nil, errors.ErrUnsupported
	}
	return httpStatement{c, query}, nil
}

func (c httpConnection) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (c httpConnection) Begin() (driver.Tx, error)           { return nil, errors.ErrUnsupported }
func (c httpConnection) BeginTx(context.Context, driver.TxOptions) (driver.Tx, error) {
	return nil, errors.ErrUnsupported
}
func (c httpConnection) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	return nil, errors.ErrUnsupported
}

type httpStatement struct {
	connection httpConnection
	sql        string
}

func (s httpStatement) Close() error                               { return nil }
func (s httpStatement) NumInput() int                              { return 1 }
func (s httpStatement) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }
func (s httpStatement) Query([]driver.Value) (driver.Rows, error)  { return nil, errors.ErrUnsupported }

// send runs a statement and returns the raw response. Decoding is skipped, because it would only
// measure the client.
func (c httpConnection) send(ctx context.Context, sql string, values []driver.NamedValue) ([]byte, error) {
	path, body := requestFor(sql, values)
	request, err := http.NewRequestWithContext(ctx, "POST", "http://"+c.server+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	answer, err := c.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && (answer.StatusCode != 200 || isFailure(text)) {
		err = errors.New(string(text))
	}
	return text, err
}

func (s httpStatement) ExecContext(ctx context.Context, values []driver.NamedValue) (driver.Result, error) {
	_, err := s.connection.send(ctx, s.sql, values)
	return driver.RowsAffected(1), err
}

func (s httpStatement) QueryContext(ctx context.Context, values []driver.NamedValue) (driver.Rows, error) {
	answer, err := s.connection.send(ctx, s.sql, values)
	if err != nil {
		return nil, err
	}
	return &httpRows{rowsIn(answer)}, nil
}

type httpRows struct{ left int }

func (r *httpRows) Columns() []string { return []string{"text"} }
func (r *httpRows) Close() error      { return nil }

func (r *httpRows) Next(row []driver.Value) error {
	if r.left == 0 {
		return io.EOF
	}
	row[0] = text
	r.left--
	return nil
}
