package main

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"zebu/test/harness/peers"
)

// In the benchmark's network namespace, nearHost is a local address, and farHost leads to the same
// sockets after a delay. Not every kernel has netem, so a process returns the packets.
const nearHost, farHost = "10.78.0.1", "10.78.0.2"

// delayReady is what that process prints when farHost is reachable.
const delayReady = "delaying packets"

// delayCommand has its own process, so that the load generator cannot make it late.
func delayCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "delay ROUND-TRIP",
		Short:  "Delay the packets of latency",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			roundTrip, err := time.ParseDuration(args[0])
			if err != nil {
				return err
			}
			return delayPackets(roundTrip/2, cmd.OutOrStdout())
		},
	}
}

// delayedTrial runs a trial while farHost is one round trip away. The delay begins before the
// servers start, because zebu decides on early commit when its members connect.
type delayedTrial struct {
	runnable
	roundTrip time.Duration
}

func (t delayedTrial) run(ctx context.Context, r *runner) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log := filepath.Join(r.tempDir, "delay.log")
	p, err := peers.StartProcess(log, self, "delay", t.roundTrip.String())
	if err != nil {
		return err
	}
	defer p.End(os.Kill)
	if err := p.AwaitLog(ctx, delayReady); err != nil {
		return err
	}
	return t.runnable.run(ctx, r)
}
