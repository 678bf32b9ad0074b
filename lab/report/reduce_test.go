package report

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/lab"
)

// busyRun returns a run with a message every 100 µs and a crash in the middle.
func busyRun() lab.Run {
	m := &runBuilder{run: lab.Run{Protocol: lab.Raft, Servers: 3, Duration: lab.Second}}
	for at := lab.Micros(0); at < m.run.Duration-lab.Millisecond; at += 100 {
		m.send(at, 1, 2, "MsgApp", 1, int64(at), 500)
		m.add(lab.Event{At: at + 50, Kind: lab.Commit, Server: 2, Epoch: 1, Index: int64(at)})
	}
	m.add(lab.Event{At: 500 * lab.Millisecond, Kind: lab.Crash, Server: 3, Index: -1})
	slices.SortStableFunc(m.run.Events, func(a, b lab.Event) int { return int(a.At - b.At) })
	return m.run
}

// TestReduce checks that routine events far from the crash are removed.
func TestReduce(t *testing.T) {
	r := busyRun()
	reduced, gaps := reduce(r, nil, 3000)
	n := len(reduced.Events)
	assert.LessOrEqual(t, n, 3200)
	assert.GreaterOrEqual(t, n, 1500)
	var crashed bool
	ends := map[int64]int{}
	last := lab.Event{}
	for _, e := range reduced.Events {
		if e.At < last.At {
			t.Fatalf("%+v comes after %+v", e, last)
		}
		last = e
		crashed = crashed || e.Kind == lab.Crash
		if e.Msg != 0 {
			ends[e.Msg]++
		}
	}
	assert.True(t, crashed, "the crash is left out")
	for msg, n := range ends {
		if n != 2 {
			t.Fatalf("message %d has %d ends, want 2", msg, n)
		}
	}
	require.Len(t, gaps, 2)
	assert.LessOrEqual(t, gaps[0].To, 500*lab.Millisecond)
	assert.GreaterOrEqual(t, gaps[1].From, 500*lab.Millisecond)
	assert.Equal(t, r.Duration, gaps[1].To)
	// The last commit before the second part is kept.
	i := slices.IndexFunc(reduced.Events, func(e lab.Event) bool { return e.At >= gaps[0].To })
	before := reduced.Events[i-1]
	assert.Equal(t, lab.Commit, before.Kind)
	assert.GreaterOrEqual(t, before.At, gaps[0].To-300)
	same, none := reduce(r, nil, len(r.Events))
	assert.Len(t, same.Events, len(r.Events), "a run that is short enough is reduced")
	assert.Nil(t, none, "a run that is short enough is reduced")
}

// TestReduceSkipped checks that messages with only one recorded end are removed.
func TestReduceSkipped(t *testing.T) {
	r := busyRun()
	r.SkipFrom, r.SkipUntil = 300*lab.Millisecond, 400*lab.Millisecond
	r.Events = slices.DeleteFunc(r.Events, func(e lab.Event) bool { return e.At >= r.SkipFrom && e.At < r.SkipUntil })
	reduced, gaps := reduce(r, nil, 1<<20)
	assert.Equal(t, []Window{{r.SkipFrom, r.SkipUntil}}, gaps)
	ends := map[int64]int{}
	for _, e := range reduced.Events {
		if e.Msg != 0 {
			ends[e.Msg]++
		}
	}
	for msg, n := range ends {
		if n != 2 {
			t.Errorf("message %d has %d ends, want 2", msg, n)
		}
	}
}

func TestSteps(t *testing.T) {
	got := Steps([]lab.Mark{
		{At: 1, Text: "at 500ms~100ms call leader old: server 5"},
		{At: 2, Text: "at 510ms cut old > others: server 5 from servers 1, 2 and 3"},
		{At: 3, Text: "at 1s disk leader x20: server 1"},
		{At: 4, Text: "at 500ms on propose power old: server 2"},
		{At: 5, Text: "heal"},
		{At: 6, Text: "cut server 1 > server 2"},
	})
	want := []lab.Mark{{At: 2, Text: "cut S5 from S1 S2 S3"}, {At: 3, Text: "disk S1 x20"}, {At: 4, Text: "power S2"}, {At: 5, Text: "heal"}, {At: 6, Text: "cut S1 > S2"}}
	if !slices.Equal(got, want) {
		t.Errorf("steps %v, expected %v", got, want)
	}
}
