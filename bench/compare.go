package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// The load of most measurements.
const (
	dataSize    = 100
	connections = 16
	depth       = 16
)

// sizes has the lengths and sizes of a comparison.
type sizes struct {
	keys           int           // number of nodes for gets and sets
	rounds         int           // how often each load runs
	phase          time.Duration // length of a load in one round
	warmUp         time.Duration
	creates        int64         // creates in one round
	tree           int           // number of nodes
	snapshots      time.Duration // length of the writes with or without snapshots, in one round
	snapshotRounds int
	sessions       int
	watches        int // per session
}

// The speed of a shared machine varies. With many short rounds, that affects all servers alike.
var (
	fullSize = sizes{
		keys:           10_000,
		rounds:         8,
		phase:          time.Second,
		warmUp:         4 * time.Second,
		creates:        100_000,
		tree:           1_000_000,
		snapshots:      8 * time.Second,
		snapshotRounds: 5,
		sessions:       10_000,
		watches:        100,
	}
	quickSize = sizes{
		keys:           1000,
		rounds:         1,
		phase:          300 * time.Millisecond,
		warmUp:         300 * time.Millisecond,
		creates:        5000,
		tree:           20_000,
		snapshots:      4 * time.Second,
		snapshotRounds: 1,
		sessions:       200,
		watches:        20,
	}
)

// scenario is a part of the comparison. The flag --only selects scenarios.
type scenario struct {
	name  string
	limit time.Duration // time limit for all servers together
	run   func(ctx context.Context, c *comparison) error
}

var scenarios = []scenario{
	{"load", 6 * time.Minute, loadScenario},
	{"tree", 15 * time.Minute, treeScenario},
	{"sessions", time.Minute, sessionsScenario},
	{"watches", 2 * time.Minute, watchesScenario},
}

func scenarioNames() []string {
	var names []string
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	return names
}

// comparison is one run of the scenarios for all servers.
type comparison struct {
	size     sizes
	kinds    []*serverKind
	dir      string // holds the servers' data
	profiles string // the folder for CPU profiles of zebu; "" for none
	seed     uint64
	progress io.Writer
	control  *server // if not nil, probes use it instead of the server under load

	loads  map[string]map[string]*Result // by server and phase
	values map[string]map[string]float64 // all other values, by server and key
	notes  []string                      // measurements that failed
}

// set stores and prints a measured value.
func (c *comparison) set(m *serverKind, key string, value float64) {
	if c.values[m.name] == nil {
		c.values[m.name] = make(map[string]float64)
	}
	c.values[m.name][key] = value
	fmt.Fprintf(c.progress, "%-7s %-28s %.4g\n", m.name, key, value)
}

// each calls f for each server in turn, with a new directory. If f fails, it adds a note and
// continues with the next server.
func (c *comparison) each(
	ctx context.Context, what string, f func(m *serverKind, dir string) error,
) error {
	for _, m := range c.kinds {
		dir, err := os.MkdirTemp(c.dir, m.name+"-")
		if err != nil {
			return err
		}
		if err := f(m, dir); err != nil {
			c.note(m, what, err)
		}
		if err := errors.Join(ctx.Err(), os.RemoveAll(dir), syncDisk(c.dir)); err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) note(m *serverKind, what string, err error) {
	text, _, _ := strings.Cut(err.Error(), "\n")
	c.notes = append(c.notes, fmt.Sprintf("%s, %s: %s", m.name, what, text))
	fmt.Fprintf(c.progress, "%s, %s: %v\n", m.name, what, err)
}

// compareFlags are the flags of the commands that compare zebu with Apache ZooKeeper.
type compareFlags struct {
	sharedFlags
	servers []string
	only    []string
	quick   bool
	control bool
	profile string
	seed    uint64
}

func compareCommand() *cobra.Command {
	var f compareFlags
	cmd := &cobra.Command{
		Use:   "compare",
		Short: "Compare zebu with Apache ZooKeeper",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return f.execute(cmd) },
	}
	f.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&f.servers, "servers", []string{"zebu", "apache"}, "servers to measure")
	fl.StringSliceVar(&f.only, "only", nil,
		"scenarios to run: "+strings.Join(scenarioNames(), " ")+" (default all)")
	fl.BoolVar(&f.quick, "quick", false, quickUsage)
	fl.StringVar(&f.profile, "profile", "", "directory for a CPU profile of zebu under each load")
	fl.Uint64Var(&f.seed, "seed", 1, "random seed")
	return cmd
}

func (f *compareFlags) execute(cmd *cobra.Command) error {
	for _, name := range f.only {
		if !slices.Contains(scenarioNames(), name) {
			return fmt.Errorf("--only: unknown scenario %q, expected one of %s",
				name, strings.Join(scenarioNames(), " "))
		}
	}
	c, err := f.prepare(cmd.Context())
	if err != nil {
		return err
	}
	defer os.RemoveAll(c.dir)
	c.progress = cmd.ErrOrStderr()
	for _, s := range scenarios {
		if len(f.only) > 0 && !slices.Contains(f.only, s.name) {
			continue
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), s.limit)
		err := s.run(ctx, c)
		cancel()
		if cmd.Context().Err() != nil {
			return cmd.Context().Err()
		}
		if err != nil {
			c.notes = append(c.notes, fmt.Sprintf("%s: %v", s.name, err))
		}
	}
	for _, section := range c.sections() {
		if err := publishText(cmd.OutOrStdout(), section, f.out); err != nil {
			return err
		}
	}
	if f.quick && len(c.notes) > 0 {
		return fmt.Errorf("not measured: %s", strings.Join(c.notes, "; "))
	}
	return nil
}

func (f *compareFlags) prepare(ctx context.Context) (*comparison, error) {
	c := &comparison{
		size:     fullSize,
		seed:     f.seed,
		profiles: f.profile,
		loads:    make(map[string]map[string]*Result),
		values:   make(map[string]map[string]float64),
	}
	if f.quick {
		c.size = quickSize
	}
	var err error
	if c.kinds, err = serverKinds(ctx, f.servers, f.zebu); err != nil {
		return nil, err
	}
	if f.profile != "" {
		if err := os.MkdirAll(f.profile, 0o755); err != nil {
			return nil, err
		}
	}
	c.dir, err = f.newDir()
	return c, err
}
