package labrun

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"zebu/internal/sys/httpserver"
	"zebu/internal/sys/interrupt"
	"zebu/lab/live"
)

// Serve serves the interactive page until the context ends or a signal arrives.
func Serve(ctx context.Context, listen string, out io.Writer) error {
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
