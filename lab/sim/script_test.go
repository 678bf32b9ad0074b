package sim

import (
	"hash/crc32"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/session"
)

func password(id proto.SessionID) []byte {
	p := session.Password(id)
	return p[:]
}

// script is an ensemble in which, as far as possible, only the steps of a test happen.
type script struct {
	*World
	t testing.TB
}

// newScript starts an ensemble. Its clients are connected but send no requests.
func newScript(t testing.TB, seed uint64, change func(o *Options)) *script {
	t.Helper()
	s := newStoppedScript(t, seed, change)
	s.Start()
	s.await("service", func() bool {
		return s.allServing() && !slices.ContainsFunc(s.hosts, func(h *Host) bool { return !h.up })
	})
	s.reachStart()
	return s
}

// newStoppedScript is newScript before the start.
func newStoppedScript(t testing.TB, seed uint64, change func(o *Options)) *script {
	t.Helper()
	o := DefaultOptions()
	o.Clients, o.SnapshotEvery = 1, 1_000_000
	if commitsEarly(t) {
		o.earlyCommit = math.MaxUint64
	}
	if change != nil {
		change(&o)
	}
	s := &script{World: NewWorld(seed+*noiseFlag<<32, o), t: t}
	s.traceOnFailure(t)
	for _, c := range s.clients {
		c.idle = true
	}
	return s
}

// commitsEarly chooses early commit for three of four scripts, by the name of the test. The search
// for known bugs has no name, and leaves it to the scenario.
func commitsEarly(t testing.TB) bool { return crc32.ChecksumIEEE([]byte(t.Name()))%4 != 0 }

// traceOnFailure shows the last events if the test fails. That costs time, so it needs -sim.trace.
func (w *World) traceOnFailure(t testing.TB) {
	if !*traceFlag {
		return
	}
	last := &Tail{Size: *lastFlag}
	w.trace = last.Add
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(strings.Join(last.Lines(), "\n"))
		}
	})
}

func (s *script) allServing() bool {
	for _, h := range s.hosts {
		if h.up && !h.paused && !h.m.Serving() {
			return false
		}
	}
	return s.ready()
}

func (s *script) ready() bool {
	for _, c := range s.clients {
		if !c.ready || len(c.pending) > 0 {
			return false
		}
	}
	return true
}

func (s *script) await(what string, cond func() bool) {
	s.t.Helper()
	if !s.Await(s.recoveryTimeout(), cond) {
		s.t.Fatalf("timed out waiting for %s: %v\n%s", what, s.Err(), s.describe())
	}
}

// currentLeader returns the leader that serves.
func (s *script) currentLeader() *Host {
	s.t.Helper()
	for _, h := range s.hosts {
		if h.up && h.m.Serving() && h.m.State() == proto.Leading {
			return h
		}
	}
	s.t.Fatal("there is no leader")
	return nil
}

// others returns all servers except h, in order.
func (s *script) others(h *Host) (all []*Host) {
	for _, o := range s.hosts {
		if o != h {
			all = append(all, o)
		}
	}
	return all
}

// move moves a client to a server.
func (s *script) move(c *client, h *Host) {
	s.t.Helper()
	c.preferredServer = h.index
	defer func() { c.preferredServer = -1 }()
	if c.e != nil {
		c.disconnect("is sent elsewhere")
	}
	s.await("the client's move", func() bool {
		if c.ready && c.e.peer.node != h.node {
			c.disconnect("is sent elsewhere")
		}
		return c.ready
	})
}

// newSession creates a new session for a client at a server.
func (s *script) newSession(c *client, h *Host) {
	s.t.Helper()
	c.preferredServer = h.index
	defer func() { c.preferredServer = -1 }()
	if c.e != nil {
		c.disconnect("starts a new session")
	}
	c.resetSession()
	s.await("a session", func() bool {
		if c.e != nil && c.e.peer.node != h.node {
			c.disconnect("is sent elsewhere")
			c.resetSession()
		}
		return c.ready
	})
}

// breakLink closes a learner's connection to the leader, after the current event.
func (s *script) breakLink(h *Host) {
	s.after(0, func() {
		h.leaderLink.e.close(true)
		h.leaderLink.onClose()
	})
}

// awaitAnotherLeader waits until another server serves as the leader.
func (s *script) awaitAnotherLeader(old *Host) {
	s.t.Helper()
	s.await("another leader", func() bool {
		return slices.ContainsFunc(s.others(old), func(h *Host) bool { return h.m.Serving() && h.m.State() == proto.Leading })
	})
}

// write creates or changes a node, and waits for the replies.
func (s *script) write(c *client, key int) {
	s.t.Helper()
	c.create(key, proto.Persistent)
	c.set(key, -1)
	s.await("a write", s.ready)
}

// sync reads after a sync, on the current connection.
func (s *script) sync(c *client) {
	s.t.Helper()
	e := c.e
	c.sync(0)
	s.await("a sync", s.ready)
	if c.e != e {
		s.t.Fatal("a sync was not answered")
	}
}

// finish repairs all faults. All servers must then serve and agree.
func (s *script) finish() {
	s.t.Helper()
	for _, c := range s.clients {
		c.idle = false
		c.scheduleRequest()
	}
	s.checkRecovery(false)
	require.NoError(s.t, s.Err())
}

// A sync must be answered in an epoch without transactions, because there is nothing to wait for.
func syncInAnEpochWithoutTransactions(t testing.TB) {
	s := newScript(t, 1, func(*Options) {})
	c := s.clients[0]
	s.write(c, 0)
	for range 3 { // each time at the leader and at a follower
		s.currentLeader().Crash(false)
		s.await("another leader", s.allServing)
		s.hosts[2].start()
		s.await("service", s.allServing)
		s.move(c, s.currentLeader())
		s.sync(c)
		s.move(c, s.others(s.currentLeader())[0])
		s.sync(c)
		for _, h := range s.hosts {
			h.start()
		}
		s.await("service", s.allServing)
	}
	s.finish()
}

// Many clients of one server watch many nodes in several ways and remove some of the watches. They
// must get each event of the other watches exactly once.
func manyWatches(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.Keys, o.Clients, o.SessionTimeout = 600, 12, 60_000 })
	h := s.others(s.currentLeader())[0]
	for _, c := range s.clients {
		s.move(c, h)
	}
	for range 3 {
		for i, c := range s.clients {
			for k := range s.o.Keys {
				c.exists(k, true)
				if (i+k)%5 == 0 {
					c.addPersistentWatchOn(k)
				}
			}
		}
		s.await("watches", s.ready)
		for i, c := range s.clients {
			for k := range s.o.Keys {
				c.removeWatch(proto.OpCheckWatches, k, proto.WatcherData)
				if (i+k)%3 == 0 {
					c.removeWatch(proto.OpRemoveWatches, k, proto.WatcherAny)
				}
			}
		}
		s.await("answers", s.ready)
		c := s.clients[0]
		for k := range s.o.Keys {
			c.create(k, proto.Persistent)
			c.remove(k)
		}
		s.await("changes", s.ready)
		s.RunUntil(s.now + Second)
		for _, c := range s.clients {
			for k := range s.o.Keys {
				if c.watches[k].set {
					t.Fatalf("client %d got no event for %s", c.index, s.path(k))
				}
				if c.persistentWatches[k].registered {
					c.removeWatch(proto.OpRemoveWatches, k, proto.WatcherPersistent)
				}
			}
		}
		s.await("the last answers", s.ready)
	}
	s.finish()
}
