package timeline

import (
	"io"
	"slices"
	"strconv"

	"zebu/internal/incident"
	"zebu/internal/sys/terminal"
	"zebu/internal/sys/ui"
	"zebu/proto"
)

// Search removes the entries that do not mention a text, and notes what it could not search.
func (t *Timeline) Search(text string) {
	t.Notes = append(t.Notes, incident.SearchGaps(t.answers, text)...)
	isOther := func(e incident.Entry) bool { return !e.Mentions(text) }
	t.Entries = slices.DeleteFunc(t.Entries, isOther)
}

// Summary is the result of 'zebu events --summary'.
type Summary struct {
	timeline *Timeline
	episodes []incident.Episode
}

// Summarize returns the latest episodes that mention a text. The limit 0 keeps all. With kinds, an
// episode also needs an entry of one of them.
func (t *Timeline) Summarize(text string, limit int, kinds ...incident.Kind) *Summary {
	t.Notes = append(t.Notes, incident.SearchGaps(t.answers, text, kinds...)...)
	hasKind := func(e incident.Entry) bool { return kinds == nil || slices.Contains(kinds, e.Kind) }
	isOther := func(ep incident.Episode) bool {
		return !ep.Mentions(text) || !slices.ContainsFunc(ep.Entries, hasKind)
	}
	all := slices.DeleteFunc(incident.Episodes(t.Entries), isOther)
	latest := incident.Last(all, limit)
	if n := len(all) - len(latest); n > 0 {
		t.Notes = append(t.Notes,
			"not shown: "+incident.Count(n, "earlier incident")+"; --limit 0 shows all")
	}
	return &Summary{t, latest}
}

// WriteJSON prints the episodes with all their entries.
func (s *Summary) WriteJSON(w io.Writer) error {
	return ui.IndentedJSON(terminal.Writer(w)).Encode(ui.Object{
		"incidents": s.episodes,
		"asked":     s.timeline.Asked,
		"notAsked":  s.timeline.Missing,
		"notes":     s.timeline.Notes,
	})
}

// WriteText prints a line for each episode, and then what the timeline lacks.
func (s *Summary) WriteText(w io.Writer) error {
	table := ui.NewTable("TIME", "LASTED", "EVENTS", "INCIDENT")
	for _, ep := range s.episodes {
		lasted := incident.Span(proto.Millis(ep.Until.Sub(ep.From).Milliseconds()))
		from := ep.From.UTC().Format(TimeLayout)
		table.Add(from, lasted, strconv.Itoa(len(ep.Entries)), ep.Summary)
	}
	return s.timeline.writeTable(w, table)
}
