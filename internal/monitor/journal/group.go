package journal

import (
	"slices"
	"time"
)

// Incident is the entries of all servers that belong together, because they are close in time. One
// pause of a leader leaves dozens of them.
type Incident struct {
	From    time.Time `json:"from"`
	Until   time.Time `json:"until"`
	Summary string    `json:"summary"`
	Problem bool      `json:"problem"`
	Entries []Entry   `json:"events"`
}

// The longest times without an entry within an incident.
const (
	// changeGap is for changes of servers, whose effects follow at once.
	changeGap = 5 * time.Second
	// symptomGap is for the rest, which rates thin out.
	symptomGap = 30 * time.Second
)

// began returns when the event has begun.
func (in *Event) began() time.Time {
	return in.Time.Add(-time.Duration(in.Millis) * time.Millisecond)
}

func compareBeginnings(a, b Entry) int { return a.began().Compare(b.began()) }

// Incidents divides a timeline into incidents, oldest first.
//
// The changes of servers form incidents first. Symptoms, such as slow requests, join the incident
// during which they happen, but do not extend it. Otherwise a steady trickle of them would join all
// incidents into one. The remaining symptoms form incidents of their own.
func Incidents(timeline []Entry) []Incident {
	var changes, symptoms, routine, alone []Entry
	for _, e := range timeline {
		if e.Kind.isAboutServers() && e.Kind != SlowDisk {
			changes = append(changes, e)
		} else {
			symptoms = append(symptoms, e)
		}
	}
	all := joinNeighbours(changes, changeGap)
	for _, e := range symptoms {
		i := slices.IndexFunc(all, func(inc Incident) bool {
			return !e.Time.Before(inc.From) && e.began().Sub(inc.Until) <= time.Second
		})
		switch {
		case i >= 0:
			all[i].Entries = append(all[i].Entries, e)
		case e.IsProblem() || e.Kind == SlowDisk:
			alone = append(alone, e)
		default:
			routine = append(routine, e)
		}
	}
	all = append(all, joinNeighbours(alone, symptomGap)...)
	all = append(all, joinNeighbours(routine, symptomGap)...)
	for i := range all {
		all[i].finish()
	}
	slices.SortStableFunc(all, func(a, b Incident) int { return a.From.Compare(b.From) })
	return all
}

// joinNeighbours puts entries into one incident if at most gap lies between them.
func joinNeighbours(entries []Entry, gap time.Duration) []Incident {
	slices.SortStableFunc(entries, compareBeginnings)
	all := []Incident{}
	for _, e := range entries {
		if len(all) == 0 || e.began().Sub(all[len(all)-1].Until) > gap {
			all = append(all, Incident{From: e.began()})
		}
		last := &all[len(all)-1]
		last.Entries = append(last.Entries, e)
		if e.Time.After(last.Until) {
			last.Until = e.Time
		}
	}
	return all
}

func (inc *Incident) finish() {
	slices.SortStableFunc(inc.Entries, func(a, b Entry) int { return a.Time.Compare(b.Time) })
	inc.Until = inc.Entries[len(inc.Entries)-1].Time
	inc.Problem = slices.ContainsFunc(inc.Entries, func(e Entry) bool { return e.IsProblem() })
	inc.Summary = summarize(inc.Entries)
}
