package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/spf13/cobra"
)

// A probe measures what another client notices of a load. It is a process of its own, so that it
// does not wait for the goroutines that make the load.

func probeCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "probe HOST:PORT",
		Short:  "Set a node every 2 ms until the input ends, and print p50 and p99",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, addrs []string) error {
			ctx, cancel := context.WithCancel(cmd.Context())
			defer cancel()
			t, err := openTree(ctx, addrs, 1, dataSize, 1)
			if err != nil {
				return err
			}
			defer t.close()
			if _, err := t.fill(ctx, 1); err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), "ready")
			go func() {
				_, _ = io.Copy(io.Discard, cmd.InOrStdin())
				cancel()
			}()
			res, err := t.mixed(ctx, only(opSet), Run{Rate: 500})
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), millis(res.Latency.Quantile(.5)), p99(res))
			return complete(cmd.Context(), res)
		},
	}
}

// probe runs a probe during a load. It records the results as key.p50 and key.p99.
func (c *comparison) probe(ctx context.Context, s *server, key string, load func() error) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self, "probe", cmp.Or(c.control, s).Addr)
	cmd.Stderr = c.progress
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if _, err = fmt.Fscanln(out, new(string)); err == nil {
		err = load()
	}
	in.Close()
	var p50, p99 float64
	_, scanErr := fmt.Fscanln(out, &p50, &p99)
	if err := errors.Join(err, scanErr, cmd.Wait()); err != nil {
		return err
	}
	s.record(key+".p50", p50)
	s.record(key+".p99", p99)
	return nil
}
