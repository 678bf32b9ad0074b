package timeline

import (
	"fmt"
	"io"
	"strings"

	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
)

// TimeLayout is the format of times, in UTC.
const TimeLayout = "2006-01-02T15:04:05.000Z"

// WriteJSON prints the timeline for scripts.
func (t *Timeline) WriteJSON(
	w io.Writer,
) error {
	return ui.IndentedJSON(terminal.Writer(w)).Encode(t)
}

// WriteText prints a table, and then what it lacks.
func (t *Timeline) WriteText(w io.Writer) error {
	table := ui.NewTable("TIME", "SERVER", "KIND", "EVENT")
	for _, e := range t.Entries {
		server := fmt.Sprint(e.Server)
		if e.Server == 0 {
			server = "-"
		}
		at := e.Time.UTC().Format(TimeLayout)
		table.Add(at, server, terminal.Line(string(e.Kind)), e.Description())
	}
	return t.writeTable(w, table)
}

func (t *Timeline) writeTable(w io.Writer, table *ui.Table) error {
	var b strings.Builder
	if table.Len() > 0 {
		b.WriteString(table.String())
	} else if len(t.Asked) > 0 {
		b.WriteString("# no events\n")
	}
	for _, gap := range t.Gaps() {
		b.WriteString("# " + terminal.Line(gap) + "\n")
	}
	_, err := io.WriteString(terminal.Writer(w), b.String())
	return err
}

// Gaps says what the timeline lacks.
func (t *Timeline) Gaps() (lines []string) {
	for _, m := range t.Missing {
		lines = append(lines, "could not query "+m.Name+": "+m.Reason)
	}
	return append(lines, t.Notes...)
}
