package ui

import (
	"fmt"
	"strings"
	"text/tabwriter"
)

// Table is text in columns, with two spaces between them.
type Table struct {
	header []string
	rows   [][]string
}

// NewTable returns an empty table. Without titles, it has no header.
func NewTable(titles ...string) *Table { return &Table{header: titles} }

// Add adds a row. Each cell is formatted as by [fmt.Sprint].
func (t *Table) Add(cells ...any) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = fmt.Sprint(cell)
	}
	t.rows = append(t.rows, row)
}

// Len returns the number of rows, without the header.
func (t *Table) Len() int { return len(t.rows) }

// String returns the lines of the table.
func (t *Table) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	if len(t.header) > 0 {
		fmt.Fprintln(w, strings.Join(t.header, "\t"))
	}
	for _, row := range t.rows {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	_ = w.Flush() // it writes to memory
	return b.String()
}
