package journal

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/proto"
)

func TestOnePauseIsOneIncident(t *testing.T) {
	var timeline []Entry
	add := func(at int64, server proto.ServerID, in Event) {
		in.Time = time.UnixMilli(at)
		timeline = append(timeline, Entry{server, in})
	}
	leads := map[string]string{"leader": "2", "epoch": "5"}
	add(500, 2, Event{Kind: Election, Millis: 500, Facts: map[string]string{"peer": "3"}})
	add(600, 2, Event{Kind: Election, Millis: 100, Facts: leads})
	add(610, 1, Event{Kind: SlowRequest, Millis: 600})
	add(5610, 1, Event{Kind: SlowRequest, Millis: 5000, Omitted: 60})
	add(9500, 3, Event{Kind: Stall, Millis: 9500, Text: PauseText})
	add(9600, 3, Event{Kind: Election, Millis: 50, Facts: leads})
	for at := int64(12_000); at < 60_000; at += 4000 { // these must not join the elections
		add(at, 2, Event{Kind: SlowRequest, Millis: 700})
	}
	add(57_000, 1, Event{Kind: SlowDisk, Millis: 700, Routine: true})
	add(57_000, 3, Event{Kind: SlowDisk, Millis: 600, Routine: true})
	add(60_000, 1, Event{Kind: Election, Facts: map[string]string{"peer": "2"}})

	var got []string
	count := 0
	for _, inc := range Incidents(timeline) {
		got, count = append(got, inc.Summary), count+len(inc.Entries)
	}
	want := []string{
		"server 3 paused for 9.5 s; server 2 took over after 600 ms; 61 requests were slow",
		"servers 1 and 3 had a slow disk, with a write of 700 ms; 12 requests were slow",
		"server 1 lost contact with server 2; server 1 had no leader",
	}
	if !slices.Equal(got, want) || count != len(timeline) {
		t.Errorf("got %q with %d entries, want %q with %d", got, count, want, len(timeline))
	}
}

func TestAddToFileKeepsEarlierEvents(t *testing.T) {
	dir := t.TempDir()
	for _, kind := range []Kind{Stop, Recovery} {
		require.NoError(t, AddToFile(dir, Event{Kind: kind}))
	}
	if got, err := ReadFile(dir, Query{}); len(got) != 2 || got[1].Kind != Recovery {
		t.Errorf("got %+v and the error %v, want a stop and a recovery", got, err)
	}
}
