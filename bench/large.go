package main

import (
	"context"
	"path/filepath"

	"github.com/spf13/cobra"

	"zebu/test/harness/peers"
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

var largeParts = []string{"sets", "lists", "fanout", "connect", "expiry"}

type largeBench struct {
	comparison
	withControl bool
}

func largeCommand() *cobra.Command {
	b := new(largeBench)
	b.seed = 1
	cmd := b.newCommand("large", "Measure large trees and lists, and load peaks", b.measure)
	b.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&b.servers, "servers", []string{"zebu", "apache"},
		"ZooKeeper servers to measure")
	fl.StringSliceVar(&b.only, "only", largeParts, "scenarios to run")
	fl.StringVar(&b.profiles, "profile", "", "directory for CPU profiles of zebu")
	fl.BoolVar(&b.withControl, "control", false,
		"let the other client use a second, idle server; "+
			"this shows the delays that the machine causes")
	return cmd
}

func (b *largeBench) measure(ctx context.Context) (err error) {
	if err := b.prepare(ctx, largeParts); err != nil {
		return err
	}
	for _, k := range b.kinds {
		if java, ok := k.Factory.(*peers.Java); ok {
			java.Options = append(java.Options, "-Xmx6g")
		}
	}
	if b.withControl {
		idle := &instance{system: system{"control", b.kinds[:1]}}
		if b.control, err = idle.startServer(ctx, filepath.Join(b.tempDir, "control")); err != nil {
			return err
		}
		defer b.control.Kill()
	}
	var trials []runnable
	for _, scenario := range largeScenarios {
		run := func(ctx context.Context, in *instance) error {
			s, err := in.startServer(ctx, in.dir, "clientPortListenBacklog=4096")
			if err != nil {
				return err
			}
			defer s.Kill()
			return scenario.run(&b.comparison, ctx, s)
		}
		if b.wants(scenario.name) {
			trials = append(trials, b.scenario(scenario.name, 1, 0, run))
		}
	}
	// The sets come last, because the disk stays slow for minutes after them.
	if b.wants("sets") {
		trials = append(trials, b.setsTrial())
	}
	return b.run(ctx, benchmark{
		title:  "Large trees and load peaks",
		trials: trials,
		body:   []block{prose(largeMethod), apacheTable(largeRows)},
	})
}

const largeMethod = `Standalone servers; ZooKeeper's heap is 6 GB. Times are medians. The other
client writes every 2 ms.
`
