package console

import (
	"net/http"
	"slices"
	"time"

	"zebu/internal/incident"
	"zebu/proto"
)

const (
	// recentEvents is the time that the graphs cover.
	recentEvents = 5 * time.Minute
	// eventsAsked is the number of events of one kind that each server is asked for.
	eventsAsked = 1000
	// eventsOfKind limits each kind in a list of all, so that a flood of one hides no others.
	eventsOfKind = 50
	// maxEventsSize limits the answer of another member, in bytes.
	maxEventsSize = 16 << 20
)

type eventsQuery struct {
	Kind   incident.Kind // empty for all
	Recent bool
}

type event struct {
	Time    int64         `json:"time"`
	Millis  proto.Millis  `json:"millis"` // how long it has lasted, up to Time
	Server  string        `json:"server,omitempty"`
	Kind    incident.Kind `json:"kind"`
	Text    string        `json:"text"`
	Problem bool          `json:"problem"`
}

type eventsAnswer struct {
	Now    int64           `json:"now"`
	Events []event         `json:"events"` // newest first
	More   bool            `json:"more"`
	Kinds  []incident.Kind `json:"kinds"`
	Notes  []note          `json:"notes"`
}

// events returns the latest events of all members.
func (c *console) events(r *request, in *eventsQuery) (any, error) {
	// A limit for all kinds together would leave only the kind that floods.
	q, limit := incident.Query{}, eventsOfKind
	if in.Recent {
		q.Since = time.Now().Add(-recentEvents)
	}
	if in.Kind != "" {
		if !slices.Contains(incident.Kinds(), in.Kind) {
			return nil, fail(http.StatusBadRequest, "The kind is not known.")
		}
		q.Kinds, q.Limit, limit = []incident.Kind{in.Kind}, eventsAsked, pageSize
	}
	others, notes := askOthers[incident.Answer](c, r, incident.Path+"?"+q.Encode(), maxEventsSize)
	own := c.Server.Incidents().Answer(c.Server.ID(), q, r.view.Znodes, r.view.Keys)
	own.HideSessions(r.view.Sessions)
	answers := []incident.Answer{own}
	notes = addNotes(notes, "", own.Withheld)
	for _, o := range others {
		theirs := o.answer.Withheld
		o.answer.Withheld = nil
		o.answer.Restrict(r.view.Znodes, r.view.Keys)
		o.answer.HideSessions(r.view.Sessions)
		notes = addNotes(addNotes(notes, "", o.answer.Withheld), o.server, theirs)
		answers = append(answers, *o.answer)
	}
	out := eventsAnswer{Now: own.Now.UnixMilli(), Kinds: incident.Kinds(), Notes: notes}
	out.Events, out.More = latestEvents(incident.Merge(answers), limit)
	return out, nil
}

// latestEvents returns at most limit events of each kind, newest first.
func latestEvents(timeline []incident.Entry, limit int) (events []event, more bool) {
	events = []event{}
	counts := map[incident.Kind]int{}
	for _, e := range slices.Backward(timeline) {
		counts[e.Kind]++
		if counts[e.Kind] > limit {
			more = true
			continue
		}
		events = append(events, event{
			Time:    e.Time.UnixMilli(),
			Millis:  e.Millis,
			Server:  serverName(e.Server),
			Kind:    e.Kind,
			Text:    e.Text,
			Problem: e.IsProblem(),
		})
	}
	return events, more
}

// serverName returns the id of a member, or "" for a standalone server.
func serverName(id proto.ServerID) string {
	if id == 0 {
		return ""
	}
	return incident.ServerName(id)
}
