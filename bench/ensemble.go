package main

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/test/harness/peers"
)

// ensemblePhases are the loads for ensembles.
var ensemblePhases = []phase{
	{name: "get", mix: "get"},
	{name: "set", mix: "set"},
	{name: "90 % get, 10 % set", mix: "get=90,set=10"},
	{name: "one set at a time", mix: "set", single: true},
}

// ensembleLimit is the time limit for a comparison of ensembles.
const ensembleLimit = 10 * time.Minute

func ensembleCommand() *cobra.Command {
	c := &comparison{servers: []string{"zebu", "apache", "netty"}}
	cmd := c.newCommand("ensemble",
		"Compare ensembles of three servers: zebu, Apache ZooKeeper and mixed", c.compareEnsembles)
	c.addTo(cmd)
	fl := cmd.Flags()
	fl.BoolVar(&c.quick, "quick", false, quickUsage)
	fl.Uint64Var(&c.seed, "seed", 1, "random seed")
	return cmd
}

const ensembleMethod = `As for "compare", but ZooKeeper's heap is -Xms256m -Xmx1g. Connections are
spread over the members.
`

func (c *comparison) compareEnsembles(ctx context.Context) error {
	if err := c.prepare(ctx, nil); err != nil {
		return err
	}
	for _, k := range c.kinds {
		if java, ok := k.Factory.(*peers.Java); ok {
			java.Options = []string{"-Xms256m", "-Xmx1g", "-Dzebu.peers.level=WARN"}
		}
	}
	// The last member becomes the first leader, because it has the greatest id.
	zebu, apache := c.kinds[0], c.kinds[1]
	mixed := system{"mixed", []*serverKind{apache, zebu, zebu}}
	systems := append(systemsOf(ensembleSize, c.kinds...), mixed)
	return c.run(ctx, benchmark{
		title:  "ZooKeeper API, three servers",
		limit:  ensembleLimit,
		trials: []runnable{c.phasesTrial(systems, ensemblePhases, nil)},
		body:   []block{prose(ensembleMethod), apacheTable(ensembleRows)},
	})
}

var ensembleRows = append(loadRows("get", "set"),
	rateRow("90 % get, 10 % set"),
	timeRow("one set at a time"),
	cpuRow("one set at a time"),
	row{"set, if one follower of zebu's ensemble is ZooKeeper", perSecond, mixedSetRate},
)

// mixedSetRate returns the rate of the mixed ensemble in the place of zebu's.
func mixedSetRate(r *results, system string) float64 {
	return ofLoad("set", (*Result).Rate)(r, strings.Replace(system, "zebu", "mixed", 1))
}
