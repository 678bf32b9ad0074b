package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"zebu/test/harness/peers"
)

// releaseBench compares this source with a released version of zebu.
type releaseBench struct {
	comparison
	version string
	binary  string // takes the place of the release
	members []int
	rounds  int
}

// releasePhases are the loads of that comparison.
var releasePhases = []phase{
	{name: "get", mix: "get"},
	{name: "set", mix: "set"},
	{name: "one set at a time", mix: "set", single: true},
}

func releaseCommand() *cobra.Command {
	b := new(releaseBench)
	b.servers = []string{"zebu"}
	cmd := b.newCommand("release", "Compare gets and sets with a released version of zebu",
		b.measure)
	b.addTo(cmd)
	fl := cmd.Flags()
	fl.StringVar(&b.version, "version", peers.Releases[len(peers.Releases)-1].Version,
		"release to compare with; it is built from the history of this repository")
	fl.StringVar(&b.binary, "binary", "", "zebu binary to compare with, in place of a release")
	fl.IntSliceVar(&b.members, "members", []int{1, ensembleSize}, "numbers of servers")
	fl.StringSliceVar(&b.only, "only", nil, "loads to run, such as set (default all)")
	fl.IntVar(&b.rounds, "rounds", 20, "number of turns for each load")
	fl.BoolVar(&b.quick, "quick", false, quickUsage)
	fl.Uint64Var(&b.seed, "seed", 1, "random seed")
	cmd.MarkFlagsMutuallyExclusive("version", "binary")
	return cmd
}

const releaseMethod = `This source and %s, under the loads of one server and of three.
CPU is that of all servers, per request.
`

func (b *releaseBench) measure(ctx context.Context) error {
	var parts []string
	for _, p := range releasePhases {
		parts = append(parts, p.name)
	}
	if err := b.prepare(ctx, parts); err != nil {
		return err
	}
	old, title, err := b.oldKind(ctx)
	if err != nil {
		return err
	}
	if !b.quick {
		b.size.rounds = b.rounds
		b.size.phase /= 2
		b.size.warmUp = 2 * b.size.phase // no compiler has to warm up
	}
	var trials []runnable
	var rows []row
	for _, members := range b.members {
		var phases []phase
		for _, p := range releasePhases {
			if b.wants(p.name) {
				p.name = serverCount(members) + ", " + p.name
				phases = append(phases, p)
				rows = append(rows, rateRow(p.name), cpuRow(p.name))
			}
		}
		loads := b.phasesTrial(systemsOf(members, b.kinds[0], old), phases, nil)
		loads.alternate = true
		trials = append(trials, loads)
	}
	return b.run(ctx, benchmark{
		title:  "ZooKeeper API, compared with a release",
		trials: trials,
		body: []block{
			prose(releaseMethod, title),
			ratioTable(column{title: "now", system: "zebu"}, columnOf(old.name), rows),
		},
	})
}

// oldKind returns the server to compare with, and its description.
func (b *releaseBench) oldKind(ctx context.Context) (k *serverKind, title string, err error) {
	k = &serverKind{name: "release"}
	if b.binary != "" {
		k.Factory, err = zebuFactory(ctx, b.binary)
		return k, filepath.Base(b.binary), err
	}
	for _, r := range peers.Releases {
		if r.Version == b.version {
			k.Factory, err = r.Build(ctx)
			return k, fmt.Sprintf("zebu %s (`%.7s`)", r.Version, r.Commit), err
		}
	}
	return nil, "", fmt.Errorf("--version: %q is no release", b.version)
}

func serverCount(n int) string {
	if n == 1 {
		return "1 server"
	}
	return fmt.Sprint(n, " servers")
}
