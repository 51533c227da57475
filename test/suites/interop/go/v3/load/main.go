// A load that uses go-dqlite: load DATABASE ADDRESS[,ADDRESS...] PAUSE
// It writes one row after the other and reads them back, until its standard input ends. It prints "ready" when it begins,
// "wrote" after each write, and its report as one line of JSON at the end.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
)

type report struct {
	Acknowledged int `json:"acknowledged"`
	// Writes that a server of 1.11 refused during a transfer of the leadership. They were repeated.
	Repeated int `json:"repeated"`
	// Requests that failed.
	Failed []string `json:"failed"`
	// Reads that did not see exactly the acknowledged rows.
	Wrong []string `json:"wrong"`
}

func main() {
	database, addresses := os.Args[1], strings.Split(os.Args[2], ",")
	pause, err := time.ParseDuration(os.Args[3])
	must(err)
	store := client.NewInmemNodeStore()
	nodes := make([]client.NodeInfo, len(addresses))
	for i, address := range addresses {
		nodes[i].Address = address
	}
	must(store.Set(context.Background(), nodes))
	dqlite, err := driver.New(store)
	must(err)
	sql.Register("dqlite-under-test", dqlite)
	db, err := sql.Open("dqlite-under-test", database)
	must(err)
	_, err = db.Exec("CREATE TABLE load (n INTEGER PRIMARY KEY, at TEXT)")
	must(err)
	fmt.Println("ready")

	var stop atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop.Store(true)
	}()
	result := report{Failed: []string{}, Wrong: []string{}}
	for n := 1; !stop.Load(); n++ {
		write(db, n, &result)
		fmt.Println("wrote")
		if n%10 == 0 {
			read(db, &result)
		}
		time.Sleep(pause)
	}
	read(db, &result)
	must(json.NewEncoder(os.Stdout).Encode(result))
}

// The error code with which a server of 1.11 refuses writes during a transfer of the leadership.
const handingOver = 7

// The error code with which dqlited reports that a write may have been executed.
const outcomeUnknown = 10

// write inserts a row. The driver may repeat the request, so the statement must not insert the row twice.
func write(db *sql.DB, n int, result *report) {
	query := "INSERT INTO load (n, at) VALUES (?, ?) ON CONFLICT DO NOTHING"
	for {
		_, err := db.Exec(query, n, time.Now().String())
		var answer driver.Error
		if errors.As(err, &answer) && answer.Code == handingOver {
			result.Repeated++
			continue
		}
		if answer.Code == outcomeUnknown {
			continue
		}
		if err != nil {
			result.Failed = append(result.Failed, fmt.Sprintf("row %d: %v", n, err))
			return
		}
		break
	}
	result.Acknowledged++
}

func read(db *sql.DB, result *report) {
	var count int
	if err := db.QueryRow("SELECT count(*) FROM load").Scan(&count); err != nil {
		result.Failed = append(result.Failed, fmt.Sprintf("read: %v", err))
	} else if count != result.Acknowledged && len(result.Failed) == 0 {
		result.Wrong = append(result.Wrong, fmt.Sprintf("%d rows, %d acknowledged", count, result.Acknowledged))
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
