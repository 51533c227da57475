// Like ../../http/workload.mjs, for libSQL's client for Go: libsql-workload URL TOKEN
package main

import (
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
	for value := 0; ; value++ {
		select {
		case <-ended:
			return
		case <-time.After(20 * time.Millisecond):
		}
		line := map[string]any{"value": value}
		if _, err := database.Exec("INSERT INTO load VALUES (?)", value); err != nil {
			line["error"] = err.Error()
		}
		output.Encode(line)
	}
}
