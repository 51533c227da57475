// Adds a row to app.db, and prints the first value. See compiled-drivers.test.ts.
package main

import (
	"database/sql"
	"fmt"
	"log"

	_ "github.com/mattn/go-sqlite3"
)

func main() {
	db, err := sql.Open("sqlite3", "app.db")
	if err != nil {
		log.Fatal(err)
	}
	var value int
	if _, err := db.Exec("INSERT INTO t VALUES ('go')"); err != nil {
		log.Fatal(err)
	}
	if err := db.QueryRow("SELECT v FROM t").Scan(&value); err != nil {
		log.Fatal(err)
	}
	fmt.Println(value)
}
