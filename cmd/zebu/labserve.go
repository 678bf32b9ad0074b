package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/sys/httpserver"
	"zebu/internal/sys/interrupt"
	"zebu/lab/live"
)

func newLabServeCommand() *cobra.Command {
	var listen string
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Serve a web page that runs the protocols step by step",
		Long: `Serve a web page that runs ZAB, Raft, Paxos and PBFT in a simulation. Take its
tour, or crash servers, cut links, make servers Byzantine, and write and read as
a client. Diagrams and sentences show what happens. The page's address replays
the run. Ctrl-C stops the command.

Anyone who can reach the address can use the page, which takes memory. So listen
only on the loopback interface.`,
		Example: `  zebu lab serve
  zebu lab serve --listen 127.0.0.1:8090`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return serveLab(cmd.Context(), listen, cmd.OutOrStdout())
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:0",
		"address to listen on; port 0 selects a free port")
	return cmd
}

// serveLab serves until the context ends or a signal arrives.
func serveLab(ctx context.Context, listen string, out io.Writer) error {
	ctx, stop := interrupt.Context(ctx, interrupt.Stop)
	defer stop()
	handler, err := live.Handler()
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return fmt.Errorf("serve the page: %w", err)
	}
	server := httpserver.New(handler, nil, httpserver.Limits{
		HeaderTimeout:  10 * time.Second,
		RequestTimeout: 30 * time.Second,
		IdleTimeout:    2 * time.Minute,
		MaxHeaderBytes: 16 << 10,
	})
	fmt.Fprintf(out, "Open http://%s/ in a browser. Press Ctrl-C to stop.\n", l.Addr())
	return httpserver.Run(ctx, server, l, 0) // open pages have nothing to lose
}
