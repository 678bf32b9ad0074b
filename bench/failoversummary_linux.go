package main

import (
	"fmt"
	"strings"

	"zebu/test/harness/failover"
)

// This file has the [section.summary] of each section of the command failover.

const summaryHeader = "\n| | zebu | peer | ratio |\n|---|---:|---:|---:|\n"

// writeComparison writes a row with the medians of both systems, if both were measured. The title
// of a time ends with its unit.
func (p gridPair) writeComparison(
	b *strings.Builder, title string, figure failover.Figure, runs []*failoverRun,
) {
	of := func(system string) []float64 {
		own := runsOf(runs, func(r *failoverRun) bool { return r.System == system })
		return figuresOf(own, figure)
	}
	zebu, peer := of(p.system), of(p.peer)
	if len(zebu) == 0 || len(peer) == 0 {
		return
	}
	cell := func(values []float64) string {
		if m := median(values); m < 0.01 {
			return withDigits(m, 1)
		}
		return strings.TrimSuffix(formatMedian(values, strings.HasSuffix(title, "(s)")), " s")
	}
	ratio := "–"
	if cell(zebu) != "never" && cell(peer) != "never" {
		ratio = withDigits(median(zebu)/median(peer), 2)
	}
	if p.system == "zebu-etcd" {
		title = "etcd API, " + title
	}
	fmt.Fprintf(b, "| %s | %s | %s | %s |\n", title, cell(zebu), cell(peer), ratio)
}

// labSummary compares the failover times.
func labSummary(runs []*failoverRun) string {
	var b strings.Builder
	for _, s := range failover.Lab {
		for _, p := range gridPairs {
			p.writeComparison(&b, s.Text+" (s)", failover.Gap, runsIn(runs, []failover.Scenario{s}))
		}
	}
	return summaryHeader + b.String()
}

// stepsSummary compares each figure with both peers. The steps do not run on "zebu etcd".
func stepsSummary(runs []*failoverRun) string {
	var b strings.Builder
	for _, s := range failover.Scripts() {
		own := runsIn(runs, []failover.Scenario{s})
		for _, row := range s.Script.Rows {
			title, figure := fmt.Sprintf("`%s`: %s", s.Name, row.Label), failover.Figure(row.Label)
			gridPair{system: "zebu", peer: "apache"}.writeComparison(&b, title, figure, own)
			gridPair{system: "zebu", peer: "etcd"}.writeComparison(&b, "against etcd, "+title, figure, own)
		}
	}
	return summaryHeader + b.String()
}

// failoverSummary compares all figures of [failoverTables].
func failoverSummary(runs []*failoverRun) string {
	var b strings.Builder
	for _, table := range failoverTables {
		for _, s := range failover.Scenarios {
			if !s.Measures(table.figure) {
				continue
			}
			title := fmt.Sprintf("`%s`: %s", s.Name, strings.ToLower(table.title))
			if table.isTime {
				title += " (s)"
			}
			for _, p := range gridPairs {
				p.writeComparison(&b, title, table.figure, runsIn(runs, []failover.Scenario{s}))
			}
		}
	}
	return summaryHeader + b.String()
}

// gridSummary compares the lost connections and the time without writes.
func gridSummary(runs []*failoverRun) string {
	var b strings.Builder
	for _, s := range failover.Grid() {
		own := runsIn(runs, []failover.Scenario{s})
		for _, p := range gridPairs {
			p.writeComparison(&b, "`"+s.Name+"`: lost connections", failover.Connections, own)
			p.writeComparison(&b, "`"+s.Name+"`: time without writes (s)", failover.Gap, own)
		}
	}
	return summaryHeader + b.String()
}
