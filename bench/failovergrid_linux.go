package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"zebu/test/harness/failover"
)

// gridPair is a way to run zebu, and the server that it then replaces.
type gridPair struct{ system, peer, title string }

var gridPairs = []gridPair{
	{"zebu", "apache", "zebu / ZooKeeper"},
	{"zebu-etcd", "etcd", "`zebu etcd` / etcd"},
}

// gridCounts are the figures of which zebu may not have more than its peer.
var gridCounts = []struct {
	figure failover.Figure
	noun   string
}{
	{failover.Connections, "connections"},
	{failover.Sessions, "sessions"},
	{failover.Failed, "requests"},
}

// gridResolution is the time without writes that the probes show when there is no pause.
const gridResolution = 2 * failover.ProbeInterval

// gridCell has the runs of a cell with zebu and with its peer.
type gridCell struct {
	failover.Cell
	zebu, peer []*failoverRun
}

func (p gridPair) cell(cell failover.Cell, runs []*failoverRun) gridCell {
	of := func(system string) []*failoverRun {
		return runsOf(runs, func(r *failoverRun) bool {
			return r.Scenario == cell.Name() && r.System == system
		})
	}
	return gridCell{cell, of(p.system), of(p.peer)}
}

// medians returns NaN for a side without runs. No comparison with that is true.
func (c gridCell) medians(f failover.Figure) (zebu, peer float64) {
	return median(figuresOf(c.zebu, f)), median(figuresOf(c.peer, f))
}

// exceedsGap reports whether zebu's time without writes needs more than a share of its allowance.
func (c gridCell) exceedsGap(share float64) bool {
	zebu, peer := c.medians(failover.Gap)
	allowance := max(peer/4, 3*c.Row.Syncs.Mean().Seconds())
	return zebu > gridResolution.Seconds() && zebu > peer+share*allowance
}

// losses returns the figures by which zebu loses the cell.
func (c gridCell) losses() (figures []failover.Figure) {
	if c.exceedsGap(1) {
		figures = append(figures, failover.Gap)
	}
	for _, count := range gridCounts {
		if zebu, peer := c.medians(count.figure); zebu > peer {
			figures = append(figures, count.figure)
		}
	}
	return figures
}

// closeOrLost reports whether the cell needs more runs.
func (c gridCell) closeOrLost() bool {
	for _, count := range gridCounts {
		if zebu, peer := c.medians(count.figure); zebu > 0 && zebu >= peer {
			return true
		}
	}
	return c.exceedsGap(0.5)
}

// String returns the cell as the table shows it.
func (c gridCell) String() string {
	zebu, peer := c.medians(failover.Gap)
	text, losses := formatGap(zebu)+"/"+formatGap(peer), c.losses()
	if len(losses) == 0 {
		return text
	}
	var reasons []string
	if slices.Contains(losses, failover.Gap) {
		reasons = append(reasons, "time")
	}
	for _, count := range gridCounts {
		if slices.Contains(losses, count.figure) {
			zebu, peer := c.medians(count.figure)
			reasons = append(reasons, fmt.Sprint(count.noun, " ", number(zebu), "/", number(peer)))
		}
	}
	return fmt.Sprintf("**%s, lost: %s**", text, strings.Join(reasons, ", "))
}

func formatGap(seconds float64) string {
	switch {
	case seconds >= failover.Never/2: // also between a time and never
		return "never"
	case seconds >= 0:
		return fmt.Sprintf("%.1f", seconds)
	}
	return "–"
}

func rowTitle(row failover.Row) string {
	format := func(d time.Duration) string { return formatCount(int(d.Milliseconds())) }
	title := format(row.Syncs.Most) + " ms"
	if row.Syncs.Least < row.Syncs.Most {
		title = format(row.Syncs.Least) + " to " + title
	}
	if row.RoundTrip > 0 {
		title += ", round trip " + format(row.RoundTrip) + " ms"
	}
	return title
}

const gridMethod = `Three members in network namespaces. They are new for each run, except that ZooKeeper's,
whose timeouts are fixed, are reused until an election. Under load, all fsyncs become slow. Seconds
later, members pause for 1 s or 5 s, or the leader fails. Figures count from that fault, or else
from the first slow fsync. Each member has these clients:

- A probe pinned to it starts a write every %d ms.
- Three clients know all members, and have sessions or leases of 4, 10 and 30 s. The last one writes
  and reads every 250 ms without retries. A lease that its client gives up counts as lost.

A cell shows the longest time without a write in seconds, for zebu and the peer. Up to %.1f s means
no pause. zebu loses a cell (bold) if its clients lose more connections, sessions or requests, or if
its pause exceeds the peer's by more than both a quarter and three mean fsyncs.

Close or lost cells are medians. A run is retried up to twice if clients waited %[1]d ms for a CPU.
`

// gridReport returns the section with the grid as Markdown.
func gridReport(runs []*failoverRun) string {
	b := newSection("Slow disks and pauses", "failover", "/dev/shm")
	fmt.Fprintf(b, gridMethod, failover.ProbeInterval.Milliseconds(), gridResolution.Seconds())
	fmt.Fprintf(b, "Runs of a cell: %s.\n%s\n", describeRuns(runs), describeSharing(runs))
	describeChecks(b, runs, runs)
	b.WriteString("\n| Syncs |")
	for _, column := range failover.Columns {
		fmt.Fprintf(b, " %s |", column.Text)
	}
	b.WriteString("\n|---|" + strings.Repeat("---|", len(failover.Columns)) + "\n")
	var totals []string
	for _, pair := range gridPairs {
		fmt.Fprintf(b, "| *%s* |%s\n", pair.title, strings.Repeat(" |", len(failover.Columns)))
		totals = append(totals, pair.total(pair.writeRows(b, runs)))
	}
	fmt.Fprintf(b, "\n%s", strings.Join(totals, ""))
	return b.String()
}

// writeRows writes the rows that have runs. It returns the cells that have runs on both sides.
func (p gridPair) writeRows(b *strings.Builder, runs []*failoverRun) (judged []gridCell) {
	for _, row := range failover.Rows {
		line, measured := "| "+rowTitle(row)+" |", false
		for _, column := range failover.Columns {
			c := p.cell(failover.Cell{Row: row, Column: column}, runs)
			line += " " + c.String() + " |"
			measured = measured || len(c.zebu)+len(c.peer) > 0
			if len(c.zebu) > 0 && len(c.peer) > 0 {
				judged = append(judged, c)
			}
		}
		if measured {
			b.WriteString(line + "\n")
		}
	}
	return judged
}

// total returns an item of a list, with the number of lost cells and the sums of the counts.
func (p gridPair) total(cells []gridCell) string {
	lost := 0
	for _, c := range cells {
		lost += min(1, len(c.losses()))
	}
	var sums []string
	for _, count := range gridCounts {
		var zebuSum, peerSum float64
		for _, c := range cells {
			zebu, peer := c.medians(count.figure)
			zebuSum += zebu
			peerSum += peer
		}
		sums = append(sums, fmt.Sprintf("%.0f/%.0f %s", zebuSum, peerSum, count.noun))
	}
	return fmt.Sprintf("- %s: zebu loses %d of %d cells.\n  In total, clients lose %s.\n",
		p.title, lost, len(cells), strings.Join(sums, ", "))
}
