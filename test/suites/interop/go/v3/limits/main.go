// Uses a database at its limit on connections: limits DRIVER ADDRESS DATABASE LIMIT ROUNDS
//
// See ../../connection-limits.test.ts for the steps and the report.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"os"
	"strconv"
	"sync"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
	"github.com/tursodatabase/libsql-client-go/libsql"
)

const insert = "INSERT INTO t VALUES (1)"

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func open(name, address, database string) *sql.DB {
	if name != "dqlite" {
		return sql.OpenDB(must(libsql.NewConnector(name + "://" + address + "/" + database + "/")))
	}
	store := client.NewInmemNodeStore()
	must(0, store.Set(context.Background(), []client.NodeInfo{{Address: address}}))
	sql.Register("dqlite", must(driver.New(store)))
	return must(sql.Open("dqlite", database))
}

func begin(pool *sql.DB) (*sql.Tx, error) {
	tx, err := pool.Begin()
	if err != nil {
		return nil, err
	}
	var one int
	if err = tx.QueryRow("SELECT 1").Scan(&one); err != nil {
		tx.Rollback()
	}
	return tx, err
}

func finish(tx *sql.Tx) {
	must(tx.Exec(insert))
	must(0, tx.Commit())
}

func inParallel(count int, work func(i int)) {
	var group sync.WaitGroup
	for i := 0; i < count; i++ {
		group.Add(1)
		go func(i int) {
			defer group.Done()
			work(i)
		}(i)
	}
	group.Wait()
}

func main() {
	pool := open(os.Args[1], os.Args[2], os.Args[3])
	limit, rounds := must(strconv.Atoi(os.Args[4])), must(strconv.Atoi(os.Args[5]))

	pool.SetMaxOpenConns(limit)
	inParallel(limit, func(int) {
		for round := 0; round < rounds; round++ {
			var count int
			must(0, pool.QueryRow("SELECT count(*) FROM t").Scan(&count))
			must(pool.Exec(insert))
			finish(must(begin(pool)))
		}
	})

	pool.SetMaxOpenConns(0)
	var admitted []*sql.Tx
	for len(admitted) < limit {
		admitted = append(admitted, must(begin(pool)))
	}
	refusals := []string{}
	var lock sync.Mutex
	late := 0
	tryLate := func() {
		tx, err := begin(pool)
		if err == nil {
			finish(tx)
		}
		lock.Lock()
		defer lock.Unlock()
		if err == nil {
			late++
		} else {
			refusals = append(refusals, err.Error())
		}
	}
	tryLate()
	excess := late
	inParallel(3*limit, func(i int) {
		if i < limit {
			finish(admitted[i])
		}
		for round := 0; round < rounds; round++ {
			tryLate()
		}
	})
	must(0, json.NewEncoder(os.Stdout).Encode(map[string]any{"excess": excess, "late": late, "refusals": refusals}))
}
