//go:build etcd

package main

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// etcd has no tables, so each row is a key-value pair. Only the insert and read workloads are
// supported.

// The maximum number of keys to write in one request.
const largestBatch = 100

const (
	electionTimeout = 30 * time.Second
	electionPause   = 50 * time.Millisecond
)

type etcdConnector struct{ leader string }

// connectorTo waits for a leader and connects only to it, as dqlite clients do.
func connectorTo(addresses []string) (driver.Connector, error) {
	client, err := dialEtcd(addresses)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for deadline := time.Now().Add(electionTimeout); time.Now().Before(deadline); time.Sleep(electionPause) {
		for _, address := range addresses {
			status, err := client.Status(context.Background(), address)
			if err == nil && status.Leader == status.Header.MemberId {
				return etcdConnector{address}, nil
			}
		}
	}
	return nil, errors.New("no server of etcd leads")
}

func dialEtcd(addresses []string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: addresses, DialTimeout: 5 * time.Second})
}

func (c etcdConnector) Driver() driver.Driver { return nil }

func (c etcdConnector) leaderAddress() string { return c.leader }

func (c etcdConnector) Connect(context.Context) (driver.Conn, error) {
	client, err := dialEtcd([]string{c.leader})
	return etcdConnection{client}, err
}

func prepare(connector driver.Connector) error {
	opened, err := connector.Connect(context.Background())
	if err != nil {
		return err
	}
	defer opened.Close()
	for id := int64(1); id <= dataRows; {
		var batch []clientv3.Op
		for ; id <= dataRows && len(batch) < largestBatch; id++ {
			batch = append(batch, clientv3.OpPut(dataKey(id), text))
		}
		if _, err := opened.(etcdConnection).client.Txn(context.Background()).Then(batch...).Commit(); err != nil {
			return err
		}
	}
	return nil
}

func dataKey(id int64) string { return fmt.Sprintf("data/%d", id) }

type etcdConnection struct{ client *clientv3.Client }

func (c etcdConnection) Close() error { return c.client.Close() }

func (c etcdConnection) PrepareContext(_ context.Context, query string) (driver.Stmt, error) {
	if query != insertRow && query != readRow {
		return nil, errors.ErrUnsupported
	}
	return etcdStatement{c.client}, nil
}

func (c etcdConnection) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (c etcdConnection) Begin() (driver.Tx, error)           { return nil, errors.ErrUnsupported }
func (c etcdConnection) BeginTx(context.Context, driver.TxOptions) (driver.Tx, error) {
	return nil, errors.ErrUnsupported
}
func (c etcdConnection) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	return nil, errors.ErrUnsupported
}

type etcdStatement struct{ client *clientv3.Client }

func (s etcdStatement) Close() error                               { return nil }
func (s etcdStatement) NumInput() int                              { return 1 }
func (s etcdStatement) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }
func (s etcdStatement) Query([]driver.Value) (driver.Rows, error)  { return nil, errors.ErrUnsupported }

// Every run of this program inserts new keys.
var lastInserted = atomic.Int64{}

func init() { lastInserted.Store(time.Now().UnixNano()) }

func (s etcdStatement) ExecContext(ctx context.Context, values []driver.NamedValue) (driver.Result, error) {
	key := fmt.Sprintf("log/%d", lastInserted.Add(1))
	_, err := s.client.Put(ctx, key, values[0].Value.(string))
	return driver.RowsAffected(1), err
}

// QueryContext reads one key. etcd reads are linearizable by default.
func (s etcdStatement) QueryContext(ctx context.Context, values []driver.NamedValue) (driver.Rows, error) {
	answer, err := s.client.Get(ctx, dataKey(values[0].Value.(int64)))
	if err != nil {
		return nil, err
	}
	return &etcdRows{answer}, nil
}

type etcdRows struct{ answer *clientv3.GetResponse }

func (r *etcdRows) Columns() []string { return []string{"text"} }
func (r *etcdRows) Close() error      { return nil }

func (r *etcdRows) Next(row []driver.Value) error {
	if len(r.answer.Kvs) == 0 {
		return io.EOF
	}
	row[0] = r.answer.Kvs[0].Value
	r.answer.Kvs = r.answer.Kvs[1:]
	return nil
}
