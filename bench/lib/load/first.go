package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"time"
)

// The timeout for one attempt. A server may lose leadership and never respond.
const attemptTimeout = 2 * time.Second

// first waits for a line on stdin, and returns after the first successful write.
func first(addresses []string) {
	fmt.Println("ready")
	_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
	for writeOnce(addresses) != nil {
		time.Sleep(redialPause)
	}
}

func writeOnce(addresses []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
	defer cancel()
	connector, err := connectorTo(addresses)
	if err != nil {
		return err
	}
	s, err := dial(ctx, connector, workloads["insert"])
	if err != nil {
		return err
	}
	defer s.connection.Close()
	return insert(s)
}
