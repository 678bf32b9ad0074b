package report

import (
	"slices"
	"strings"

	"zebu/lab"
)

// Headline is a measure of a scenario's summary, in the command and on the live page.
type Headline struct {
	Name, Title string
	needs       string // a measure without which it says nothing
}

// Scripts search the command's output for the titles of the table's rows, so these differ from
// them.
var headlines = []Headline{
	{"unavailable", "Write outage", "timeToLeader"},
	{"leaders", "Leader changes", "timeToLeader"},
	{"ackLatency.p50", "Typical write", "acked"},
	{"readLatency.p50", "Typical read", "reads"},
	{"staleReads", "Reads that missed a write", "reads"},
}

// Headlines returns the measures that sum up the series of a scenario.
func Headlines(series []lab.Series) (all []Headline) {
	occurs := func(name string) bool {
		values, _ := valuesOf(series, name)
		return slices.ContainsFunc(values, func(v value) bool { return v.stat.Max > 0 })
	}
	for _, h := range headlines {
		if strings.HasSuffix(h.Name, ".p50") && occurs("timeToLeader") {
			h.Title += ", including the outage"
		}
		if values, _ := valuesOf(series, h.Name); values != nil && occurs(h.needs) {
			all = append(all, h)
		}
	}
	return all
}

// Figure is a measure of several runs, with a formatted value for each.
type Figure struct {
	Title  string   `json:"title"`
	Values []string `json:"values"`
}

// Figures returns the summary and the table of single runs, which are given as series.
func Figures(series []lab.Series) (summary, all []Figure) {
	figure := func(title string, cells []cell) Figure {
		f := Figure{Title: title}
		for _, c := range cells {
			if c.Absent {
				c.Max = absent
			}
			f.Values = append(f.Values, c.Max)
		}
		return f
	}
	for _, h := range Headlines(series) {
		summary = append(summary, figure(h.Title, tableRow(lab.Stat{Name: h.Name}, series).Cells))
	}
	rows, _ := table(series)
	for _, r := range rows {
		all = append(all, figure(r.Title, r.Cells))
	}
	return summary, all
}
