// A member of a cluster that speaks TLS, with go-dqlite and the C library: app DIRECTORY ADDRESS CERTIFICATES [JOIN]
//
// CERTIFICATES is a directory with tls.crt, tls.key and ca.crt. Prints "ready" when the member takes part. SIGTERM
// ends it.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/canonical/go-dqlite/app"
)

func main() {
	directory, address, certificates := os.Args[1], os.Args[2], os.Args[3]
	cert, err := tls.LoadX509KeyPair(
		filepath.Join(certificates, "tls.crt"), filepath.Join(certificates, "tls.key"))
	must(err)
	authorities, err := os.ReadFile(filepath.Join(certificates, "ca.crt"))
	must(err)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(authorities)
	member, err := app.New(directory,
		app.WithAddress(address),
		app.WithCluster(os.Args[4:]),
		// The leader gives new members their roles. Its default is every 30 seconds.
		app.WithRolesAdjustmentFrequency(2*time.Second),
		app.WithTLS(app.SimpleTLSConfig(cert, pool)))
	must(err)
	ctx := context.Background()
	must(member.Ready(ctx))
	fmt.Println("ready")
	stopped := make(chan os.Signal, 1)
	signal.Notify(stopped, syscall.SIGTERM)
	<-stopped
	must(member.Handover(ctx))
	must(member.Close())
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
