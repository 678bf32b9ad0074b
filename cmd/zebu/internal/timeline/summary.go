package timeline

import (
	"io"
	"slices"
	"strconv"

	"zebu/internal/monitor/journal"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/proto"
)

// Search removes the entries that do not mention a text, and notes what it could not search.
func (t *Timeline) Search(text string) {
	t.Notes = append(t.Notes, journal.SearchGaps(t.answers, text)...)
	isOther := func(e journal.Entry) bool { return !e.Mentions(text) }
	t.Entries = slices.DeleteFunc(t.Entries, isOther)
}

// Summary is the result of 'zebu events --summary'.
type Summary struct {
	timeline  *Timeline
	incidents []journal.Incident
}

// Summarize returns the latest incidents that mention a text. The limit 0 keeps all. With kinds, an
// incident also needs an entry of one of them.
func (t *Timeline) Summarize(text string, limit int, kinds ...journal.Kind) *Summary {
	t.Notes = append(t.Notes, journal.SearchGaps(t.answers, text, kinds...)...)
	hasKind := func(e journal.Entry) bool { return kinds == nil || slices.Contains(kinds, e.Kind) }
	isOther := func(inc journal.Incident) bool {
		return !inc.Mentions(text) || !slices.ContainsFunc(inc.Entries, hasKind)
	}
	all := slices.DeleteFunc(journal.Incidents(t.Entries), isOther)
	latest := journal.Last(all, limit)
	if n := len(all) - len(latest); n > 0 {
		t.Notes = append(t.Notes,
			"not shown: "+journal.Count(n, "earlier incident")+"; --limit 0 shows all")
	}
	return &Summary{t, latest}
}

// WriteJSON prints the incidents with all their entries.
func (s *Summary) WriteJSON(w io.Writer) error {
	return ui.IndentedJSON(terminal.Writer(w)).Encode(ui.Object{
		"incidents": s.incidents,
		"asked":     s.timeline.Asked,
		"notAsked":  s.timeline.Missing,
		"notes":     s.timeline.Notes,
	})
}

// WriteText prints a line for each incident, and then what the timeline lacks.
func (s *Summary) WriteText(w io.Writer) error {
	table := ui.NewTable("TIME", "LASTED", "EVENTS", "INCIDENT")
	for _, inc := range s.incidents {
		lasted := journal.Span(proto.Millis(inc.Until.Sub(inc.From).Milliseconds()))
		from := inc.From.UTC().Format(TimeLayout)
		table.Add(from, lasted, strconv.Itoa(len(inc.Entries)), inc.Summary)
	}
	return s.timeline.writeTable(w, table)
}
