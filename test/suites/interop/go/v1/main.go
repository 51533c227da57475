// Runs the workload with go-dqlite 1, and prints its report: main ADDRESS DATABASE [CERTIFICATES]
//
// `main write ARGUMENTS` runs workload.Write instead.
package main

import (
	"context"
	"database/sql"
	"errors"
	"os"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
	"workload"
)

func main() {
	if os.Args[1] == "write" {
		workload.Write(os.Args[2:], func(addresses []string, database string) *sql.DB {
			return open(addresses, database, client.DefaultDialFunc)
		})
		return
	}
	address, database := os.Args[1], os.Args[2]
	ctx := context.Background()

	dial := client.DefaultDialFunc
	if len(os.Args) > 3 {
		dial = client.DialFuncWithTLS(dial, workload.TLSConfig(os.Args[3]))
	}
	db := open([]string{address}, database, dial)
	defer db.Close()

	report := workload.Run(db, workload.Driver{ErrorCode: errorCode, Parameters: 200})
	report["client"] = cluster(ctx, address, database, dial)
	report.Print()
}

func open(addresses []string, database string, dial client.DialFunc) *sql.DB {
	nodes := make([]client.NodeInfo, len(addresses))
	for i, address := range addresses {
		nodes[i].Address = address
	}
	store := client.NewInmemNodeStore()
	must(store.Set(context.Background(), nodes))
	dqlite, err := driver.New(store, driver.WithDialFunc(dial))
	must(err)
	sql.Register("dqlite-under-test", dqlite)
	db, err := sql.Open("dqlite-under-test", database)
	must(err)
	return db
}

func errorCode(err error) (int, bool) {
	var failure driver.Error
	if errors.As(err, &failure) {
		return failure.Code, true
	}
	return 0, false
}

// cluster uses the requests about the cluster, and reports their results.
func cluster(ctx context.Context, address, database string, dial client.DialFunc) map[string]any {
	dqlite, err := client.New(ctx, address, client.WithDialFunc(dial))
	must(err)
	defer dqlite.Close()
	leader, err := dqlite.Leader(ctx)
	must(err)
	nodes, err := dqlite.Cluster(ctx)
	must(err)
	must(dqlite.Weight(ctx, 42))
	metadata, err := dqlite.Describe(ctx)
	must(err)
	files, err := dqlite.Dump(ctx, database)
	must(err)
	return map[string]any{
		"leader": leader.Address == address,
		"nodes":  len(nodes),
		"role":   nodes[0].Role.String(),
		"weight": metadata.Weight,
		"files":  []string{files[0].Name, files[1].Name},
		"image":  string(files[0].Data[:15]),
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
