package clients

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
)

func TestExpiryOfSessionThatHasMovedAway(t *testing.T) {
	s := &Set{isMember: true}
	s.env = env.New(conf.Default(), nil)
	for ago, hasMoved := range map[proto.Millis]bool{5000: false, 60_000: true} {
		left := s.env.Now() - ago
		client := &sessionClient{timeout: 4000, lastSeen: left, endedAt: left}
		text := s.describeExpiry(&replica.Ending{Session: 1}, client).Text
		assert.Equal(t, hasMoved, strings.Contains(text, "another server"), text)
	}
}

func TestExpiryNamesItsCause(t *testing.T) {
	s := &Set{}
	s.env = env.New(conf.Default(), nil)
	longAgo := s.env.Now() - 60_000
	silent := &conn{}
	silent.activity.lastSeen.Store(int64(longAgo))
	for want, client := range map[string]*sessionClient{
		"did not learn of that in time": {timeout: 40_000, lastSeen: s.env.Now()},
		"open but idle":                 {timeout: 40_000, lastSeen: s.env.Now(), conn: silent},
		"did not reconnect":             {timeout: 40_000, lastSeen: longAgo, endedAt: longAgo},
	} {
		in := s.describeExpiry(&replica.Ending{Session: 1}, client)
		if !strings.Contains(in.Text, want) || strings.Contains(in.Text, "another server") {
			t.Errorf("got %q, want %q as the only cause", in.Text, want)
		}
		if got := in.Facts["timeout"]; got != "40000" {
			t.Errorf("the timeout is %s, want 40000", got)
		}
	}
}

// A session is named at its first write, with each new identity, and when its record may be gone.
func TestWritersAreNamed(t *testing.T) {
	c := &conn{set: &Set{}}
	c.env = env.New(conf.Default(), nil)
	c.set.sessions.connected(c)
	alice := []proto.ID{{Scheme: "sasl", ID: "alice"}}
	for i, step := range []struct {
		op     proto.OpCode
		ids    []proto.ID
		now    proto.Millis
		others int64 // sessions that are named before this request
		want   int
	}{
		{op: proto.OpCloseSession, want: 0},
		{op: proto.OpCreate, want: 1},
		{op: proto.OpCreate, want: 1},
		{op: proto.OpCreate, ids: alice, want: 2},
		{op: proto.OpCreate, ids: alice, now: 2 * renameAfter, want: 2},
		{op: proto.OpCreate, ids: alice, now: 1, others: 2 * renameAfterOthers, want: 2},
		{op: proto.OpCreate, ids: alice, now: 2 * renameAfter, want: 3},
		{op: proto.OpCreate, ids: alice, now: 4 * renameAfter, want: 3},
	} {
		c.set.sessions.named += step.others
		c.nameWriter(&replica.Request{Op: step.op, IDs: step.ids}, step.now)
		named := c.env.Journal.Latest(journal.Query{Kinds: []journal.Kind{journal.Session}})
		if len(named) != step.want {
			t.Fatalf("step %d: the session has been named %d times, want %d",
				i, len(named), step.want)
		}
	}
}
