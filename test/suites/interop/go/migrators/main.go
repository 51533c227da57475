// Migrates a database to a version of a schema: migrators TOOL VERSION DRIVER ADDRESS DATABASE
//
// TOOL is gorm or goose. DRIVER is dqlite, http, ws, or file for a native SQLite file, whose path is
// DATABASE. See ../../parent-tables.test.ts.
package main

import (
	"context"
	"database/sql"
	"embed"
	"log"
	"os"
	"strconv"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
	"github.com/pressly/goose/v3"
	"github.com/tursodatabase/libsql-client-go/libsql"
	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
)

//go:embed *.sql
var scripts embed.FS

type user1 struct {
	ID     uint
	Name   string
	Note   string
	Orders []Order `gorm:"foreignKey:UserID;constraint:OnDelete:CASCADE"`
	Visits []Visit `gorm:"foreignKey:UserID;constraint:OnDelete:SET NULL"`
	Bills  []Bill  `gorm:"foreignKey:UserID"`
}

// GORM rebuilds the table once for each changed column, and once for the new constraint.
type user2 struct {
	ID   uint
	Name string `gorm:"not null;check:name <> ''"`
	Note string `gorm:"default:none"`
}

func (user1) TableName() string { return "users" }
func (user2) TableName() string { return "users" }

type Order struct{ ID, UserID uint }
type Visit struct{ ID, UserID uint }
type Bill struct{ ID, UserID uint }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func open(name, address, database string) *sql.DB {
	switch name {
	case "file":
		return must(sql.Open("sqlite3", database))
	case "dqlite":
		store := client.NewInmemNodeStore()
		check(store.Set(context.Background(), []client.NodeInfo{{Address: address}}))
		sql.Register("dqlite", must(driver.New(store)))
		return must(sql.Open("dqlite", database))
	}
	return sql.OpenDB(must(libsql.NewConnector(name + "://" + address + "/" + database + "/")))
}

func main() {
	tool, version := os.Args[1], must(strconv.ParseInt(os.Args[2], 10, 64))
	pool := open(os.Args[3], os.Args[4], os.Args[5])
	defer pool.Close()
	if tool == "goose" {
		provider := must(goose.NewProvider(goose.DialectSQLite3, pool, scripts))
		must(provider.UpTo(context.Background(), version))
		return
	}
	db := must(gorm.Open(sqlite.New(sqlite.Config{Conn: pool})))
	if version == 1 {
		check(db.AutoMigrate(&user1{}, &Order{}, &Visit{}, &Bill{}))
	} else {
		check(db.AutoMigrate(&user2{}))
	}
}
