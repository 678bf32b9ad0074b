// This program joins an election, and leads until it is stopped. Its argument is a list of servers,
// by default 127.0.0.1:2181. See docs/programming.md.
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
	defer client.Close() // ends the session, and with it the term

	fmt.Println("Waiting to lead.")
	election := recipes.NewElection(client, "/leaders/billing", recipes.ElectionOptions{ID: "go"})
	term, err := election.Campaign(ctx)
	if err != nil {
		return err
	}
	// Once the term has ended, another process may lead.
	stop := context.AfterFunc(term.Context(), func() { log.Fatal("Lost the leadership.") })
	defer stop()

	fmt.Println("Leading. Press Enter to stop.")
	_, _ = fmt.Scanln() // any input will do
	return nil
}
