//go:build !etcd && !http && !postgres && !rqlite

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql/driver"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"

	"github.com/canonical/go-dqlite/v3/client"
	dqlite "github.com/canonical/go-dqlite/v3/driver"
)

const database = "bench"

// Acquires SQLite's write lock immediately.
const beginLocked = "BEGIN IMMEDIATE"

// LOAD_BEGIN overrides the statement that begins application transactions.
func init() {
	dialect.begin = cmp.Or(os.Getenv("LOAD_BEGIN"), beginLocked)
	dialect.isConflict = func(err error) bool {
		var failure dqlite.Error
		return errors.As(err, &failure) && failure.Code&0xff == dqlite.ErrBusy
	}
	workloads["family-locked"] = workload{workloads["family"].statements, func(s *session) error { return family(s, beginLocked) }}
	workloads["family-client-ids"] = workload{[]string{
		"INSERT INTO parents (id, text) VALUES (?, ?)",
		"INSERT INTO children (id, parent, text) VALUES (?, ?, ?)",
		"SELECT coalesce((SELECT max(id) FROM parents), 0), coalesce((SELECT max(id) FROM children), 0)",
	}, familyWithClientIds}
}

// The last ids that `familyWithClientIds` has used. They continue from the rows of earlier runs.
var clientIds struct {
	once          sync.Once
	err           error
	parent, child atomic.Int64
}

// familyWithClientIds is like `family`, except that the client chooses the ids.
func familyWithClientIds(s *session) error {
	clientIds.once.Do(func() {
		if _, clientIds.err = s.query(s.statements[2]); clientIds.err == nil {
			clientIds.parent.Store(s.columns[0].(int64))
			clientIds.child.Store(s.columns[1].(int64))
		}
	})
	if clientIds.err != nil {
		return clientIds.err
	}
	id := clientIds.parent.Add(1)
	steps := []func() error{func() error { return s.exec(s.statements[0], id, text) }}
	for range childRows {
		steps = append(steps, func() error { return s.exec(s.statements[1], clientIds.child.Add(1), id, text) })
	}
	return untilCommitted(s, dialect.begin, steps...)
}

func connectorTo(addresses []string) (driver.Connector, error) {
	store := client.NewInmemNodeStore()
	nodes := make([]client.NodeInfo, len(addresses))
	for i, address := range addresses {
		nodes[i].Address = address
	}
	if err := store.Set(context.Background(), nodes); err != nil {
		return nil, err
	}
	options, err := dialOptions()
	if err != nil {
		return nil, err
	}
	// The default backoff would mask how long an election takes.
	options = append(options, dqlite.WithConnectionBackoffFactor(redialPause), dqlite.WithConnectionBackoffCap(redialPause))
	driver, err := dqlite.New(store, options...)
	if err != nil {
		return nil, err
	}
	connector, err := driver.OpenConnector(database)
	// If LOAD_IDLE_CONNECTIONS is set, statements go through database/sql.
	if idle := os.Getenv("LOAD_IDLE_CONNECTIONS"); idle != "" && err == nil {
		return poolOver(connector, idle)
	}
	return connector, err
}

// dialOptions enables TLS if LOAD_CERTIFICATES names a directory with tls.crt, tls.key and ca.crt.
func dialOptions() ([]dqlite.Option, error) {
	directory := os.Getenv("LOAD_CERTIFICATES")
	if directory == "" {
		return nil, nil
	}
	cert, err := tls.LoadX509KeyPair(directory+"/tls.crt", directory+"/tls.key")
	if err != nil {
		return nil, err
	}
	authorities, err := os.ReadFile(directory + "/ca.crt")
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(authorities)
	config := &tls.Config{
		Certificates: []tls.Certificate{cert},
		RootCAs:      pool,
		ServerName:   "dqlited",
		// This matches go-dqlite's own configuration.
		ClientSessionCache: tls.NewLRUClientSessionCache(0),
	}
	return []dqlite.Option{dqlite.WithDialFunc(client.DialFuncWithTLS(client.DefaultDialFunc, config))}, nil
}

func prepare(connector driver.Connector) error {
	ctx := context.Background()
	s, err := dial(ctx, connector, workload{})
	if err != nil {
		return err
	}
	fill := "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?) INSERT INTO data SELECT i, ? FROM n"
	steps := []struct {
		statement  string
		parameters []driver.Value
	}{
		{"CREATE TABLE log (id INTEGER PRIMARY KEY, text TEXT)", nil},
		{"CREATE TABLE data (id INTEGER PRIMARY KEY, text TEXT)", nil},
		{fill, []driver.Value{int64(dataRows), text}},
		{"CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER, text TEXT)", nil},
		{"INSERT INTO accounts SELECT id, 0, text FROM data", nil},
		{"CREATE TABLE parents (id INTEGER PRIMARY KEY, text TEXT)", nil},
		{"CREATE TABLE children (id INTEGER PRIMARY KEY, parent INTEGER REFERENCES parents, text TEXT)", nil},
	}
	for _, step := range steps {
		if _, err := s.connection.ExecContext(ctx, step.statement, s.bind(step.parameters)); err != nil {
			return fmt.Errorf("%s: %w", step.statement, err)
		}
	}
	return nil
}
