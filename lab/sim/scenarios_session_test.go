package sim

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

// The scenarios in this file test sessions that move, expire or are closed.

// A suspended leader does not know the sessions that were created under the next leader. It must
// not report them as expired, because the client would give up a valid session. The client has not
// seen any zxid that would show that the server is behind.
func oldLeaderExpiresNoSession(t testing.TB) {
	for seed := range variants(t, 10) {
		s := newScript(t, seed, func(o *Options) { o.SessionTimeout = 30_000 })
		old, c := s.currentLeader(), s.clients[0]
		old.Pause()
		s.awaitAnotherLeader(old)
		s.newSession(c, s.others(old)[0])
		c.preferredServer = old.index
		c.disconnect("is sent elsewhere")
		s.await("a connection", func() bool {
			if c.ready {
				c.disconnect("is sent elsewhere")
			}
			return c.e != nil && c.e.peer.node == old.node
		})
		s.RunUntil(s.now + 50*Millisecond)
		old.Resume()
		s.finish()
	}
}

// ZOOKEEPER-3471: a session has ended, but its follower does not know that yet and could take it
// for a local session. The session must not create nodes that would outlive it.
func closedSessionCreatesNothing(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.LocalSessions, o.SyncLimit, o.SessionTimeout = true, 1000, 30_000 })
	c, leader := s.clients[0], s.currentLeader()
	h := s.others(leader)[0]
	own := s.o.Keys
	s.move(c, h)
	c.create(own, proto.Ephemeral) // makes the session a global one
	s.await("the node", s.ready)
	s.slow[leader.node][h.node] = 1000
	c.send(request{op: proto.OpCloseSession}, nil)
	s.await("the end", func() bool { return leader.rep.Tree().Lookup(s.path(own)) == nil })
	c.create(own, proto.Ephemeral)
	s.RunUntil(s.now + 5*Second)
	s.finish()
}

// A client has seen transactions that its new server does not have yet. Its session is local, so
// the server does not need a reply from the leader to create it. The server must still not show old
// data to the client.
func clientIsAheadOfServer(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		o.LocalSessions, o.SyncLimit, o.SessionTimeout, o.SlowFailover = true, 1000, 30_000, slowFailover
	})
	c, leader := s.clients[0], s.currentLeader()
	behind := s.others(leader)[0]
	s.move(c, leader)
	s.slow[leader.node][behind.node] = 3000
	s.write(c, 0)
	seen := c.last
	if applied := behind.rep.Applied(); applied >= seen {
		t.Fatalf("the slow server is at %s, want less than %s", lazyZxid(applied), lazyZxid(seen))
	}
	c.disconnect("moves")
	c.resetSession()
	c.last = seen
	c.onlyServer = behind
	s.move(c, behind)
	c.onlyServer = nil
	c.get(0, false, false)
	s.await("an answer", s.ready)
	s.finish()
}

// A server without a quorum must close the connection of a client that does not accept read-only
// sessions. Random runs seldom test that: the client must ask for a new session at that time.
func readOnlyNeedsConsent(t testing.TB) {
	for _, local := range []bool{true, false} {
		s := newScript(t, 1, func(o *Options) { o.ReadOnly, o.LocalSessions = true, local })
		c, h := s.clients[0], s.hosts[0]
		c.stop()
		for _, other := range s.others(h) {
			other.Crash(false)
		}
		s.await("read-only service", h.m.ReadOnly)
		c.resetSession()
		c.stopped, c.onlyServer = false, h
		lost := c.lostConnections
		c.connect()
		s.await("a refusal", func() bool { return c.lostConnections > lost })
		c.onlyServer = nil
		s.finish()
	}
}

// ClickHouse 116690: a session that no server knows must be reported as expired. If the server
// created a new session instead, the client would not notice the loss.
func unknownSessionHasExpired(t testing.TB) {
	s := newScript(t, 1, nil)
	for _, h := range s.hosts {
		c := s.clients[0]
		c.disconnect("forgets")
		before := c.expired
		c.session ^= 1 << 20
		c.passwd = password(c.session)
		s.await("an answer", func() bool { return c.expired == before+1 })
		s.move(c, h)
	}
	s.finish()
}

// ZOOKEEPER-4537: a single client with one request at a time must get quick replies.
func oneClient(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.Voters, o.Latency = 2, 100*Microsecond })
	c := s.clients[0]
	for _, h := range s.hosts {
		s.move(c, h)
		s.write(c, 0)
		for range 300 {
			from := s.now
			c.set(0, -1)
			s.await("an answer", s.ready)
			if took := s.now - from; took > 200*Millisecond {
				t.Fatalf("a write took %v, want at most 200 ms", took)
			}
		}
	}
	s.finish()
}

// ZOOKEEPER-2355, 5010: ephemeral nodes must be deleted on every server when their session ends,
// even if the leader fails at that time.
func ephemeralsEndWithTheirSession(t testing.TB) {
	for seed := range variants(t, 30) {
		s := newScript(t, seed, func(o *Options) { o.Clients = 2 })
		a := s.clients[0]
		s.await("the clients", s.ready)
		own := s.o.Keys + a.index
		a.create(own, proto.Ephemeral)
		s.await("the node", func() bool { return a.ready && len(a.pending) == 0 })
		id := a.session
		a.stopped = true
		a.disconnect("stops")
		// The leader crashes at about the time when the session expires.
		s.RunUntil(s.now + Time(s.o.SessionTimeout)*Millisecond - 200*Millisecond + Time(s.intn(int(600*Millisecond))))
		s.currentLeader().Crash(s.chance(2))
		s.RunUntil(s.now + 20*Millisecond)
		for _, h := range s.hosts {
			h.start()
		}
		s.await("the end of the session", func() bool {
			for _, h := range s.hosts {
				if !h.up || !h.m.Serving() || h.rep.Tree().Lookup(s.path(own)) != nil {
					return false
				}
				if _, alive := h.rep.Sessions().Timeout(id); alive {
					return false
				}
			}
			return true
		})
		a.stopped = false
		a.resetSession()
		a.connect()
		s.finish()
	}
}

// A session moves to another server while its old one is slow to reach the leader. Writes from the
// old server must then not be applied (ZOOKEEPER-417).
func movedSessionWritesNothing(t testing.TB) {
	for _, failover := range []uint64{0, slowFailover} {
		moveDuringSlowWrite(t, failover)
	}
}

func moveDuringSlowWrite(t testing.TB, failover uint64) {
	s := newScript(t, 1, func(o *Options) { o.SyncLimit, o.SessionTimeout, o.SlowFailover = 1000, 30_000, failover })
	c, leader := s.clients[0], s.currentLeader()
	slow, next := s.others(leader)[0], s.others(leader)[1]
	s.write(c, 0)
	s.move(c, slow)
	s.slow[slow.node][leader.node] = 2000
	c.set(0, -1)
	s.RunUntil(s.now + 10*s.o.Latency)
	s.move(c, next)
	s.write(c, 0)
	s.RunUntil(s.now + 10*Second)
	s.finish()
}

// The same for a session that moves from an observer to its observer master, or back. For the
// leader both are the same learner.
func movedSessionOnObserver(t testing.TB) {
	for seed := range uint64(2) {
		s := newScript(t, 1, func(o *Options) {
			o.Observers, o.ObserverMasters, o.SyncLimit, o.SessionTimeout = 1, true, 1000, 30_000
		})
		observer, c := s.hosts[3], s.clients[0]
		master := s.giveMaster(observer)
		from, to := observer, master
		if seed == 1 {
			from, to = master, observer
		}
		s.move(c, from)
		s.write(c, 0)
		if seed == 0 {
			s.Cut(observer.node, master.node)
		} else {
			s.slow[c.node][master.node] = 1000
		}
		c.set(0, -1)
		s.RunUntil(s.now + 5*s.o.Latency)
		s.move(c, to)
		s.write(c, 0)
		s.HealAll()
		s.RunUntil(s.now + 5*Second)
		s.finish()
	}
}

// giveMaster makes an observer learn from a follower, and returns that follower.
func (s *script) giveMaster(observer *Host) *Host {
	s.t.Helper()
	master := s.others(s.currentLeader())[0]
	for master.links[observer.index] == nil || !observer.m.Serving() {
		s.moveObservers()
		s.await("a master", func() bool { return observer.leaderLink != nil && observer.m.Serving() })
	}
	return master
}

// A follower gets a sync of a session that has moved to its observer, and does not forward it. The
// leader's next SYNC is then the answer for another client.
func lateSyncOfAMovedSession(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		o.Clients, o.Observers, o.ObserverMasters = 2, 1, true
		o.SyncLimit, o.SessionTimeout = 1000, 30_000
	})
	observer, moving, staying := s.hosts[3], s.clients[0], s.clients[1]
	master := s.giveMaster(observer)
	s.move(moving, master)
	s.move(staying, master)
	s.Cut(moving.node, master.node)
	moving.sync(0)
	moving.e.close(false) // so that the move does not lose the sync
	s.move(moving, observer)
	s.HealAll()
	s.RunUntil(s.now + Second)
	s.sync(staying)
	s.finish()
}

// A server asks the leader for a session after the client has moved to another server, and gets the
// session. The client's next request must then end its connection, even if it is a multi.
func multiOfAMovedSession(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.SyncLimit, o.SessionTimeout = 1000, 30_000 })
	c, leader := s.clients[0], s.currentLeader()
	slow, next := s.others(leader)[0], s.others(leader)[1]
	s.move(c, leader)
	s.write(c, 0)
	s.await("the logs", s.isSettled)
	s.Cut(slow.node, leader.node)
	c.onlySafeRequests = true // so it waits for each answer
	s.moveTo(c, slow)
	s.await("an attempt", func() bool { return c.e != nil && c.e.peer.node == slow.node })
	s.RunUntil(s.now + 10*s.o.Latency)
	s.moveTo(c, next)
	s.await("the move", s.ready)
	c.onlyServer = nil
	s.write(c, 0)
	s.HealAll()
	s.RunUntil(s.now + Second)
	c.multi(0, 0)
	s.await("the end of the connection", func() bool { return c.e == nil })
	s.finish()
}

// A client watches what it has just written, and moves. It is owed an event only for what has
// changed while it was away. Under load, its last zxid is hardly ever that of a watched node.
func watchesAfterMove(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.Clients, o.SessionTimeout = 2, 30_000 })
	c, other := s.clients[0], s.clients[1]
	for _, changes := range []bool{false, true} {
		c.remove(0)
		c.create(0, proto.Persistent)
		c.get(0, true, false)
		c.exists(1, true)
		c.listRoot(true)
		s.await("the watches", s.ready)
		c.stop()
		if changes {
			other.set(0, -1)
			other.create(1, proto.Persistent)
			s.await("the changes", func() bool { return len(other.pending) == 0 })
		}
		c.stopped = false
		c.connect()
		s.await("the next connection", s.ready)
	}
	assert.Equal(t, 3, s.check.counts["old events"], "events for changes without a connection")
	s.finish()
}
