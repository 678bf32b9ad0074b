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

// printSummary prints the medians of a few measures, lowest first, and what limits their meaning.
func printSummary(out io.Writer, series []lab.Series) {
	for _, h := range report.Headlines(series) {
		fmt.Fprintf(out, "%s: %s\n", h.Title, ranking(series, h.Name))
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
			s.Protocol+" "+atLeast[st.MedianAtLeast]+report.FormatMeasure(st.Unit, st.Median))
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
