package main

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"zebu/internal/dev/peers"
	"zebu/internal/sys/sleep"

	"github.com/spf13/cobra"
)

// largeScenarios each get a new standalone server.
var largeScenarios = []struct {
	name string
	run  func(*comparison, context.Context, *server) error
}{
	{"lists", (*comparison).longLists},
	{"fanout", (*comparison).fanOut},
	{"connect", (*comparison).manyConnects},
	{"expiry", (*comparison).expireSessions},
}

func largeCommand() *cobra.Command {
	f := compareFlags{seed: 1}
	cmd := &cobra.Command{
		Use:   "large",
		Short: "Measure large trees and lists, and load peaks",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return f.executeLarge(cmd) },
	}
	f.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&f.servers, "servers", []string{"zebu", "apache"},
		"ZooKeeper servers to measure")
	fl.StringSliceVar(&f.only, "only",
		[]string{"sets", "lists", "fanout", "connect", "expiry"}, "scenarios to run")
	fl.StringVar(&f.profile, "profile", "", "directory for CPU profiles of zebu")
	fl.BoolVar(&f.control, "control", false,
		"let the other client use a second, idle server; "+
			"this shows the delays that the machine causes")
	return cmd
}

func (f *compareFlags) executeLarge(cmd *cobra.Command) error {
	ctx := cmd.Context()
	c, err := f.prepare(ctx)
	if err != nil {
		return err
	}
	defer os.RemoveAll(c.dir)
	c.progress = cmd.ErrOrStderr()
	for _, m := range c.kinds {
		if java, ok := m.Factory.(*peers.Java); ok {
			java.Options = append(java.Options, "-Xmx6g")
		}
	}
	if f.control {
		c.control, err = c.kinds[0].start(ctx, filepath.Join(c.dir, "control"), options{})
		if err != nil {
			return err
		}
		defer c.control.Kill()
	}
	for _, scenario := range largeScenarios {
		if !slices.Contains(f.only, scenario.name) {
			continue
		}
		if err := c.each(ctx, scenario.name, func(m *serverKind, dir string) error {
			s, err := m.start(ctx, dir, options{lines: []string{"clientPortListenBacklog=4096"}})
			if err != nil {
				return err
			}
			defer s.Kill()
			return scenario.run(c, ctx, s)
		}); err != nil {
			return err
		}
	}
	// The sets come last, because the disk stays slow for minutes after them.
	if slices.Contains(f.only, "sets") {
		if err := c.setsOnLargeTrees(ctx); err != nil {
			return err
		}
	}
	return publishText(cmd.OutOrStdout(), c.largeReport(), f.out)
}

const largeMethod = `Standalone servers; Apache has a heap of 6 GB. Times are medians. The other client writes every
2 ms, and a stall counts for each write that was due meanwhile.
`

func (c *comparison) largeReport() string {
	b := newSection("Large trees and load peaks", "large", c.dir)
	b.WriteString(largeMethod)
	c.reportRows(b, "Apache", largeRows)
	c.reportNotes(b)
	return b.String()
}

// medianTime calls f n times and returns the median of the durations, in milliseconds.
func medianTime(n int, f func() error) (float64, error) {
	times := make([]float64, n)
	for i := range times {
		begin := time.Now()
		if err := f(); err != nil {
			return math.NaN(), err
		}
		times[i] = millis(time.Since(begin))
	}
	return median(times), nil
}

func wait(ctx context.Context, d time.Duration) error {
	sleep.For(ctx, d)
	return ctx.Err()
}

// runAndPause lets a server run only during f. Otherwise its snapshots and merges would continue
// while another server is measured.
func runAndPause(s *peers.Server, f func() error) error {
	if err := setPaused(s, false); err != nil {
		return err
	}
	return errors.Join(f(), setPaused(s, true))
}
