// Like ../../http/workload.mjs, for libSQL's client for Go: libsql-workload URL TOKEN
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"io"
	"os"
	"time"

	"github.com/tursodatabase/libsql-client-go/libsql"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	database := sql.OpenDB(must(libsql.NewConnector(os.Args[1], libsql.WithAuthToken(os.Args[2]))))
	output := json.NewEncoder(os.Stdout)
	must(database.Exec("CREATE TABLE notes (text)"))
	must(database.Exec("CREATE TABLE load (value)"))
	for text, end := range map[string]func(*sql.Tx) error{"kept": (*sql.Tx).Commit, "undone": (*sql.Tx).Rollback} {
		transaction := must(database.Begin())
		must(transaction.Exec("INSERT INTO notes VALUES (:text)", sql.Named("text", text)))
		must(0, end(transaction))
	}
	var texts string
	must(0, database.QueryRow("SELECT group_concat(text) FROM notes").Scan(&texts))
	output.Encode(map[string]any{"texts": []string{texts}})

	ended := make(chan struct{})
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(ended)
	}()
	// On a connection of its own, database/sql does not send a statement again when a WebSocket breaks.
	insert := func(value int) error {
		connection, err := database.Conn(context.Background())
		if err != nil {
			return err
		}
		defer connection.Close()
		_, err = connection.ExecContext(context.Background(), "INSERT INTO load VALUES (?)", value)
		return err
	}
	for value := 0; ; value++ {
		select {
		case <-ended:
			return
		case <-time.After(20 * time.Millisecond):
		}
		line := map[string]any{"value": value}
		if err := insert(value); err != nil {
			line["error"] = err.Error()
		}
		output.Encode(line)
	}
}
