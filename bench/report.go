package main

import (
	"fmt"
	"math"
	"strings"
)

// comparisonRow is a row of a table that compares zebu with a peer.
type comparisonRow struct {
	title string
	unit  string
	value func(c *comparison, server string) float64 // NaN if not measured
}

// ofPhase returns a function that reads a value from the result of a load.
func ofPhase(phase string, of func(*Result) float64) func(*comparison, string) float64 {
	return func(c *comparison, server string) float64 {
		if r := c.loads[server][phase]; r != nil {
			return of(r)
		}
		return math.NaN()
	}
}

func ofValue(key string) func(*comparison, string) float64 {
	return func(c *comparison, server string) float64 {
		if v, ok := c.values[server][key]; ok {
			return v
		}
		return math.NaN()
	}
}

// loadRows returns the throughput, the CPU time and the latency of loads.
func loadRows(names ...string) []comparisonRow {
	var rows []comparisonRow
	for _, name := range names {
		rows = append(rows,
			comparisonRow{name, perSecond, ofPhase(name, (*Result).Rate)},
			comparisonRow{name + ", CPU for each", "µs", ofPhase(name, serverCPU)},
			comparisonRow{name + ", p99", "ms", ofPhase(name, p99)},
		)
	}
	return rows
}

// rateRow returns only the throughput of a load.
func rateRow(name string) comparisonRow {
	return comparisonRow{name, perSecond, ofPhase(name, (*Result).Rate)}
}

var oneServerRows = append(loadRows("get", "set", "create"),
	rateRow("delete"),
	rateRow("90 % get, 10 % set"),
	rateRow("one get at a time"),
	rateRow("one set at a time"),
)

func (c *comparison) memoryRows() []comparisonRow {
	tree := fmt.Sprintf("%s nodes", formatCount(c.size.tree))
	sessions := fmt.Sprintf("%s idle sessions", formatCount(c.size.sessions))
	watches := fmt.Sprintf("these with %s watches", formatCount(c.size.watches*c.size.sessions))
	return []comparisonRow{
		{tree + ", resident after they were created", "MB", ofValue("tree.memory")},
		{tree + ", resident after a restart", "MB", ofValue("tree.restarted")},
		{tree + ", start on files that zebu wrote", "s", ofValue("tree.start.zebu")},
		{tree + ", start on files that Apache wrote", "s", ofValue("tree.start.apache")},
		{tree + ", time to write a snapshot", "s", ofValue("snapshot.time")},
		{tree + ", p99.9 of writes during snapshots", "ms", ofValue("snapshot.p999")},
		{tree + ", p99.9 of writes without snapshots", "ms", ofValue("quiet.p999")},
		{sessions + ", resident", "MB", ofValue("sessions.memory")},
		{sessions + ", opened", perSecond, ofValue("sessions.rate")},
		{watches + " on a node each, resident", "MB", ofValue("watches.distinct.memory")},
		{watches + " on the same nodes, resident", "MB", ofValue("watches.shared.memory")},
	}
}

const compareMethod = `Standalone servers: %s, whose heap is -Xms512m -Xmx2g.
Both have globalOutstandingLimit=100000. The loads use %s nodes of %d bytes, and %d connections
with %d requests in flight each. Apache gets them with NIO and with Netty; the better figure counts.
`

// sections returns the results as Markdown: those of the loads, and the others, if there are any.
func (c *comparison) sections() (sections []string) {
	if len(c.loads) > 0 {
		b := newSection("ZooKeeper API, one server", "compare", c.dir)
		fmt.Fprintf(b, compareMethod,
			c.serverList(), formatCount(c.size.keys), dataSize, connections, depth)
		c.reportRows(b, "Apache", oneServerRows)
		c.reportNotes(b)
		sections = append(sections, b.String())
	}
	if len(c.values) > 0 {
		b := newSection("ZooKeeper API, memory and snapshots", "compare", c.dir)
		b.WriteString("The same servers and data; Apache uses NIO.\n")
		c.reportRows(b, "Apache", c.memoryRows())
		c.reportNotes(b)
		sections = append(sections, b.String())
	}
	return sections
}

func (c *comparison) serverList() string {
	var names []string
	for _, m := range c.kinds {
		switch m.name {
		case "apache":
			names = append(names, "Apache ZooKeeper "+m.version)
		default:
			names = append(names, m.name)
		}
	}
	return strings.Join(names, " and ")
}

// reportRows writes a table that compares zebu with a peer.
func (c *comparison) reportRows(b *strings.Builder, peer string, rows []comparisonRow) {
	t := newTable(b, "zebu", peer)
	for _, r := range rows {
		other := r.value(c, strings.ToLower(peer))
		t.add(r.title, r.unit, r.value(c, "zebu"), r.better(other, r.value(c, "netty")))
	}
}

// better returns the better of the figures of Apache's two set-ups. Netty's is NaN where it was not
// measured.
func (r *comparisonRow) better(usual, netty float64) float64 {
	switch {
	case math.IsNaN(netty):
		return usual
	case r.unit == perSecond:
		return max(usual, netty)
	}
	return min(usual, netty)
}

func (c *comparison) reportNotes(b *strings.Builder) {
	for _, note := range c.notes {
		fmt.Fprintf(b, "\nIncomplete: %s.\n", note)
	}
}
