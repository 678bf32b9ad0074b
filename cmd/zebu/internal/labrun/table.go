package labrun

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/lab"
	"zebu/lab/report"
)

// printTable prints the measures of a scenario, with a column for each protocol.
func printTable(out io.Writer, sc *lab.Scenario, series []lab.Series) error {
	seeds := "1 seed"
	if n := series[0].Seeds; n > 1 {
		seeds = fmt.Sprintf("%d seeds: median (99th percentile)", n)
	}
	fmt.Fprintf(out, "%s: %s\n%d servers, %s\n", terminal.Line(sc.Name), terminal.Line(sc.Title),
		sc.Servers, seeds)
	printSummary(out, series)
	titles := []string{" "}
	for i := range series {
		titles = append(titles, series[i].Protocol)
	}
	table := ui.NewTable(titles...)
	for _, row := range measureRows(series) {
		table.Add(row...)
	}
	fmt.Fprint(out, table)
	for i := range series {
		fmt.Fprintf(out, "%s: %s\n", series[i].Protocol, series[i].Setup)
	}
	for _, note := range report.SystemNotes(series) {
		fmt.Fprintf(out, "%s.\n", note)
	}
	_, err := fmt.Fprintln(out)
	return err
}

// measureRows returns the measures of several protocols side by side. It leaves out those that are
// 0 for all protocols.
func measureRows(series []lab.Series) (rows [][]any) {
	var names []string
	cells := map[string][]any{}
	nonZero := map[string]bool{}
	for i := range series {
		for _, st := range series[i].Stats {
			if cells[st.Name] == nil {
				names = append(names, st.Name)
				cells[st.Name] = slices.Repeat([]any{"-"}, 1+len(series))
				cells[st.Name][0] = "  " + st.Title
			}
			nonZero[st.Name] = nonZero[st.Name] || st.Max > 0
			text := atLeast[st.MedianAtLeast] + report.FormatMeasure(st.Unit, st.Median)
			if series[i].Seeds > 1 {
				text += " (" + atLeast[st.P99AtLeast] + report.FormatMeasure(st.Unit, st.P99) + ")"
			}
			cells[st.Name][i+1] = text
		}
	}
	// The rows "by TRUNC" and "by a snapshot" continue the title of this one.
	nonZero["diffs"] = nonZero["diffs"] || nonZero["truncs"] || nonZero["snaps"]
	order := lab.MeasureNames()
	slices.SortStableFunc(names, func(a, b string) int {
		return slices.Index(order, a) - slices.Index(order, b)
	})
	for _, name := range names {
		if nonZero[name] {
			rows = append(rows, cells[name])
			rows = append(rows, countRows(series, name)...)
		}
	}
	return rows
}

// atLeast has the prefix of a lower bound.
var atLeast = map[bool]string{true: "≥ "}

// countRows returns rows that count the runs in which a measure is only a lower bound, and those
// that lack it, if there are any.
func countRows(series []lab.Series, name string) (rows [][]any) {
	add := func(title string, count func(st lab.Stat, seeds int) int) {
		row, sum := []any{"    " + title}, 0
		for i, s := range series {
			row = append(row, "-")
			for _, st := range s.Stats {
				if n := count(st, s.Seeds); st.Name == name {
					row[i+1], sum = fmt.Sprintf("%d of %d", n, s.Seeds), sum+n
				}
			}
		}
		if sum > 0 {
			rows = append(rows, row)
		}
	}
	title := "unfinished runs"
	if strings.Contains(name, "Latency") {
		title = "runs with unanswered requests"
	}
	add(title, func(st lab.Stat, _ int) int { return st.Unfinished })
	add("runs with nothing to measure", func(st lab.Stat, seeds int) int { return seeds - st.N })
	return rows
}
