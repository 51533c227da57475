//go:build postgres

package main

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"

	"github.com/lib/pq"
)

func init() {
	dialect = sqlDialect{
		begin:      "BEGIN ISOLATION LEVEL SERIALIZABLE",
		statement:  inPostgres,
		returnsId:  true,
		isConflict: isSerializationFailure,
	}
}

// connectorTo connects to the first server, which is the primary.
func connectorTo(addresses []string) (driver.Connector, error) {
	return pq.NewConnector("postgres://bench@" + addresses[0] + "/postgres?sslmode=disable")
}

// inPostgres converts a statement's placeholders to numbered parameters.
func inPostgres(statement string) string {
	if statement == insertParent || statement == insertCustomer {
		statement += " RETURNING id"
	}
	for number := 1; strings.Contains(statement, "?"); number++ {
		statement = strings.Replace(statement, "?", fmt.Sprintf("$%d", number), 1)
	}
	return statement
}

func isSerializationFailure(err error) bool {
	var failure *pq.Error
	return errors.As(err, &failure) && failure.Code.Class() == "40"
}

func prepare(connector driver.Connector) error {
	ctx := context.Background()
	s, err := dial(ctx, connector, workload{})
	if err != nil {
		return err
	}
	// Free space in each page lets updates bypass the index, on which serializable transactions would
	// conflict.
	for _, statement := range []string{
		"CREATE TABLE log (id bigserial PRIMARY KEY, text text)",
		"CREATE TABLE data (id bigint PRIMARY KEY, text text) WITH (fillfactor = 80)",
		"CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint, text text) WITH (fillfactor = 80)",
		"CREATE TABLE parents (id bigserial PRIMARY KEY, text text)",
		"CREATE TABLE children (id bigserial PRIMARY KEY, parent bigint REFERENCES parents, text text)",
		fmt.Sprintf("INSERT INTO data SELECT generate_series(1, %d), '%s'", dataRows, text),
		"INSERT INTO accounts SELECT id, 0, text FROM data",
		"VACUUM ANALYZE data, accounts",
	} {
		if _, err := s.connection.ExecContext(ctx, statement, nil); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}
