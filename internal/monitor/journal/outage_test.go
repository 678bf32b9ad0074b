package journal

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/proto"
)

func TestSummaryShowsOutage(t *testing.T) {
	election := func(server proto.ServerID, at int64, took proto.Millis, facts ...string) Entry {
		in := Event{Time: time.UnixMilli(at), Kind: Election, Millis: took}
		in.Facts = map[string]string{}
		for i := 0; i < len(facts); i += 2 {
			in.Facts[facts[i]] = facts[i+1]
		}
		return Entry{server, in}
	}
	const cause = "servers 2 and 3 are down"
	left, alone := election(1, 0, 0, "peer", "3"), election(1, 1600, 0, NoQuorumFact, cause)
	leads := election(3, 20_000, 248, "leader", "3", "epoch", "2")
	follows := election(1, 20_000, 20_000, "leader", "3", "epoch", "2")
	waits := election(1, 20_000, 20_000, NoQuorumFact, cause, ongoingFact, "true")
	started := follows
	started.Routine = true
	const past = ": servers 2 and 3 were down"
	for _, tt := range []struct {
		entries []Entry
		want    string
	}{
		{[]Entry{left, alone, waits}, "No quorum on server 1 for 20.0 s, ongoing: " + cause},
		{[]Entry{waits}, "No quorum on server 1 for 20.0 s, ongoing: " + cause},
		{[]Entry{left, alone}, "No quorum on server 1" + past},
		{[]Entry{left, alone, follows}, "No quorum on server 1 for 20.0 s" + past},
		{
			[]Entry{left, alone, leads, follows},
			"No quorum on server 1 for 20.0 s" + past + "; server 3 took over",
		},
		{[]Entry{follows, leads}, "No service on server 1 for 20.0 s; server 3 took over"},
		{[]Entry{started, leads}, "server 3 took over after 248 ms"},
		{
			[]Entry{left, alone, election(2, 600, 600, "leader", "2", "epoch", "2"), follows},
			"No quorum on server 1 for 20.0 s" + past + "; server 2 took over after 600 ms",
		},
	} {
		all := Incidents(tt.entries)
		require.Len(t, all, 1, tt.want)
		assert.Equal(t, tt.want, all[0].Summary)
	}
}

func TestAnswerHasOngoingOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := NewJournal(zap.NewNop())
		defer j.Close()
		ask := func(q Query) []Event { return j.Answer(1, q, nil, nil).Events }
		j.BeginOutage()
		assert.Empty(t, ask(Query{}), "an ordinary election")
		<-time.After(time.Hour)
		j.BeginOutage()
		j.SetNoQuorum("server 2 is down")
		recently := time.Now().Add(-time.Minute)
		got := ask(Query{Since: recently})
		require.Len(t, got, 1)
		assert.Equal(t, "No quorum for 1h0m0s, ongoing: server 2 is down", got[0].Text)
		assert.Empty(t, ask(Query{Until: recently.Add(-time.Hour)}))
		assert.Empty(t, ask(Query{Kinds: []Kind{Start}}))
		j.EndOutage()
		assert.Empty(t, ask(Query{}))

		j.BeginOutage()
		j.SetNoQuorum("server 2 is down")
		<-time.After(time.Minute)
		j.RecordOutage()
		got = ask(Query{})
		require.Len(t, got, 1)
		assert.Equal(t, "No quorum for 60.0 s: server 2 was down", got[0].Text)
	})
}
