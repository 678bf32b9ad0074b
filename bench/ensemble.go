package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/dev/peers"
)

// ensembleSpec describes an ensemble by the kinds of its members. The last member becomes the first
// leader, because it has the greatest id.
type ensembleSpec struct {
	name    string
	members []string
}

var ensembleSpecs = []ensembleSpec{
	{"zebu", []string{"zebu", "zebu", "zebu"}},
	{"apache", []string{"apache", "apache", "apache"}},
	{"netty", []string{"netty", "netty", "netty"}},
	{"mixed", []string{"apache", "zebu", "zebu"}},
}

// ensemblePhases are the loads for ensembles. Their connections are spread over the members.
var ensemblePhases = []phase{
	{name: "get", mix: "get"},
	{name: "set", mix: "set"},
	{name: "90 % get, 10 % set", mix: "get=90,set=10"},
	{name: "one set at a time", mix: "set", single: true},
}

// ensembleLimit is the time limit for a comparison of ensembles.
const ensembleLimit = 6 * time.Minute

// ensemble is a running ensemble with the connections to it.
type ensemble struct {
	*peers.Cluster
	name string
	many *tree
	one  *tree
}

func ensembleCommand() *cobra.Command {
	var f compareFlags
	cmd := &cobra.Command{
		Use: "ensemble",
		Short: "Compare ensembles of three servers: zebu, Apache ZooKeeper and " +
			"mixed",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.ensembles(cmd) },
	}
	f.addTo(cmd)
	fl := cmd.Flags()
	fl.BoolVar(&f.quick, "quick", false, quickUsage)
	fl.Uint64Var(&f.seed, "seed", 1, "random seed")
	return cmd
}

func (f *compareFlags) ensembles(cmd *cobra.Command) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), ensembleLimit)
	defer cancel()
	f.servers = []string{"zebu", "apache", "netty"}
	c, err := f.prepare(ctx)
	if err != nil {
		return err
	}
	defer os.RemoveAll(c.dir)
	c.progress = cmd.ErrOrStderr()
	for _, m := range c.kinds {
		if java, ok := m.Factory.(*peers.Java); ok {
			java.Options = []string{"-Xms256m", "-Xmx1g", "-Dzebu.peers.level=WARN"}
		}
	}
	if err := c.ensembles(ctx); err != nil {
		return err
	}
	return publishText(cmd.OutOrStdout(), c.ensembleReport(), f.out)
}

// ensembles measures all ensembles. All run at the same time, but only one is under load.
func (c *comparison) ensembles(ctx context.Context) error {
	var ensembles []*ensemble
	defer func() {
		for _, t := range ensembles {
			t.close()
		}
	}()
	for _, l := range ensembleSpecs {
		t, err := c.startEnsemble(ctx, l)
		if err != nil {
			return fmt.Errorf("ensemble %s: %w", l.name, err)
		}
		ensembles = append(ensembles, t)
	}
	for range c.size.rounds {
		for _, p := range ensemblePhases {
			for _, t := range ensembles {
				if err := c.measureEnsemble(ctx, t, p); err != nil {
					return fmt.Errorf("ensemble %s, %s: %w", t.name, p.name, err)
				}
			}
		}
	}
	return nil
}

// startEnsemble starts an ensemble, fills its tree and warms it up.
func (c *comparison) startEnsemble(ctx context.Context, l ensembleSpec) (t *ensemble, err error) {
	t = &ensemble{Cluster: newCluster(filepath.Join(c.dir, l.name), settings...), name: l.name}
	defer func() {
		if err != nil {
			t.close()
		}
	}()
	t.Standalone = len(l.members) == 1
	var kinds []*serverKind
	for _, name := range l.members {
		k := c.kinds[slices.IndexFunc(c.kinds, func(k *serverKind) bool { return k.name == name })]
		m, err := t.AddMember(k.Factory)
		if err != nil {
			return t, err
		}
		m.Lines = k.lines
		kinds = append(kinds, k)
	}
	if err := t.StartAll(ctx); err != nil {
		return t, err
	}
	for i, k := range kinds {
		if k.version == "" {
			k.version = reportedVersion(t.Members[i].Addr())
		}
	}
	return t, t.fill(ctx, c)
}

// fill fills the tree of the ensemble and warms it up.
func (e *ensemble) fill(ctx context.Context, c *comparison) error {
	addrs := e.Addrs()
	var err error
	if e.many, err = openTree(ctx, addrs, connections, dataSize, c.seed); err != nil {
		return err
	}
	if e.one, err = openTree(ctx, addrs[:1], 1, dataSize, c.seed); err != nil {
		return err
	}
	if _, err := e.many.fill(ctx, c.size.keys); err != nil {
		return err
	}
	e.one.keys, e.one.space = e.many.keys, e.many.space
	for _, mix := range []string{"get", "set"} {
		warmUp := Run{Depth: depth, Duration: c.size.warmUp}
		if _, err := e.many.mixed(ctx, mustMix(mix), warmUp); err != nil {
			return err
		}
	}
	return nil
}

func (e *ensemble) close() {
	for _, tr := range []*tree{e.many, e.one} {
		if tr != nil {
			tr.close()
		}
	}
	e.KillAll()
}

// measureEnsemble runs a load on an ensemble. The CPU time is the sum for all members.
func (c *comparison) measureEnsemble(ctx context.Context, t *ensemble, p phase) error {
	run, tr := Run{Depth: depth, Duration: c.size.phase}, t.many
	if p.single {
		run.Depth, tr = 1, t.one
	}
	load := func() (*Result, error) { return tr.mixed(ctx, mustMix(p.mix), run) }
	res, err := measure(t.PIDs(), load)
	if err == nil {
		err = complete(ctx, res)
	}
	if err != nil {
		return err
	}
	if c.loads[t.name] == nil {
		c.loads[t.name] = map[string]*Result{}
	}
	if c.loads[t.name][p.name] == nil {
		c.loads[t.name][p.name] = new(Result)
	}
	c.loads[t.name][p.name].Merge(res)
	fmt.Fprintf(c.progress, "%-7s %-20s %8.0f/s  CPU %6.2f us, generator %5.2f us  p99 %v\n",
		t.name, p.name, res.Rate(),
		res.perOp(res.ServerCPU), res.perOp(res.ClientCPU), res.Latency.Quantile(.99))
	return nil
}

var ensembleRows = append(loadRows("get", "set"),
	rateRow("90 % get, 10 % set"),
	rateRow("one set at a time"),
	comparisonRow{"one set at a time, CPU for each", "µs", ofPhase("one set at a time", serverCPU)},
	comparisonRow{"set, if one follower of zebu's ensemble is Apache", perSecond, mixedSetRate},
)

// mixedSetRate returns the rate of the mixed ensemble in the place of zebu's.
func mixedSetRate(c *comparison, name string) float64 {
	return ofPhase("set", (*Result).Rate)(c, strings.Replace(name, "zebu", "mixed", 1))
}

const ensembleMethod = `Servers and loads are those of one server, but Apache's heap is -Xms256m -Xmx1g, and the
connections are spread over the members. CPU is that of all three. They sync to the same disk.
`

// ensembleReport returns the comparison of ensembles as Markdown.
func (c *comparison) ensembleReport() string {
	b := newSection("ZooKeeper API, three servers", "ensemble", c.dir)
	b.WriteString(ensembleMethod)
	c.reportRows(b, "Apache", ensembleRows)
	return b.String()
}
