package labrun

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"zebu/lab"
	"zebu/lab/report"
)

// summaryLines are the measures of the summary. Scripts search the output for the titles of the
// table's rows, so these titles differ from them.
var summaryLines = []struct {
	name, title string
	needs       string // a measure without which the line says nothing
}{
	{"unavailable", "Write outage", "timeToLeader"},
	{"leaders", "Leader changes", "timeToLeader"},
	{"ackLatency.p50", "Typical write", "acked"},
	{"readLatency.p50", "Typical read", "reads"},
	{"staleReads", "Reads that missed a write", "reads"},
}

// printSummary prints the medians of a few measures, lowest first, and what limits their meaning.
func printSummary(out io.Writer, series []lab.Series) {
	hasOutage := func(s lab.Series) bool { return statOf(s, "timeToLeader").Max > 0 }
	for _, line := range summaryLines {
		if strings.HasSuffix(line.name, ".p50") && slices.ContainsFunc(series, hasOutage) {
			line.title += ", including the outage"
		}
		occurred := func(s lab.Series) bool { return statOf(s, line.needs).Max > 0 }
		if text := ranking(series, line.name); text != "" && slices.ContainsFunc(series, occurred) {
			fmt.Fprintf(out, "%s: %s\n", line.title, text)
		}
	}
	if note := report.UndetectedNote(series); note != "" {
		fmt.Fprintf(out, "%s.\n", note)
	}
}

// ranking lists the protocols by the median of a measure. Lower bounds come last.
func ranking(series []lab.Series, name string) string {
	measured := slices.DeleteFunc(slices.Clone(series), func(s lab.Series) bool {
		return statOf(s, name).N == 0
	})
	slices.SortStableFunc(measured, func(a, b lab.Series) int {
		x, y := statOf(a, name), statOf(b, name)
		return cmp.Or(cmp.Compare(atLeast[x.MedianAtLeast], atLeast[y.MedianAtLeast]),
			cmp.Compare(x.Median, y.Median))
	})
	var parts []string
	for _, s := range measured {
		st := statOf(s, name)
		parts = append(parts,
			s.Protocol+" "+atLeast[st.MedianAtLeast]+formatMeasure(st.Unit, st.Median))
	}
	return strings.Join(parts, ", ")
}

// statOf returns a measure of a series, or the zero value if no run has it.
func statOf(s lab.Series, name string) lab.Stat {
	if at := slices.IndexFunc(s.Stats, func(st lab.Stat) bool { return st.Name == name }); at >= 0 {
		return s.Stats[at]
	}
	return lab.Stat{}
}
