// Package timeline merges the events of all members of an ensemble, for 'zebu events', 'zebu
// doctor' and 'zebu history'.
//
// Server events at most five seconds apart form one incident, which includes concurrent client and
// disk events. The remaining events are grouped if they are at most 30 seconds apart.
package timeline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"zebu/internal/monitor/journal"
	"zebu/proto"
)

// Timeline is the result of 'zebu events'. Scripts read it as JSON.
type Timeline struct {
	Entries []journal.Entry `json:"events"`
	Asked   []string        `json:"asked"` // the sources that have answered
	Missing []Missing       `json:"notAsked"`
	// Notes say what else is missing, and which times are doubtful.
	Notes []string `json:"notes"`

	answers []journal.Answer
}

// Missing is a source that has not answered.
type Missing struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

const (
	// maxSkew is the largest difference between clocks that needs no note.
	maxSkew = 500 * time.Millisecond
	// maxLookups is the number of sessions that fit into one request.
	maxLookups = 500
)

// Collect asks all sources at the same time, and merges their answers.
func Collect(ctx context.Context, sources []Source, q journal.Query) *Timeline {
	t, answered := ask(ctx, sources, q)
	t.nameClients(ctx, answered)
	return t
}

// ask also returns the sources that have answered.
func ask(ctx context.Context, sources []Source, q journal.Query) (*Timeline, []Source) {
	type result struct {
		journal.Answer
		err  error
		skew time.Duration
	}
	results := make([]result, len(sources))
	var group sync.WaitGroup
	for i, s := range sources {
		group.Go(func() {
			r, before := &results[i], time.Now()
			r.Answer, r.err = s.Ask(ctx, q)
			if !r.Now.IsZero() {
				r.skew = max(time.Until(r.Now), 0) + min(r.Now.Sub(before), 0)
			}
		})
	}
	group.Wait()

	t := &Timeline{Asked: []string{}, Missing: []Missing{}, Notes: []string{}}
	var answers []journal.Answer
	var answered []Source
	for i, r := range results {
		name := sources[i].Name
		isSame := func(a journal.Answer) bool { return a.Server == r.Server && a.Server != 0 }
		switch {
		case r.err != nil:
			t.Missing = append(t.Missing, Missing{name, r.err.Error()})
		case !slices.ContainsFunc(answers, isSame):
			answers, answered = append(answers, r.Answer), append(answered, sources[i])
			t.Asked = append(t.Asked, name)
			t.addNotes(name, r.Withheld, r.skew)
		}
	}
	t.Entries, t.answers = journal.Merge(answers), answers
	return t, answered
}

func (t *Timeline) addNotes(name string, withheld []string, skew time.Duration) {
	for _, text := range withheld {
		t.Notes = append(t.Notes, name+" withholds "+text)
	}
	if skew.Abs() > maxSkew {
		direction := "ahead of"
		if skew < 0 {
			direction = "behind"
		}
		by := journal.Span(proto.Millis(skew.Abs().Milliseconds()))
		t.Notes = append(t.Notes, fmt.Sprintf("the clock of %s is %s %s this host's, and so are "+
			"its timestamps", name, by, direction))
	}
}

// nameClients adds the clients to expiries that lack them. A leader does not know who has asked
// another member for a lease, and a member that has restarted has its clients only in its file.
func (t *Timeline) nameClients(ctx context.Context, sources []Source) {
	q := journal.Query{Kinds: []journal.Kind{journal.Session, journal.Lease}}
	var unnamed []*journal.Entry
	for i := range t.Entries {
		e := &t.Entries[i]
		isExpiry := e.Kind == journal.SessionExpired || e.Kind == journal.LeaseExpired
		if isExpiry && e.Session != "" && e.Client == "" {
			unnamed, q.Sessions = append(unnamed, e), append(q.Sessions, e.Session)
		}
	}
	if len(unnamed) == 0 {
		return
	}
	q.Sessions = journal.Last(q.Sessions, maxLookups)
	known, _ := ask(ctx, sources, q)
	for _, e := range journal.Last(unnamed, maxLookups) {
		for _, k := range slices.Backward(known.Entries) {
			// Clients may choose the id of a lease, and use it again.
			if k.Session == e.Session && k.Etcd == e.Etcd && k.Time.Before(e.Time) {
				e.Client, e.Users = k.Client, k.Users
				e.Text += "; its client was " + journal.Who(k.Client, k.Users)
				break
			}
		}
	}
}

// KeepLatest removes all but the latest entries of each kind, so that a flood of one kind hides no
// others. The limit 0 keeps all.
func (t *Timeline) KeepLatest(limit int) {
	left := map[journal.Kind]int{}
	for _, e := range t.Entries {
		left[e.Kind]++
	}
	for _, kind := range journal.Kinds() {
		if n := left[kind] - limit; limit > 0 && n > 0 {
			t.Notes = append(t.Notes, fmt.Sprintf("not shown: %s of kind %s; --limit 0 shows all",
				journal.Count(n, "earlier event"), kind))
		}
	}
	t.Entries = slices.DeleteFunc(t.Entries, func(e journal.Entry) bool {
		left[e.Kind]--
		return limit > 0 && left[e.Kind] >= limit
	})
}

// Err returns an error if no source has answered.
func (t *Timeline) Err() error {
	if len(t.Asked) == 0 {
		return errors.New("no server returned events; use --dir to read them from a data directory")
	}
	return nil
}
