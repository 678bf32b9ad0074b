package server

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/server/internal/env"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// awaitJournalEvent waits for an event of a kind whose text contains all parts.
func awaitJournalEvent(t *testing.T, s *Server, k journal.Kind, parts ...string) journal.Event {
	t.Helper()
	var found journal.Event
	wait.Until(t, string(k)+" with "+strings.Join(parts, ", "), func() bool {
	next:
		for _, found = range s.Journal().Latest(journal.Query{Kinds: []journal.Kind{k}}) {
			for _, part := range parts {
				if !strings.Contains(found.Text, part) {
					continue next
				}
			}
			return true
		}
		return false
	})
	return found
}

func TestSlowWriteNamesTheDisk(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := standaloneConfig(t)
		cfg.Log.SlowRequest, cfg.Log.FsyncWarn = 100*time.Millisecond, 100*time.Millisecond
		h := startHanging(t, cfg)
		c := newClient(t, h.Server)
		c.Auth("digest", "ann:secret")
		open := h.syncs.Close(t)
		c.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/slow", 0)))
		wait.Until(t, "a long write", func() bool {
			return h.loop.log.appending.Elapsed(h.env.Now()) > 250
		})
		open()
		c.Reply()
		in := awaitJournalEvent(t, h.Server, journal.SlowRequest, "create /slow from 127.0.0.1:",
			"(ann)")
		assert.Equal(t, "disk", in.Facts["stage"])
		assert.GreaterOrEqual(t, in.Millis, proto.Millis(250))
		assert.Equal(t, "/slow", in.Paths[0])
		awaitJournalEvent(t, h.Server, journal.SlowDisk, "the transaction log", "dataLogDir")
	})
}

func TestOnlyExpiredSessionsAreRecorded(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := standaloneConfig(t)
		s, stop := startServer(t, cfg)
		closed := newClient(t, s)
		closed.Must(0, proto.OpCloseSession, nil) // the leader's own request has the same xid
		c := zktest.Dial(t, s)
		id := c.Connect(1).SessionID.String()
		c.Auth("digest", "ann:secret")
		awaitJournalEvent(t, s, journal.SessionExpired, id, "(ann)", "timeout is 4.0 s",
			"open but idle")
		require.NoError(t, stop())

		s, _ = startServer(t, cfg)
		awaitServing(t, s)
		wait.Until(t, "the start", func() bool {
			return s.Journal().Latest(journal.LastRun)[0].Kind == journal.Start
		})
		var kinds []string
		q := journal.Query{
			Kinds: []journal.Kind{journal.Start, journal.Stop, journal.SessionExpired},
		}
		for _, in := range s.Journal().Latest(q) {
			kinds = append(kinds, string(in.Kind))
			assert.Equal(t, in.Kind == journal.SessionExpired, in.IsProblem(), "%+v", in)
		}
		assert.Equal(t, "start session-expired stop start", strings.Join(kinds, " "))
	})
}

func TestMissedTimerIsTheServersOwnFault(t *testing.T) {
	e := &ensemble{loop: &loop{env: env.New(zktest.Config(t), nil)}}
	e.wakeAt, e.now = 0, 1000
	e.noteMissedTimer(100)
	assert.Empty(t, e.env.Delays.OwnFault(0, 1000), "without a timer")
	e.wakeAt, e.now = 1100, 1700
	e.noteMissedTimer(1000)
	assert.Contains(t, e.env.Delays.OwnFault(1000, 1700), "stalled for 600 ms",
		"after a missed timer")
}
