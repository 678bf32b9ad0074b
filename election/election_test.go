package election

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

func TestNothingBeforeStart(t *testing.T) {
	e := New(Options{ID: 1, Committed: members(t, []proto.ServerID{1, 2, 3}, nil, "")})
	n := proto.Notification{Leader: 2, Round: 1, Version: 2}
	assert.NoError(t, e.Recv(5, 2, &n))
	e.PeerUp(5, 2)
	e.PeerDown(5, 3)
	e.Tick(5)
	r := e.Ready()
	assert.Empty(t, r.Messages)
	assert.Nil(t, r.Decision)
	assert.Zero(t, r.Wake)
	assert.Zero(t, e.Round())
}

// TestOneVoter runs an ensemble with a single voter.
func TestOneVoter(t *testing.T) {
	e := New(Options{ID: 1, Committed: members(t, []proto.ServerID{1}, nil, "")})
	e.Start(7, 0x100000003, 1)
	r := e.Ready()
	require.NotNil(t, r.Decision)
	assert.Equal(t, proto.Leading, r.Decision.State)
	assert.Equal(t, Vote{1, 0x100000003, 1, 1}, r.Decision.Vote)
	assert.Zero(t, r.Wake)
}

// TestNotificationsFromSelf checks that a server ignores notifications with its own id, which a
// faulty peer may send.
func TestNotificationsFromSelf(t *testing.T) {
	e := New(Options{ID: 1, Committed: members(t, []proto.ServerID{1, 2, 3}, nil, "")})
	e.Start(0, 0, 0)
	e.Ready()
	assert.NoError(t, e.Recv(1, 1, &proto.Notification{Leader: 3, Round: 1, Version: 2}))
	r := e.Ready()
	assert.Empty(t, r.Messages)
	assert.EqualValues(t, 1, e.Vote().Leader)
}

// TestIntervals checks the settings for intervals.
func TestIntervals(t *testing.T) {
	e := New(Options{ID: 1, Committed: members(t, []proto.ServerID{1, 2, 3}, nil, ""), MinNotification: 50, MaxNotification: 120})
	e.Start(0, 0, 0)
	var wakes []proto.Millis
	for range 4 {
		r := e.Ready()
		wakes = append(wakes, r.Wake)
		e.Tick(r.Wake)
	}
	for i, want := range []proto.Millis{50, 150, 270, 390} {
		if wakes[i] != want {
			t.Errorf("wakes at %v, want %v at %d", wakes, want, i)
		}
	}
}

// TestManyUnknownServers checks that many unknown servers cause neither unlimited memory use nor
// endless messages.
func TestManyUnknownServers(t *testing.T) {
	e := New(Options{ID: 1, Committed: members(t, []proto.ServerID{1, 2, 3}, nil, "")})
	e.Start(0, 0, 0)
	e.Ready()
	for id := range 10 * maxAnswers {
		n := proto.Notification{Leader: proto.NoServer, Round: 1, Version: 2}
		assert.NoError(t, e.Recv(1, proto.ServerID(100+id), &n))
		r := e.Ready()
		require.Len(t, r.Messages, 1, "unknown server %d: messages", id)
	}
	require.LessOrEqual(t, len(e.answers), maxAnswers)
	assert.LessOrEqual(t, e.resultWaiters.Len(), maxAnswers)
	for _, from := range []proto.ServerID{2, 3} {
		assert.NoError(t, e.Recv(2, from, &proto.Notification{Leader: 3, Round: 1, Version: 2}))
	}
	r := e.Ready()
	assert.NotNil(t, r.Decision)
	assert.LessOrEqual(t, len(r.Messages), 2*maxAnswers)
}

// FuzzRecv receives any notifications. They must not cause a panic, and each decision must be for a
// voter.
func FuzzRecv(f *testing.F) {
	good := proto.Notification{State: proto.Leading, Leader: 3, Zxid: 1, Round: 1, PeerEpoch: 1, Config: "server.1=a:1:2\nversion=5"}
	f.Add(byte(2), good.Append(nil), byte(3), good.Append(nil))
	f.Add(byte(9), good.Append(nil), byte(3), good.Append(nil)[:40])
	f.Fuzz(func(t *testing.T, a byte, x []byte, b byte, y []byte) {
		e := New(Options{ID: 1, Committed: members(t, []proto.ServerID{1, 2, 3}, []proto.ServerID{4}, ""), Reconfig: true})
		e.Start(0, 0, 0)
		now := proto.Millis(0)
		for range 3 {
			for _, p := range []struct {
				from byte
				body []byte
			}{{a, x}, {b, y}} {
				var n proto.Notification
				if n.Decode(p.body) == nil {
					// The error may be about an unreadable configuration, which is fine.
					_ = e.Recv(now, proto.ServerID(p.from), &n)
				}
				r := e.Ready()
				if r.Wake != 0 && r.Wake <= now {
					e.Tick(now) // it must do all that is due, or the caller would spin
					r = e.Ready()
				}
				if r.Decision != nil && !e.voters.Has(r.Decision.Vote.Leader) {
					t.Fatalf("decided on %v", r.Decision.Vote)
				}
				if (e.State() == proto.Looking) != (r.Wake > now) {
					t.Fatalf("%v wants to wake at %d, now is %d", e.State(), r.Wake, now)
				}
				now += 70
				e.Tick(now)
			}
		}
	})
}
