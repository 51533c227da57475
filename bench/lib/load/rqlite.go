//go:build rqlite

package main

import (
	"bytes"
	"context"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// The rqlite protocol. Reads use rqlite's default consistency level.

const electionTimeout = 30 * time.Second

// Unlike the default client, this one ignores proxy settings, which would apply to a delayed network.
var direct = http.Client{Transport: &http.Transport{}}

// connectorTo waits for a leader and connects only to it, as dqlite clients do.
func connectorTo(addresses []string) (driver.Connector, error) {
	for deadline := time.Now().Add(electionTimeout); time.Now().Before(deadline); time.Sleep(redialPause) {
		for _, address := range addresses {
			if leader := leaderKnownBy(address); leader != "" {
				return httpConnector{leader}, nil
			}
		}
	}
	return nil, errors.New("no server of rqlite leads")
}

func leaderKnownBy(address string) string {
	answer, err := direct.Get("http://" + address + "/nodes")
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	var nodes map[string]struct {
		Leader  bool
		APIAddr string `json:"api_addr"`
	}
	if json.NewDecoder(answer.Body).Decode(&nodes) != nil {
		return ""
	}
	for _, node := range nodes {
		if node.Leader {
			return strings.TrimPrefix(node.APIAddr, "http://")
		}
	}
	return ""
}

func prepare(connector driver.Connector) error {
	opened, err := connector.Connect(context.Background())
	if err != nil {
		return err
	}
	defer opened.Close()
	for _, sql := range []string{
		"CREATE TABLE log (id INTEGER PRIMARY KEY, text TEXT)",
		"CREATE TABLE data (id INTEGER PRIMARY KEY, text TEXT)",
		fmt.Sprintf("WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT %d) INSERT INTO data SELECT i, '%s' FROM n", dataRows, text),
	} {
		if _, err := opened.(httpConnection).send(context.Background(), sql, nil); err != nil {
			return err
		}
	}
	return nil
}

func supports(string) bool { return true }

func requestFor(sql string, values []driver.NamedValue) (path, body string) {
	path = "/db/execute"
	if strings.HasPrefix(sql, "SELECT") {
		path = "/db/query"
	}
	text := fmt.Appendf(nil, "[[%q", sql)
	for _, one := range values {
		text = fmt.Appendf(text, ", %#v", one.Value)
	}
	return path, string(text) + "]]"
}

func rowsIn(answer []byte) int {
	return bytes.Count(answer, []byte(`"values":[[`)) + bytes.Count(answer, []byte("],["))
}

func isFailure(answer []byte) bool { return bytes.Contains(answer, []byte(`"error"`)) }
