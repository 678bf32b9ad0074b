package main

import (
	"fmt"
	"math"
	"strings"
)

// block writes a part of a section as Markdown.
type block func(out *strings.Builder, r *results)

// prose returns a block that needs no results.
func prose(format string, args ...any) block {
	return func(out *strings.Builder, _ *results) { fmt.Fprintf(out, format, args...) }
}

// written returns a block with the text that the trials write to b.
func written(b *strings.Builder) block {
	return func(out *strings.Builder, _ *results) { out.WriteString(b.String()) }
}

// row is a row of a [ratioTable].
type row struct {
	title, unit string
	figure      figure
}

// perSecond is the only unit in which more is better.
const perSecond = "/s"

// column shows the figures of a system.
type column struct {
	title, system string
	// variant is another set-up of the system. Where it was measured, the better figure counts.
	variant string
}

func columnOf(system string) column { return column{title: system, system: system} }

func (c column) value(r *results, of row) float64 {
	usual, variant := of.figure(r, c.system), of.figure(r, c.variant)
	switch {
	case math.IsNaN(variant):
		return usual
	case of.unit == perSecond:
		return max(usual, variant)
	}
	return min(usual, variant)
}

// ratioTable returns a table of two columns and their ratio. It leaves out the rows of which
// nothing was measured.
func ratioTable(first, second column, rows []row) block {
	return func(out *strings.Builder, r *results) {
		fmt.Fprintf(out, "\n| | %s | %s | ratio |\n|---|---:|---:|---:|\n",
			first.title, second.title)
		for _, row := range rows {
			a, b := first.value(r, row), second.value(r, row)
			if math.IsNaN(a) && math.IsNaN(b) {
				continue
			}
			fmt.Fprintf(out, "| %s (%s) | %s | %s | %s |\n",
				row.title, row.unit, number(a), number(b), withDigits(a/b, 2))
		}
	}
}

// apacheTable compares zebu with the better of Apache ZooKeeper's two network layers.
func apacheTable(rows []row) block {
	apache := column{title: "ZooKeeper", system: "apache", variant: "netty"}
	return ratioTable(columnOf("zebu"), apache, rows)
}
