package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"zebu/internal/dev/peers"
)

// releaseFlags are the flags of the comparison with a released version of zebu.
type releaseFlags struct {
	compareFlags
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
	var f releaseFlags
	cmd := &cobra.Command{
		Use:   "release",
		Short: "Compare gets and sets with a released version of zebu",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return f.execute(cmd) },
	}
	f.addTo(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.version, "version", peers.Releases[len(peers.Releases)-1].Version,
		"release to compare with; it is built from the history of this repository")
	fl.StringVar(&f.binary, "binary", "", "zebu binary to compare with, in place of a release")
	fl.IntSliceVar(&f.members, "members", []int{1, ensembleSize}, "numbers of servers")
	fl.StringSliceVar(&f.only, "only", nil, "loads to run, such as set (default all)")
	fl.IntVar(&f.rounds, "rounds", 20, "number of turns for each load")
	fl.BoolVar(&f.quick, "quick", false, quickUsage)
	fl.Uint64Var(&f.seed, "seed", 1, "random seed")
	cmd.MarkFlagsMutuallyExclusive("version", "binary")
	return cmd
}

const releaseMethod = `This source and %s, under the loads of the sections above.
CPU is that of all servers.
`

func (f *releaseFlags) execute(cmd *cobra.Command) error {
	ctx := cmd.Context()
	loads := slices.DeleteFunc(slices.Clone(releasePhases), func(p phase) bool {
		return len(f.only) > 0 && !slices.Contains(f.only, p.name)
	})
	if len(loads) < len(f.only) {
		return fmt.Errorf("--only: unknown load in %q", f.only)
	}
	old, title, err := f.oldKind(ctx)
	if err != nil {
		return err
	}
	f.servers = []string{"zebu"}
	c, err := f.prepare(ctx)
	if err != nil {
		return err
	}
	defer os.RemoveAll(c.dir)
	c.progress, c.kinds = cmd.ErrOrStderr(), append(c.kinds, old)
	if !f.quick {
		c.size.rounds = f.rounds
		c.size.phase /= 2
		c.size.warmUp /= 4 // no compiler has to warm up
	}
	b := newSection("ZooKeeper API, beside a release", "release", c.dir)
	fmt.Fprintf(b, releaseMethod, title)
	t := newTable(b, "now", "release")
	for _, members := range f.members {
		if err := c.inTurnsWithRelease(ctx, members, loads); err != nil {
			return fmt.Errorf("%s: %w", serverCount(members), err)
		}
		for _, p := range loads {
			for _, r := range loadRows(p.name)[:2] {
				title := serverCount(members) + ", " + r.title
				t.add(title, r.unit, r.value(c, "zebu"), r.value(c, old.name))
			}
		}
		clear(c.loads)
	}
	return publishText(cmd.OutOrStdout(), b.String(), f.out)
}

// oldKind returns the server to compare with, and its description.
func (f *releaseFlags) oldKind(ctx context.Context) (k *serverKind, title string, err error) {
	k = &serverKind{name: "release"}
	if f.binary != "" {
		k.Factory, err = zebuFactory(ctx, f.binary)
		return k, filepath.Base(f.binary), err
	}
	for _, r := range peers.Releases {
		if r.Version == f.version {
			k.Factory, err = r.Build(ctx)
			return k, fmt.Sprintf("zebu %s (`%.7s`)", r.Version, r.Commit), err
		}
	}
	return nil, "", fmt.Errorf("--version: %q is no release", f.version)
}

func serverCount(n int) string {
	if n == 1 {
		return "1 server"
	}
	return fmt.Sprint(n, " servers")
}

// inTurnsWithRelease measures the loads on the given number of servers of each kind.
func (c *comparison) inTurnsWithRelease(ctx context.Context, members int, loads []phase) error {
	var ensembles []*ensemble
	for _, k := range c.kinds {
		t, err := c.startEnsemble(ctx, ensembleSpec{k.name, slices.Repeat([]string{k.name}, members)})
		if err != nil {
			return fmt.Errorf("%s: %w", k.name, err)
		}
		defer os.RemoveAll(t.Dir)
		defer t.close()
		ensembles = append(ensembles, t)
	}
	for round := range c.size.rounds {
		for _, p := range loads {
			for _, t := range orderForRound(ensembles, round) {
				if err := c.measureEnsemble(ctx, t, p); err != nil {
					return fmt.Errorf("%s, %s: %w", t.name, p.name, err)
				}
			}
		}
	}
	return nil
}

// orderForRound returns the systems in the order for a round. The order changes with each round,
// so that each system is first equally often.
func orderForRound[T any](systems []T, round int) []T {
	if round%2 == 0 {
		return systems
	}
	other := slices.Clone(systems)
	slices.Reverse(other)
	return other
}
