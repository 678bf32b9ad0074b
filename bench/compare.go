package main

import (
	"context"
	"errors"
	"fmt"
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
		warmUp:         20 * time.Second, // three JVMs on two cores need this long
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

// comparison is a command that measures the ZooKeeper API.
type comparison struct {
	runner
	servers []string // the names of the kinds
	quick   bool
	seed    uint64

	size    sizes
	kinds   []*serverKind
	control *server // if not nil, probes use it instead of the server under load
}

// prepare checks --only against the command's parts, and sets the sizes and the kinds.
func (c *comparison) prepare(ctx context.Context, parts []string) (err error) {
	if err := c.checkOnly(parts); err != nil {
		return err
	}
	c.size = fullSize
	if c.quick {
		c.size = quickSize
	}
	c.kinds, err = serverKinds(ctx, c.servers, c.zebu)
	return err
}

// scenario returns a trial that measures each kind alone, on a disk that has nothing left to write.
// It goes on if a kind fails.
func (c *comparison) scenario(
	name string, members int, limit time.Duration, measure func(context.Context, *instance) error,
) runnable {
	t := eachAlone(name, systemsOf(members, c.kinds...), measure)
	t.limit, t.keepGoing, t.syncDisk = limit, true, true
	return t
}

var compareParts = []string{"load", "tree", "fill", "sessions", "watches"}

func compareCommand() *cobra.Command {
	c := new(comparison)
	cmd := c.newCommand("compare", "Compare zebu with Apache ZooKeeper", c.compare)
	c.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&c.servers, "servers", []string{"zebu", "apache"}, "servers to measure")
	fl.StringSliceVar(&c.only, "only", nil,
		"scenarios to run: "+strings.Join(compareParts, " ")+" (default all)")
	fl.BoolVar(&c.quick, "quick", false, quickUsage)
	fl.StringVar(&c.profiles, "profile", "", "directory for a CPU profile of zebu under each load")
	fl.Uint64Var(&c.seed, "seed", 1, "random seed")
	return cmd
}

// compare writes two sections. The second one is measured even if the first one fails.
func (c *comparison) compare(ctx context.Context) error {
	if err := c.prepare(ctx, compareParts); err != nil {
		return err
	}
	return errors.Join(c.compareLoads(ctx), c.compareMemory(ctx))
}

// oneServerPhases run in this order. The deletes remove the nodes of the creates.
var oneServerPhases = []phase{
	{name: "get", mix: "get"},
	{name: "set", mix: "set"},
	{name: "create", mix: "create"},
	{name: "delete", mix: "delete"},
	{name: "90 % get, 10 % set", mix: "get=90,set=10"},
	{name: "one get at a time", mix: "get", single: true},
	{name: "one set at a time", mix: "set", single: true},
}

var oneServerRows = append(loadRows("get", "set", "create"),
	rateRow("delete"),
	rateRow("90 % get, 10 % set"),
	timeRow("one get at a time"),
	timeRow("one set at a time"),
)

const compareMethod = `%s, whose heap is -Xms512m -Xmx2g, with globalOutstandingLimit=100000.
The loads use %s nodes of %d bytes, and %d connections with %d requests in flight each.
ZooKeeper runs with NIO and with Netty; the better figure counts.
`

func (c *comparison) compareLoads(ctx context.Context) error {
	if !c.wants("load") {
		return nil
	}
	systems := systemsOf(1, c.kinds...)
	if slices.Contains(c.servers, "apache") {
		netty, err := newKind(ctx, "netty", "")
		if err != nil {
			return err
		}
		systems = append(systems, systemsOf(1, netty)...)
	}
	loads := c.phasesTrial(systems, oneServerPhases, nil)
	loads.limit, loads.keepGoing = 12*time.Minute, true
	return c.run(ctx, benchmark{
		title:        "ZooKeeper API, one server",
		trials:       []runnable{loads},
		body:         []block{c.writeMethod, apacheTable(oneServerRows)},
		mustComplete: c.quick,
	})
}

// writeMethod is no [prose], because Apache's version is known only after its start.
func (c *comparison) writeMethod(out *strings.Builder, _ *results) {
	var names []string
	for _, k := range c.kinds {
		name := k.name
		if name == "apache" {
			name = "ZooKeeper " + k.version
		}
		names = append(names, name)
	}
	fmt.Fprintf(out, compareMethod,
		strings.Join(names, " and "), formatCount(c.size.keys), dataSize, connections, depth)
}

func (c *comparison) compareMemory(ctx context.Context) error {
	var trials []runnable
	if c.wants("tree") {
		trials = append(trials, c.scenario("tree", 1, 15*time.Minute, c.measureTree))
	} else if c.wants("fill") { // the first step of "tree"
		trials = append(trials, c.scenario("fill", 1, 5*time.Minute, c.fillTree))
	}
	if c.wants("sessions") {
		trials = append(trials, c.scenario("sessions", 1, time.Minute, c.measureSessions))
	}
	if c.wants("watches") {
		trials = append(trials,
			c.scenario("watches.distinct", 1, 2*time.Minute, c.measureDistinctWatches),
			c.scenario("watches.shared", 1, 2*time.Minute, c.measureSharedWatches))
	}
	if len(trials) == 0 {
		return nil
	}
	return c.run(ctx, benchmark{
		title:  "ZooKeeper API, memory and snapshots",
		trials: trials,
		body: []block{
			prose("Standalone servers; ZooKeeper uses NIO, and a heap of up to 2 GB.\n"),
			apacheTable(c.memoryRows()),
		},
		mustComplete: c.quick,
	})
}

func (c *comparison) memoryRows() []row {
	tree := fmt.Sprintf("%s nodes", formatCount(c.size.tree))
	sessions := fmt.Sprintf("%s idle sessions", formatCount(c.size.sessions))
	watches := fmt.Sprintf("%s with %s watches", sessions,
		formatCount(c.size.watches*c.size.sessions))
	return []row{
		{tree + ", resident after they were created", "MB", lastOf("tree.memory")},
		{tree + ", resident after a restart", "MB", lastOf("tree.restarted")},
		{tree + ", start on files that zebu wrote", "s", medianOf("tree.start.zebu")},
		{tree + ", start on files that ZooKeeper wrote", "s", medianOf("tree.start.apache")},
		{tree + ", time to write a snapshot", "s", lastOf("snapshot.time")},
		{tree + ", p99.9 of writes during snapshots", "ms", medianOf("snapshot.p999")},
		{tree + ", p99.9 of writes without snapshots", "ms", medianOf("quiet.p999")},
		{sessions + ", resident", "MB", lastOf("sessions.memory")},
		{sessions + ", opened", perSecond, lastOf("sessions.rate")},
		{watches + " on a node each, resident", "MB", lastOf("watches.distinct.memory")},
		{watches + " on the same nodes, resident", "MB", lastOf("watches.shared.memory")},
	}
}
