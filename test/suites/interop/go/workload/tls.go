package workload

import (
	"crypto/tls"
	"crypto/x509"
	"os"
)

// TLSConfig makes the configuration that go-dqlite's app.SimpleDialTLSConfig makes. That package needs the C library.
func TLSConfig(directory string) *tls.Config {
	cert, err := tls.LoadX509KeyPair(directory+"/tls.crt", directory+"/tls.key")
	if err != nil {
		panic(err)
	}
	authorities, err := os.ReadFile(directory + "/ca.crt")
	if err != nil {
		panic(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(authorities)
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		RootCAs:            pool,
		Certificates:       []tls.Certificate{cert},
		ClientSessionCache: tls.NewLRUClientSessionCache(0),
		ServerName:         "dqlited",
	}
}
