package doctor

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/journal"
	"zebu/proto"
)

// With a wrong MTU at the leader, all members serve most of the time, but large writes fail. The
// same fault hides the events of the other side from this command.
func TestRepeatedDropsAreAWarning(t *testing.T) {
	entry := func(server proto.ServerID, kind journal.Kind, text string, facts map[string]string) journal.Entry {
		at := time.Now().Add(-50 * time.Minute)
		return journal.Entry{Server: server, Event: journal.Event{Time: at, Kind: kind, Text: text, Facts: facts}}
	}
	link := func(text, peer string) journal.Entry {
		return entry(3, journal.Link, text, map[string]string{"peer": peer})
	}
	rejoin := func(server proto.ServerID, epoch string) journal.Entry {
		return entry(server, journal.Election, "now serving: this server follows server 3", map[string]string{"leader": "3", "epoch": epoch})
	}
	const why = "link closed: dropped server 1: server 1 has been unresponsive on its quorum link"
	drop, back := link(why, "1"), rejoin(1, "7")
	drop.Millis = 4000
	old, routine, other, suspended := drop, back, drop, drop
	other.Facts, suspended.Facts = map[string]string{"peer": "2"}, nil
	old.Time, routine.Routine = time.Now().Add(-70*time.Minute), true
	observer := rejoin(6, "7")
	observer.Text = "now serving: this server observes server 3 in epoch 7"
	thrice := func(e ...journal.Entry) []journal.Entry { return slices.Repeat(e, 3) }
	for name, c := range map[string]struct {
		entries []journal.Entry
		want    string
	}{
		"the leader's events":   {thrice(drop), "3 times within an hour, server 3 dropped server 1; the last time: " + why},
		"the follower's events": {thrice(back), "3 times within an hour, server 1 joined leader 3 in epoch 7"},
		"twice":                 {[]journal.Entry{drop, drop, back, back, old, routine}, ""},
		"other followers":       {[]journal.Entry{drop, drop, other, back, back, rejoin(2, "7")}, ""},
		"elections":             {[]journal.Entry{back, back, rejoin(1, "8")}, ""},
		"restarts":              {thrice(link("link lost: server 1 closed the connection or exited", "1")), ""},
		"restarts of masters":   {thrice(observer), ""},
		"suspensions":           {thrice(suspended), ""},
		"lost leaders":          {thrice(entry(1, journal.Election, "lost leader 3", nil)), ""},
	} {
		state := &State{}
		state.timeline.Entries = c.entries
		warnings := slices.DeleteFunc(Check(state), func(f Finding) bool { return f.Severity == Note })
		if c.want == "" {
			assert.Empty(t, warnings, name)
			continue
		}
		require.Len(t, warnings, 1, name)
		assert.Equal(t, Warning, warnings[0].Severity)
		require.Len(t, warnings[0].Details, 1, name)
		assert.Contains(t, warnings[0].Details[0], c.want)
		assert.Contains(t, warnings[0].Hint, "MTU")
	}
}
