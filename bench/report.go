package main

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// bound is the kind of a target.
type bound int

const (
	none         bound = iota
	atMost             // limits zebu's value
	ratioAtLeast       // limits zebu's value divided by Apache ZooKeeper's
	ratioAtMost
)

// row is a row of the table of targets.
type row struct {
	title string
	unit  string
	bound bound
	limit float64
	value func(c *comparison, server string) float64 // NaN if not measured
}

// ofLoad returns a function that reads a value from the result of a load.
func ofLoad(phase string, of func(*Result) float64) func(*comparison, string) float64 {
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

func serverCPU(r *Result) float64 { return r.perOp(r.ServerCPU) }
func p99(r *Result) float64       { return millis(r.Latency.Quantile(.99)) }

// rows returns the measures with targets, and related ones.
func (c *comparison) rows() []row {
	rows := []row{
		{"get, server CPU per operation", "us", atMost, 2, ofLoad("get", serverCPU)},
		{"set, server CPU per operation", "us", atMost, 5, ofLoad("set", serverCPU)},
		{"create, server CPU per operation", "us", atMost, 7, ofLoad("create", serverCPU)},
	}
	for _, op := range []string{"get", "set", "create"} {
		rows = append(rows,
			row{op + ", throughput", "/s", ratioAtLeast, 4, ofLoad(op, (*Result).Rate)})
	}
	for _, op := range []string{"get", "set", "create"} {
		rows = append(rows, row{op + ", p99", "ms", ratioAtMost, .25, ofLoad(op, p99)})
	}
	tree := fmt.Sprintf("tree of %s nodes", formatCount(c.size.tree))
	sessions := fmt.Sprintf("%s idle sessions", formatCount(c.size.sessions))
	watches := fmt.Sprintf("%s watches on %s connections",
		formatCount(c.size.watches*c.size.sessions), formatCount(c.size.sessions))
	return append(rows,
		row{"one get at a time, throughput",
			"/s", ratioAtLeast, 1.5, ofLoad("one get at a time", (*Result).Rate)},
		row{"one set at a time, throughput",
			"/s", ratioAtLeast, 1.5, ofLoad("one set at a time", (*Result).Rate)},
		row{tree + ", resident after it was created", "MB", atMost, 300, ofValue("tree.memory")},
		row{tree + ", resident after a restart", "MB", atMost, 300, ofValue("tree.restarted")},
		row{tree + ", most resident while it was created", "MB", none, 0, ofValue("tree.peak")},
		row{tree + ", start on files that zebu wrote",
			"s", ratioAtMost, .2, ofValue("tree.start.zebu")},
		row{tree + ", start on files that Apache wrote",
			"s", ratioAtMost, .2, ofValue("tree.start.apache")},
		row{tree + ", creates", "/s", none, 0, ofValue("tree.fill.rate")},
		row{"longest write in 8 s without a snapshot, median of 5",
			"ms", none, 0, ofValue("quiet.max")},
		row{"longest write in 8 s with snapshots written meanwhile, median of 5",
			"ms", none, 0, ofValue("snapshot.max")},
		row{"difference of the two", "ms", atMost, 5, ofValue("snapshot.extra")},
		row{"p99.9 of writes without a snapshot", "ms", none, 0, ofValue("quiet.p999")},
		row{"p99.9 of writes with snapshots written meanwhile",
			"ms", none, 0, ofValue("snapshot.p999")},
		row{"snapshots written meanwhile", "", none, 0, ofValue("snapshot.count")},
		row{"time to write a snapshot", "s", none, 0, ofValue("snapshot.time")},
		row{sessions + ", resident", "MB", atMost, 150, ofValue("sessions.memory")},
		row{sessions + ", opened", "/s", none, 0, ofValue("sessions.rate")},
		row{watches + ", a node each: resident",
			"MB", atMost, 250, ofValue("watches.distinct.memory")},
		row{watches + ", a node each: added by the watches",
			"MB", none, 0, ofValue("watches.distinct.added")},
		row{watches + ", on the same nodes: resident",
			"MB", atMost, 250, ofValue("watches.shared.memory")},
		row{watches + ", on the same nodes: added by the watches",
			"MB", none, 0, ofValue("watches.shared.added")},
	)
}

// checkTarget returns a description of the target and whether it is met. Both are "" if there is no
// target. met is also "" if nothing was measured.
func (r *row) checkTarget(zebu, apache float64) (target, met string) {
	value := zebu / apache
	switch r.bound {
	case none:
		return "", ""
	case atMost:
		target, value = fmt.Sprintf("<= %s %s", number(r.limit), r.unit), zebu
	case ratioAtLeast:
		target = fmt.Sprintf(">= %s x", number(r.limit))
	case ratioAtMost:
		target = fmt.Sprintf("<= %s x", number(r.limit))
	}
	switch {
	case math.IsNaN(value):
		return target, ""
	case r.bound == ratioAtLeast && value >= r.limit, r.bound != ratioAtLeast && value <= r.limit:
		return target, "yes"
	}
	return target, "**no**"
}

// number formats v with three significant digits. It returns a dash if nothing was measured.
func number(v float64) string {
	switch {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return "–"
	case math.Abs(v) >= 1000:
		return formatCount(int(math.Round(v)))
	case math.Abs(v) >= 100:
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}

// formatCount formats n with commas.
func formatCount(n int) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", formatCount(n/1000), n%1000)
}

// report returns all results as Markdown.
func (c *comparison) report() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Measurements\n\n"+
		"Written by `make bench` (`go run ./bench compare`) on %s.\n\n",
		time.Now().UTC().Format("2 January 2006"))
	fmt.Fprintf(&b, "Machine: %s; generator and servers on the same cores.\n",
		describeMachine(c.dir))
	fmt.Fprintf(&b, "Servers: %s.\n"+
		"One standalone server each, default configuration with fsync, "+
		"except globalOutstandingLimit=100000 in both;\n", c.serverList())
	fmt.Fprintf(&b, "Apache ZooKeeper's heap is -Xms512m -Xmx2g. %d bytes of data; "+
		"loads over %d connections with %d requests in flight each,\n",
		dataSize, connections, depth)
	fmt.Fprintf(&b, "on %s nodes, %d rounds in turns. Ratio is zebu over Apache ZooKeeper.\n",
		formatCount(c.size.keys), c.size.rounds)
	c.reportRows(&b, "Targets", "Apache", c.rows())
	c.reportLoads(&b)
	if len(c.notes) > 0 {
		b.WriteString("\n## Not measured\n\n")
		for _, n := range c.notes {
			fmt.Fprintf(&b, "- %s\n", n)
		}
	}
	b.WriteString("\n" + notesMark + "\n")
	return b.String()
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
func (c *comparison) reportRows(b *strings.Builder, heading, peer string, rows []row) {
	fmt.Fprintf(b, "\n## %s\n\n| | zebu | %s | ratio | target | met |\n"+
		"|---|---:|---:|---:|---:|---|\n", heading, peer)
	for _, r := range rows {
		zebu, other := r.value(c, "zebu"), r.value(c, strings.ToLower(peer))
		if math.IsNaN(zebu) && math.IsNaN(other) {
			continue
		}
		target, met := r.checkTarget(zebu, other)
		title := r.title
		if r.unit != "" {
			title += " (" + r.unit + ")"
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s | %s | %s |\n",
			title, number(zebu), number(other), number(zebu/other), target, met)
	}
}

func (c *comparison) reportLoads(b *strings.Builder) {
	if len(c.loads) == 0 {
		return
	}
	b.WriteString("\n## Loads\n\n" +
		"CPU in microseconds per operation, latencies in milliseconds. " +
		"\"echo\" answers every request at once and stores\n" +
		"nothing. Its values are the costs of the generator and the network.\n\n" +
		"| load | server | operations/s | server CPU | generator CPU | " +
		"p50 | p90 | p99 | p99.9 | max |\n" +
		"|---|---|---:|---:|---:|---:|---:|---:|---:|---:|\n")
	for _, p := range phases {
		for _, server := range []string{"zebu", "apache", "echo"} {
			r := c.loads[server][p.name]
			if r == nil {
				continue
			}
			reportLoad(b, p.name, server, r)
		}
	}
}

// reportLoad writes a row of a table of loads.
func reportLoad(b *strings.Builder, load, server string, r *Result) {
	fmt.Fprintf(b, "| %s | %s | %s | %.2f | %.2f |",
		load, server, number(r.Rate()), serverCPU(r), r.perOp(r.ClientCPU))
	for _, q := range []float64{.5, .9, .99, .999, 1} {
		fmt.Fprintf(b, " %s |", number(millis(r.Latency.Quantile(q))))
	}
	b.WriteString("\n")
}

// notesMark is the last line of a report. Text below it in the file is kept when the report is
// written again.
const notesMark = "<!-- Below: written by hand, kept by make bench. -->"

// keptNotes returns the text below the mark in an older report.
func keptNotes(old string) string {
	_, notes, _ := strings.Cut(old, notesMark+"\n")
	return notes
}
