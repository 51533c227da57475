// Command load generates load on a cluster. By default it targets dqlite servers through
// go-dqlite's driver (dqlite.go). The build tags etcd, postgres, rqlite and http select other
// servers.
//
//	load prepare ADDRESS[,ADDRESS...]
//	load run ADDRESS[,ADDRESS...] WORKLOAD CONNECTIONS MILLISECONDS
//	load batches ADDRESS[,ADDRESS...] WORKLOAD CONNECTIONS
//	load leader ADDRESS[,ADDRESS...]
//	load first ADDRESS[,ADDRESS...]
//
// `prepare` creates and fills the tables. `run` opens the connections, prints "ready", repeats the
// workload's operation on each connection without pausing, and finally prints a report as one line
// of JSON. `batches` keeps its connections open: for each number on stdin, it runs that many
// operations and prints a report. `leader` prints the leader's address. `first` prints "ready",
// waits for a line on stdin, and exits after the next successful write.
//
// LOAD_RATE paces `run` at that many operations per second.
//
// The program calls go-dqlite's driver directly, because database/sql would add considerable CPU
// overhead.
package main

import (
	"bufio"
	"cmp"
	"context"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"time"
)

const batchTimeout = time.Minute

func main() {
	if len(os.Args) < 3 {
		fail("usage: load prepare|leader|first ADDRESSES | load run ADDRESSES WORKLOAD CONNECTIONS MILLISECONDS | load batches ADDRESSES WORKLOAD CONNECTIONS")
	}
	addresses := strings.Split(os.Args[2], ",")
	if os.Args[1] == "first" {
		first(addresses)
		return
	}
	connector, err := connectorTo(addresses)
	check(err)
	switch {
	case os.Args[1] == "prepare":
		check(prepare(connector))
	case os.Args[1] == "leader":
		fmt.Println(connector.(interface{ leaderAddress() string }).leaderAddress())
	case os.Args[1] == "run" && len(os.Args) == 6:
		milliseconds, err := strconv.Atoi(os.Args[5])
		check(err)
		work, sessions := openSessions(connector, os.Args[3], os.Args[4])
		fmt.Println("ready")
		report := run(connector, work, sessions, time.Duration(milliseconds)*time.Millisecond, math.MaxInt64)
		check(json.NewEncoder(os.Stdout).Encode(report))
	case os.Args[1] == "batches" && len(os.Args) == 5:
		work, sessions := openSessions(connector, os.Args[3], os.Args[4])
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			operations, err := strconv.ParseInt(lines.Text(), 10, 64)
			check(err)
			check(json.NewEncoder(os.Stdout).Encode(run(connector, work, sessions, batchTimeout, operations)))
		}
	default:
		fail("no such command: " + strings.Join(os.Args[1:], " "))
	}
}

func openSessions(connector driver.Connector, name, connections string) (workload, []*session) {
	work, ok := workloads[name]
	if !ok {
		fail("no such workload: " + name)
	}
	count, err := strconv.Atoi(connections)
	check(err)
	sessions := make([]*session, count)
	for i := range sessions {
		sessions[i], err = dial(context.Background(), connector, work)
		check(err)
	}
	return work, sessions
}

// numberIn returns the value of an environment variable, or 0 if it is not set.
func numberIn(variable string) int {
	number, err := strconv.Atoi(cmp.Or(os.Getenv(variable), "0"))
	check(err)
	return number
}

func check(err error) {
	if err != nil {
		fail(err.Error())
	}
}

func fail(message string) {
	fmt.Fprintln(os.Stderr, "load: "+message)
	os.Exit(1)
}
