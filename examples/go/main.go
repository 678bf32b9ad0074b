// This program takes a lock, and registers a service while it holds the lock. Its argument is a
// list of servers, by default 127.0.0.1:2181. See docs/programming.md.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"zebu/recipes"
)

func main() {
	servers := "127.0.0.1:2181"
	if len(os.Args) > 1 {
		servers = os.Args[1]
	}
	if err := run(context.Background(), servers); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, servers string) error {
	client, err := recipes.Connect(strings.Split(servers, ","), recipes.Options{})
	if err != nil {
		return err
	}
	defer client.Close() // ends the session, and with it the lock and the registration

	fmt.Println("Waiting for the lock.")
	lease, err := recipes.NewMutex(client, "/locks/billing", recipes.LockOptions{}).Lock(ctx)
	if err != nil {
		return err
	}
	// Once the lease has ended, another process may get the lock.
	stop := context.AfterFunc(lease.Context(), func() { log.Fatal("Lost the lock.") })
	defer stop()

	registry := recipes.NewRegistry(client, "/services", recipes.CuratorServices)
	instance := recipes.Instance{Service: "billing", Address: "127.0.0.1", Port: 9000}
	if _, err := registry.Register(ctx, instance, recipes.Health{}); err != nil {
		return err
	}

	fmt.Println("Holding the lock, and registered as billing. Press Enter to stop.")
	_, _ = fmt.Scanln() // any input will do
	return nil
}
