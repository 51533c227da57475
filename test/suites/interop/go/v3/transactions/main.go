// Calls database/sql as the lines on stdin say: transactions DRIVER ADDRESS DATABASE
//
// See ../../failed-transactions.test.ts for the commands.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
	"github.com/tursodatabase/libsql-client-go/libsql"
)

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

// lateCancel acts as if each request was canceled while its response was on the way.
type lateCancel struct{}

func (lateCancel) RoundTrip(request *http.Request) (*http.Response, error) {
	must(io.ReadAll(must(http.DefaultTransport.RoundTrip(request)).Body))
	return nil, context.Canceled
}

func main() {
	pool := open(os.Args[1], os.Args[2], os.Args[3])
	// The connection of a failed transaction must serve the next statement.
	pool.SetMaxOpenConns(1)
	var tx *sql.Tx
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var err error
		switch command, text, _ := strings.Cut(lines.Text(), " "); command {
		case "begin":
			tx, err = pool.Begin()
		case "commit":
			err = tx.Commit()
		case "rollback":
			err = tx.Rollback()
		case "read":
			var value int
			err = tx.QueryRow(text).Scan(&value)
		case "write":
			_, err = tx.Exec(text)
		case "cancel":
			ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
			_, err = tx.ExecContext(ctx, text)
			cancel()
		case "drop":
			http.DefaultClient.Transport = lateCancel{}
			_, err = tx.Exec(text)
			http.DefaultClient.Transport = nil
		case "alone":
			_, err = pool.Exec(text)
		}
		if err == nil {
			fmt.Println("ok")
		} else {
			fmt.Printf("error %q\n", err)
		}
	}
}
