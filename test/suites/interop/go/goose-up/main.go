// Applies a folder of migrations to an SQLite file with goose: goose-up FOLDER FILE
//
// goose's own command links the drivers of a dozen databases, and takes minutes to build. See
// ../../migration-folders.test.ts.
package main

import (
	"database/sql"
	"log"
	"os"

	_ "github.com/mattn/go-sqlite3"
	"github.com/pressly/goose/v3"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	db, err := sql.Open("sqlite3", os.Args[2])
	check(err)
	defer db.Close()
	check(goose.SetDialect("sqlite3"))
	check(goose.Up(db, os.Args[1]))
}
