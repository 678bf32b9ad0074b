package console

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/server/httpaccess"
)

const (
	// recentEvents is the time that the graphs cover.
	recentEvents = 5 * time.Minute
	// eventsAsked is the number of events of one kind that each server is asked for, except in a
	// search.
	eventsAsked = 1000
	// eventsOfKind limits each kind in an incident, so that a flood of one hides no others.
	eventsOfKind = 50
	// maxEventsSize limits the answer of another member, in bytes.
	maxEventsSize = 16 << 20
)

type eventsQuery struct {
	Kind         journal.Kind // empty for all
	Recent       bool
	Since, Until time.Time // zero means no limit
	Search       string
}

type event struct {
	Time    int64        `json:"time"`
	Millis  proto.Millis `json:"millis"` // how long it has lasted, up to Time
	Server  string       `json:"server,omitempty"`
	Kind    journal.Kind `json:"kind"`
	Text    string       `json:"text"`
	Problem bool         `json:"problem"`
}

// incidentRow is one entry of the page, with its events folded below it.
type incidentRow struct {
	Time    int64   `json:"time"`
	Summary string  `json:"summary"`
	Problem bool    `json:"problem"`
	Count   int     `json:"count"`
	Events  []event `json:"events"` // oldest first; there may be fewer than Count
}

type eventsAnswer struct {
	Now       int64          `json:"now"`
	Incidents []incidentRow  `json:"episodes"` // newest first
	More      bool           `json:"more"`
	Kinds     []journal.Kind `json:"kinds"`
	Notes     []note         `json:"notes"`
}

// events returns the latest events of all members.
func (c *console) events(r *request, in *eventsQuery) (any, error) {
	// A limit for all kinds together would leave only the kind that floods.
	q, limit := journal.Query{Since: in.Since, Until: in.Until}, eventsOfKind
	if in.Recent {
		q.Since = time.Now().Add(-recentEvents)
	}
	if in.Kind != "" {
		if !slices.Contains(journal.Kinds(), in.Kind) {
			return nil, fail(http.StatusBadRequest, "Unknown event kind.")
		}
		q.Kinds, limit = []journal.Kind{in.Kind}, pageSize
		if in.Search == "" {
			q.Limit = eventsAsked
		}
	}
	others, notes := askOthers[journal.Answer](c, r, journal.Path+"?"+q.Encode(), maxEventsSize)
	own := c.Server.Journal().Answer(c.Server.ID(), q, r.view.Znodes, r.view.Keys)
	own.HideSessions(r.view.Sessions)
	answers := []journal.Answer{own}
	notes = addNotes(notes, "", own.Withheld)
	for _, o := range others {
		theirs := o.answer.Withheld
		o.answer.Withheld = nil
		o.answer.Restrict(r.view.Znodes, r.view.Keys)
		o.answer.HideSessions(r.view.Sessions)
		notes = addNotes(addNotes(notes, "", o.answer.Withheld), o.server, theirs)
		answers = append(answers, *o.answer)
	}
	for i := range notes {
		if r.lacksCredentials() {
			refusal := httpaccess.WithoutFlags(r.view.Znodes.Error())
			notes[i].Text = strings.Replace(notes[i].Text, refusal, "sign in first", 1)
		}
	}
	notes = addNotes(notes, "", journal.SearchGaps(answers, in.Search))
	out := eventsAnswer{Now: own.Now.UnixMilli(), Kinds: journal.Kinds(), Notes: notes}
	out.Incidents, out.More = latestIncidents(journal.Merge(answers), in.Search, limit)
	return out, nil
}

// latestIncidents returns a page of the incidents that mention a text, newest first.
func latestIncidents(
	timeline []journal.Entry, text string, limit int,
) (all []incidentRow, more bool) {
	all = []incidentRow{}
	for _, inc := range slices.Backward(journal.Incidents(timeline)) {
		if !inc.Mentions(text) {
			continue
		}
		if len(all) == pageSize {
			return all, true
		}
		all = append(all, incidentRow{
			Time:    inc.From.UnixMilli(),
			Summary: inc.Summary,
			Problem: inc.Problem,
			Count:   len(inc.Entries),
			Events:  latestEvents(inc.Entries, text, limit),
		})
	}
	return all, false
}

// latestEvents returns the latest events of each kind, oldest first. Those that mention the text
// have a limit of their own, so that the others do not hide them.
func latestEvents(timeline []journal.Entry, text string, limit int) (events []event) {
	type class struct {
		kind    journal.Kind
		isFound bool
	}
	counts := map[class]int{}
	for _, e := range slices.Backward(timeline) {
		c := class{e.Kind, e.Mentions(text)}
		counts[c]++
		if counts[c] > limit {
			continue
		}
		events = append(events, event{
			Time:    e.Time.UnixMilli(),
			Millis:  e.Millis,
			Server:  serverName(e.Server),
			Kind:    e.Kind,
			Text:    e.Description(),
			Problem: e.IsProblem(),
		})
	}
	slices.Reverse(events)
	return events
}

// serverName returns the id of a member, or "" for a standalone server.
func serverName(id proto.ServerID) string {
	if id == 0 {
		return ""
	}
	return journal.ServerName(id)
}
