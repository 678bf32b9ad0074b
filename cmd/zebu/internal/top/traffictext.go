package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"zebu/internal/monitor/traffic"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
)

// trafficList is one of the lists of a summary, as text.
type trafficList struct {
	headings []string
	rows     [][]string
}

// trafficColumns has the cell of a row for each heading.
var trafficColumns = map[string]func(*traffic.Row) string{
	"CLIENT":    func(r *traffic.Row) string { return r.Client },
	"ADDRESS":   func(r *traffic.Row) string { return r.Client },
	"IDENTITY":  func(r *traffic.Row) string { return word(r.Identity) },
	"PATH":      func(r *traffic.Row) string { return word(r.Path) },
	"PREFIX":    func(r *traffic.Row) string { return word(r.Path) },
	"REQ/S":     func(r *traffic.Row) string { return number(r.Requests) },
	"BYTES/S":   func(r *traffic.Row) string { return humanize.IBytes(uint64(r.Bytes)) },
	"EVENTS/S":  func(r *traffic.Row) string { return number(r.Events) },
	"OPERATION": func(r *traffic.Row) string { return word(r.Op) },
	"API":       func(r *traffic.Row) string { return word(string(r.API)) },
	"SERVER":    func(r *traffic.Row) string { return word(strings.Join(r.Servers, ",")) },
	"SESSION":   func(r *traffic.Row) string { return r.Session },
	"WHEN":      when,
}

// word quotes a text that a client has chosen, if that is necessary.
func word(s string) string {
	if s == "" {
		return ""
	}
	return ui.Word(s)
}

func mapAll[T any](all []T, f func(T) string) []string {
	out := make([]string, len(all))
	for i, v := range all {
		out[i] = f(v)
	}
	return out
}

func when(r *traffic.Row) string {
	from := r.From.Local().Format(time.TimeOnly)
	if r.Until.IsZero() {
		return from + "-now"
	}
	return from + "-" + r.Until.Local().Format(time.TimeOnly)
}

// newTrafficList returns a list that begins with the columns name and other. It leaves out the
// columns that are empty.
func newTrafficList(rows []traffic.Row, name, other string, past bool) trafficList {
	headings := []string{name, "REQ/S", "BYTES/S", "EVENTS/S", other}
	if past {
		headings = append(headings, "WHEN")
	}
	headings = append(headings, "OPERATION", "SERVER")
	switch name {
	case "CLIENT":
		headings = append(headings, "IDENTITY", "SESSION")
	case "PATH", "PREFIX":
		headings = append(headings, "API")
	}
	l := trafficList{headings: slices.DeleteFunc(headings, func(h string) bool {
		return !slices.ContainsFunc(rows, func(r traffic.Row) bool {
			return trafficColumns[h](&r) != ""
		})
	})}
	for i := range rows {
		l.rows = append(l.rows, mapAll(l.headings, func(h string) string {
			return cmp.Or(terminal.Line(trafficColumns[h](&rows[i])), "-")
		}))
	}
	return l
}

// lists returns the lists that are not empty.
func (t *Traffic) lists(past bool) []trafficList {
	all := []trafficList{
		newTrafficList(t.Clients, "CLIENT", "PATH", past),
		newTrafficList(t.Addresses, "ADDRESS", "PATH", past),
		newTrafficList(t.Paths, "PATH", "CLIENT", past),
		newTrafficList(t.Prefixes, "PREFIX", "CLIENT", past),
		newTrafficList(t.Identities, "IDENTITY", "PATH", past),
	}
	return slices.DeleteFunc(all, func(l trafficList) bool { return len(l.rows) == 0 })
}

// headline says what the lists show.
func (t *Traffic) headline(q TrafficQuery) string {
	text := fmt.Sprintf("Now %s requests, %s and %s watch events per second.",
		number(t.Total.Requests), humanize.IBytes(uint64(t.Total.Bytes)), number(t.Total.Events))
	if q.Since == 0 {
		return fmt.Sprintf("%s By %s:", text, q.Order)
	}
	since := min(q.Since, traffic.History).String()
	if strings.HasSuffix(since, "m0s") {
		since = strings.TrimSuffix(since, "0s")
	}
	return fmt.Sprintf("%s\nThe busiest %v of each row in the last %s, by %s:",
		text, traffic.Period, since, q.Order)
}

// Text returns the lists as tables.
func (t *Traffic) Text(q TrafficQuery) string {
	parts := []string{t.headline(q) + "\n"}
	for _, l := range t.lists(q.Since > 0) {
		table := ui.NewTable(l.headings...)
		for _, cells := range l.rows {
			row := make([]any, len(cells))
			for i, cell := range cells {
				row[i] = cell
			}
			table.Add(row...)
		}
		parts = append(parts, table.String())
	}
	if len(parts) == 1 {
		parts = append(parts, "No traffic.\n")
	}
	if len(t.Missing) > 0 {
		lines := mapAll(t.Missing, terminal.Line)
		parts = slices.Insert(parts, 1, "Missing:\n  "+strings.Join(lines, "\n  ")+"\n")
	}
	if t.caveat != "" {
		parts[0] = t.caveat + "\n" + parts[0]
	}
	return strings.Join(parts, "\n")
}
