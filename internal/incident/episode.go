package incident

import (
	"slices"
	"time"
)

// Episode is the entries of all servers that belong together, because they are close in time. One
// pause of a leader leaves dozens of them.
type Episode struct {
	From    time.Time `json:"from"`
	Until   time.Time `json:"until"`
	Summary string    `json:"summary"`
	Problem bool      `json:"problem"`
	Entries []Entry   `json:"events"`
}

// The longest times without an entry within an episode.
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

// Episodes divides a timeline into episodes, oldest first.
//
// The changes of servers form episodes first. Symptoms, such as slow requests, join the episode
// during which they happen, but do not extend it. Otherwise a steady trickle of them would join all
// episodes into one. The remaining symptoms form episodes of their own.
func Episodes(timeline []Entry) []Episode {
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
		i := slices.IndexFunc(all, func(ep Episode) bool {
			return !e.Time.Before(ep.From) && e.began().Sub(ep.Until) <= time.Second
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
	slices.SortStableFunc(all, func(a, b Episode) int { return a.From.Compare(b.From) })
	return all
}

// joinNeighbours puts entries into one episode if at most gap lies between them.
func joinNeighbours(entries []Entry, gap time.Duration) []Episode {
	slices.SortStableFunc(entries, compareBeginnings)
	all := []Episode{}
	for _, e := range entries {
		if len(all) == 0 || e.began().Sub(all[len(all)-1].Until) > gap {
			all = append(all, Episode{From: e.began()})
		}
		last := &all[len(all)-1]
		last.Entries = append(last.Entries, e)
		if e.Time.After(last.Until) {
			last.Until = e.Time
		}
	}
	return all
}

func (ep *Episode) finish() {
	slices.SortStableFunc(ep.Entries, func(a, b Entry) int { return a.Time.Compare(b.Time) })
	ep.Until = ep.Entries[len(ep.Entries)-1].Time
	ep.Problem = slices.ContainsFunc(ep.Entries, func(e Entry) bool { return e.IsProblem() })
	ep.Summary = summarize(ep.Entries)
}
