package workload

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// The limit for one row, with all attempts of database/sql and of the driver.
const requestTimeout = 60 * time.Second

// The query waits for the update to commit, so a script of such steps takes time but little CPU.
const step = "; UPDATE steps SET n = n + 1; SELECT 1 WHERE 0"

type pool struct {
	db       *sql.DB
	insert   string
	prepared *sql.Stmt
	next     atomic.Int64
	printing sync.Mutex
}

// Write runs clients that insert numbered rows, until standard input ends. Its arguments are
// DATABASE TABLE CLIENTS PAUSE_MS STYLE ADDRESS[,ADDRESS...]
//
// With the style "idempotent", a primary key prevents a second row. With "mixed", nothing does, and
// the clients use each way to write in turn.
//
// It prints "ready", then a line for each row: "ok NUMBER BEGUN ENDED" (milliseconds since 1970) or
// "failed NUMBER ERROR". See obey for the commands that it reads from standard input.
func Write(args []string, open func(addresses []string, database string) *sql.DB) {
	table, isMixed := args[1], args[4] == "mixed"
	clients, pause := required(strconv.Atoi(args[2])), required(strconv.Atoi(args[3]))
	w := &pool{db: open(strings.Split(args[5], ","), args[0])}
	w.db.SetMaxIdleConns(clients)
	column, ways := "value INTEGER PRIMARY KEY ON CONFLICT IGNORE", w.ways()[:1]
	if isMixed {
		column, ways = "value", w.ways()
	}
	required(w.db.Exec("CREATE TABLE IF NOT EXISTS " + table + " (" + column + `);
		CREATE TABLE IF NOT EXISTS steps AS SELECT 0 AS n;
		CREATE TABLE IF NOT EXISTS parents (id INTEGER PRIMARY KEY);
		CREATE TABLE IF NOT EXISTS children (parent REFERENCES parents DEFERRABLE INITIALLY DEFERRED)`))
	w.insert = "INSERT INTO " + table + " VALUES (?)"
	w.prepared = required(w.db.Prepare(w.insert))
	w.say("ready")

	var stop atomic.Bool
	var running sync.WaitGroup
	for client := 0; client < clients; client++ {
		running.Add(1)
		go func(turn int) {
			defer running.Done()
			for ; !stop.Load(); turn++ {
				w.write(ways[turn%len(ways)])
				time.Sleep(time.Duration(pause) * time.Millisecond)
			}
		}(client)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		w.obey(lines.Text())
		w.say("done")
	}
	stop.Store(true)
	running.Wait()
}

type way func(ctx context.Context, value int64) error

func (w *pool) ways() []way {
	return []way{
		w.script("", ""),
		w.script("", step),
		w.script("BEGIN; ", "; COMMIT"),
		func(ctx context.Context, value int64) error {
			_, err := w.prepared.ExecContext(ctx, value)
			return err
		},
		func(ctx context.Context, value int64) error {
			return w.db.QueryRowContext(ctx, w.insert+" RETURNING value", value).Scan(&value)
		},
		w.transaction(""),
	}
}

// obey makes one more write, of the kind that the command names.
func (w *pool) obey(command string) {
	switch command {
	case "long script":
		w.write(w.script("", strings.Repeat(step, 1000)))
	case "failed COMMIT":
		w.write(w.transaction("; INSERT INTO children VALUES (1)"))
	case "failed script":
		w.write(w.script("BEGIN; ", "; INSERT INTO parents VALUES (1), (1); COMMIT"))
	case "failed COMMIT on a Conn":
		w.write(w.rolledBackOnConn)
	default:
		panic(command)
	}
}

func (w *pool) script(before, after string) way {
	return func(ctx context.Context, value int64) error {
		_, err := w.db.ExecContext(ctx, before+w.insert+after, value)
		return err
	}
}

func (w *pool) transaction(after string) way {
	return func(ctx context.Context, value int64) error {
		tx, err := w.db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if _, err := tx.Exec(w.insert+after, value); err != nil {
			return err
		}
		return tx.Commit()
	}
}

// rolledBackOnConn stores its row on a connection whose COMMIT has failed.
func (w *pool) rolledBackOnConn(ctx context.Context, value int64) error {
	conn, err := w.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.ExecContext(ctx, "BEGIN; INSERT INTO children VALUES (1); COMMIT")
	if err == nil || !strings.Contains(err.Error(), "FOREIGN KEY") {
		return errors.Join(errors.New("the COMMIT did not fail as it should"), err)
	}
	if _, err := conn.ExecContext(ctx, "ROLLBACK"); err != nil {
		return err
	}
	_, err = conn.ExecContext(ctx, w.insert, value)
	return err
}

func (w *pool) write(store way) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	value, begun := w.next.Add(1), now()
	if err := store(ctx, value); err != nil {
		w.say("failed %d %q", value, err)
	} else {
		w.say("ok %d %.3f %.3f", value, begun, now())
	}
}

func (w *pool) say(format string, values ...any) {
	w.printing.Lock()
	defer w.printing.Unlock()
	fmt.Printf(format+"\n", values...)
}

func now() float64 {
	return float64(time.Now().UnixNano()) / 1e6
}

func required[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
