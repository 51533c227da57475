//go:build http

package main

import (
	"bytes"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
)

// The libSQL client protocol.

const pipeline = "/bench/v3/pipeline"

// connectorTo finds the leader and connects only to it, as dqlite clients do.
func connectorTo(addresses []string) (driver.Connector, error) {
	answer, err := http.Get("http://" + addresses[0] + "/api/status")
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	var status struct{ Leader struct{ Address string } }
	if err := json.NewDecoder(answer.Body).Decode(&status); err != nil {
		return nil, err
	}
	if status.Leader.Address == "" {
		return nil, errors.New("no server leads")
	}
	return httpConnector{status.Leader.Address}, nil
}

func prepare(driver.Connector) error {
	return errors.New("the tables are made with dqlite's protocol")
}

func supports(sql string) bool { return sql == insertRow || sql == readRow }

func rowsIn(answer []byte) int { return bytes.Count(answer, []byte(text)) }

func requestFor(sql string, values []driver.NamedValue) (path, body string) {
	value := values[0].Value
	argument := fmt.Sprintf(`{"type":"text","value":"%s"}`, value)
	if id, isNumber := value.(int64); isNumber {
		argument = fmt.Sprintf(`{"type":"integer","value":"%d"}`, id)
	}
	return pipeline, `{"requests":[{"type":"execute","stmt":{"sql":"` + sql + `","args":[` + argument + `]}},{"type":"close"}]}`
}

func isFailure(answer []byte) bool { return bytes.Contains(answer, []byte(`"type":"error"`)) }
