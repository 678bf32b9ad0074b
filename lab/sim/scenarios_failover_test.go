package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/session"
)

// The scenarios in this file test clients that stay connected through an election, and leases.

func init() {
	scenarios = append(scenarios, []scenario{
		{"clients stay connected", clientsStayConnected, []string{"KeptRequestNotFound", "KeptRequestsNotSent", "KeptSyncsSkipped", "ReplayFiresNoWatches", "KeptBodyOverwritten"}},
		{"handshakes during an election", handshakesSurviveElection, []string{"RevalidationNotRepeated"}},
		{"a local session in an election", localSessionSurvivesElection, []string{"LocalSessionsEndWithRole", "WriteBeforeUpgradeExpires"}},
		{"only the link breaks", sameLeaderGetsNothingTwice, []string{"ResentToSameLeader"}},
		{"a session moves before an election", movedSessionIsNotResent, []string{"MovedSessionResent", "ResumeWithoutClaim"}},
		{"cxids repeat after a move", repeatedCxidIsNoAnswer, []string{"ResumeWithoutClaim"}},
		{"a leader's clients and its lost writes", lostWritesAreNotShown, []string{"UncommittedIsSent", "ClientsKeptAfterTruncation"}},
		{"no leader for long", clientsLeaveWithoutLeader, []string{"ClientsKeptWithoutLeader"}},
		{"a server that is cut off", cutOffServerStopsAnswering, []string{"AnswerWithoutLease", "ConnectionOutlivesLease"}},
		{"a leader that is cut off", cutOffLeaderGrantsNoLease, []string{"LeaseWithoutQuorum"}},
		{"a late lease", lateLeaseIsShort, []string{"LeaseFromAnswer"}},
		{"a client that vanishes", leaseIsKept, []string{"LeaseNotKept"}},
		{"a client that does not ping", silentClientGetsEvents, []string{"EventsRenewLease"}},
		{"clients do not wait for leases", leasesComeInTime, nil},
		{"a local session resumes before an election", resumedLocalSessionIsClosed, nil},
	}...)
}

// slowFailover gives all servers ZooKeeper's timing. Otherwise heartbeats and leases would hide the
// bugs of some scenarios, which still matter in mixed ensembles.
const slowFailover = ^uint64(0)

func sessionsOf(timeout int32) func(*Options) {
	return func(o *Options) { o.SessionTimeout, o.SyncLimit = timeout, 1000 }
}

// work makes a client send random requests that must succeed.
func (c *client) work() {
	c.idle, c.onlySafeRequests = false, true
	c.scheduleRequest()
}

// stop ends a client's connection, and keeps it from opening another one.
func (c *client) stop() {
	c.stopped = true
	if c.e != nil {
		c.disconnect("stops")
	}
}

// awaitServers waits until all servers that run serve in an epoch after the given one.
func (s *script) awaitServers(after proto.Epoch) {
	s.t.Helper()
	s.await("service", func() bool {
		return !slices.ContainsFunc(s.hosts, func(h *Host) bool {
			if !h.up || h.paused {
				return false
			}
			_, epoch := h.m.Epochs()
			return !h.m.Serving() || epoch <= after
		})
	})
}

// moveTo moves a client to a server without trying any other.
func (s *script) moveTo(c *client, h *Host) {
	c.onlyServer, c.reconnectAtOnce = h, true
	c.disconnect("is sent elsewhere")
}

// Under load, the leader is killed, loses power, is paused, or hands over. No client of a server
// that survives may lose its connection. The checker compares their replies and events.
func clientsStayConnected(t testing.TB) {
	for seed := range variants(t, 4) {
		clientsStayConnectedWith(t, seed)
	}
}

func clientsStayConnectedWith(t testing.TB, seed uint64) {
	s := newScript(t, seed, func(o *Options) {
		o.Observers, o.Clients, o.Pipeline, o.Think = 1, 6, 10, 4*Millisecond
		o.SessionTimeout, o.Following, o.Locking, o.Keys = 10_000, true, true, 8
	})
	for round := range 12 {
		leader, epoch := s.currentLeader(), s.check.epoch
		survivors := s.others(leader)
		if round%4 == 3 {
			survivors = s.hosts
		}
		for i, c := range s.clients {
			s.move(c, survivors[i%len(survivors)])
		}
		for _, c := range s.clients {
			c.work()
		}
		lost := s.lostConnections()
		s.RunUntil(s.now + 50*Millisecond)
		switch round % 4 {
		case 0, 1:
			leader.Crash(round%4 == 1)
		case 2:
			leader.Pause()
		default:
			call := &replica.Call{Transfer: &replica.Transfer{To: s.others(leader)[0].id}}
			leader.input(func() { leader.m.Call(call) })
		}
		s.awaitServers(epoch)
		s.RunUntil(s.now + 20*Millisecond)
		for _, c := range s.clients {
			c.idle = true
		}
		s.await("all replies", s.ready)
		require.LessOrEqual(t, s.lostConnections()-lost, 0,
			"round %d: clients have lost their connections", round)
		leader.Resume()
		leader.start()
		s.awaitServers(epoch)
	}
	s.finish()
}

// The leader dies at each moment while one client opens a session and another resumes its own.
func handshakesSurviveElection(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.Clients, o.SessionTimeout = 2, 10_000 })
	for delay := Time(0); delay < 12*Millisecond; delay += Millisecond {
		leader, epoch := s.currentLeader(), s.check.epoch
		s.clients[0].resetSession()
		for i, c := range s.clients {
			c.onlySafeRequests = true
			s.moveTo(c, s.others(leader)[(i+int(delay/Millisecond))%2])
		}
		s.await("the handshakes", func() bool {
			return !slices.ContainsFunc(s.clients, func(c *client) bool { return c.e == nil || len(c.e.out) > 0 })
		})
		lost := s.lostConnections()
		s.RunUntil(s.now + delay)
		leader.Crash(false)
		s.awaitServers(epoch)
		s.await("the sessions", s.ready)
		require.Equal(t, lost, s.lostConnections(),
			"after %v: a client has lost its connection", delay)
		leader.start()
		s.awaitServers(epoch)
	}
	for _, c := range s.clients {
		c.onlyServer = nil
	}
	s.finish()
}

// A local session outlasts an election, on a follower and on the next leader. So do its upgrade and
// a write before that.
func localSessionSurvivesElection(t testing.TB) {
	for server := range 2 {
		upgradeDuringElection(t, server)
	}
}

// A client resumes its local session while the write of its last connection waits for a leader that
// no longer answers. The server cannot tell that write from later ones after the election.
func resumedLocalSessionIsClosed(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.LocalSessions, o.SessionTimeout = true, 30_000 })
	c, leader := s.clients[0], s.currentLeader()
	h := s.others(leader)[0]
	s.newSession(c, h)
	s.write(c, 0)
	s.RunUntil(s.now + 100*Millisecond)
	s.Isolate(leader, true, true)
	c.set(0, -1)
	s.RunUntil(s.now + 10*Millisecond)
	s.moveTo(c, h)
	s.await("the new connection", s.ready)
	lost := s.lostConnections()
	s.awaitAnotherLeader(leader)
	s.await("the end of the connection", func() bool { return s.lostConnections() > lost })
	s.finish()
}

func upgradeDuringElection(t testing.TB, server int) {
	s := newScript(t, 1, func(o *Options) { o.Clients, o.LocalSessions, o.SessionTimeout = 2, true, 10_000 })
	leader := s.currentLeader()
	h := s.others(leader)[server]
	for _, c := range s.clients {
		s.newSession(c, h)
	}
	s.write(s.clients[1], 0) // a leader without transactions might send a snapshot
	s.RunUntil(s.now + 100*Millisecond)
	lost, locals := s.lostConnections(), h.rep.LocalSessions()
	s.clients[0].sendMulti(0, action{op: proto.OpSetData, value: "local", version: -1})
	s.clients[0].create(s.o.Keys, proto.Ephemeral)
	leader.Crash(false)
	s.awaitServers(s.check.epoch)
	s.await("the node", s.ready)
	if s.lostConnections() != lost || h.rep.LocalSessions() != locals-1 || h.rep.Tree().Lookup(s.path(s.o.Keys)) == nil {
		t.Fatalf("lost connections: %d, local sessions: %d; want 0 and %d, and the node",
			s.lostConnections()-lost, h.rep.LocalSessions(), locals-1)
	}
	s.finish()
}

// An observer's link breaks, and it returns to the same leader. That still has its request, which
// is not committed yet. The leader checks no owner for a local session.
func sameLeaderGetsNothingTwice(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		o.Observers, o.LocalSessions, o.SessionTimeout, o.SyncLimit = 1, true, 10_000, 1000
	})
	c, leader, observer := s.clients[0], s.currentLeader(), s.hosts[3]
	s.newSession(c, observer)
	s.write(c, 0)
	for _, h := range s.others(leader)[:2] {
		s.Cut(h.node, leader.node)
	}
	before := leader.rep.Proposed()
	c.set(0, -1)
	s.await("the proposal", func() bool { return leader.rep.Proposed() > before })
	s.breakLink(observer)
	s.await("the end of the role", func() bool { return !observer.m.Serving() })
	s.await("service", observer.m.Serving)
	s.RunUntil(s.now + 10*Millisecond)
	s.finish()
}

// A client leaves a server that does not notice it, and reads at another one. After an election,
// the first server must not send the write that it still has.
func movedSessionIsNotResent(t testing.TB) {
	s := newScript(t, 1, sessionsOf(10_000))
	c, leader := s.clients[0], s.currentLeader()
	old, next := s.others(leader)[0], s.others(leader)[1]
	s.move(c, old)
	s.write(c, 0)
	s.Cut(old.node, leader.node)
	c.set(0, -1)
	s.RunUntil(s.now + 20*Millisecond)
	s.Cut(c.node, old.node)
	s.moveTo(c, next)
	s.await("the move", s.ready)
	s.sync(c)
	leader.Crash(false)
	s.awaitServers(s.check.epoch)
	s.RunUntil(s.now + 100*Millisecond)
	c.onlyServer = nil
	s.finish()
}

// A client counts its requests from the start on each connection. The last write of its previous
// connection is not committed yet, and must not be taken for the next one.
func repeatedCxidIsNoAnswer(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.Voters, o.SessionTimeout = 5, 10_000 })
	c, leader := s.clients[0], s.currentLeader()
	s.move(c, leader)
	s.write(c, 0)
	s.write(c, 1)
	next := s.others(leader)[0]
	for _, h := range s.others(leader)[1:] {
		s.Cut(h.node, leader.node)
	}
	c.set(0, -1)
	s.RunUntil(s.now + 20*Millisecond)
	s.moveTo(c, next)
	s.after(100*Millisecond, s.HealAll)
	s.await("the move", s.ready)
	c.xid--
	delete(s.check.cxids, c.session)
	c.set(1, -1)
	s.await("the reply", s.ready)
	c.onlyServer = nil
	s.finish()
}

// A leader logs writes that no other server gets, and must later remove them. Its clients must see
// nothing of them. They keep their connections, and the writes are sent again. That is impossible
// if a snapshot replaces the state, or if a backup has made the server apply these writes.
func lostWritesAreNotShown(t testing.TB) {
	for _, event := range []string{"", "snapshot", "backup"} {
		s := newScript(t, 1, func(o *Options) {
			o.Clients, o.SessionTimeout, o.SnapSync = 3, 30_000, event == "snapshot"
		})
		writer, watcher, other, old := s.clients[0], s.clients[1], s.clients[2], s.currentLeader()
		s.move(writer, old)
		s.move(watcher, old)
		s.move(other, s.others(old)[0])
		s.write(writer, 0)
		watcher.get(0, true, false)
		s.await("the watch", s.ready)
		connection := watcher.e
		s.Isolate(old, true, true)
		writer.set(0, -1)
		s.await("the end of the role", func() bool { return !old.m.Serving() })
		s.awaitAnotherLeader(old)
		if event == "backup" {
			s.applyTail(old)
		}
		watcher.get(0, false, false)
		s.await("the other client", func() bool { return other.ready })
		other.set(0, -1) // the truncation then crosses an epoch
		s.await("a write in the new epoch", func() bool { return len(other.pending) == 0 })
		s.HealAll()
		s.await("service", s.allServing)
		s.RunUntil(s.now + 10*Millisecond)
		if kept := watcher.e == connection; kept != (event == "") {
			t.Fatalf("%q: the connection was kept: %t, want %t", event, kept, !kept)
		}
		s.finish()
	}
}

// applyTail does what a server without a leader does for a backup.
func (s *script) applyTail(h *Host) {
	s.t.Helper()
	s.await("an election", h.m.HasWholeLog)
	for h.rep.Applied() != h.rep.LastLogged() {
		before := h.rep.Applied()
		_, err := h.m.ApplyTail()
		require.NoError(s.t, err)
		s.check.checkApplied(h, before)
		h.flush()
	}
}

// A server that finds no leader closes its connections, although its clients would wait longer.
func clientsLeaveWithoutLeader(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.SessionTimeout = 30_000 })
	c, h := s.clients[0], s.others(s.currentLeader())[0]
	s.move(c, h)
	e := c.e
	for _, o := range s.others(h) {
		o.Crash(false)
	}
	s.RunUntil(s.now + Second)
	if c.e != e {
		t.Fatal("the connection was closed at once")
	}
	s.RunUntil(s.now + 5*Second)
	if c.e == e {
		t.Fatal("the connection is still open")
	}
	s.finish()
}

// observerOfMaster makes the last server learn from a follower.
func (s *script) observerOfMaster() *Host {
	observer := s.hosts[len(s.hosts)-1]
	for observer.leaderLink.e.peer.node == s.currentLeader().node {
		s.moveObservers()
		s.await("a master", func() bool { return observer.leaderLink != nil && observer.m.Serving() })
	}
	return observer
}

// read makes a client read every 20 ms, as long as it has its present connection.
func (s *script) read(c *client) {
	e := c.e
	c.get(0, false, false)
	s.after(20*Millisecond, func() {
		if c.e == e {
			s.read(c)
		}
	})
}

// A follower, or the observer of a follower, is cut off and does not know it. It stops answering,
// and closes the connection while the session can still be resumed.
func cutOffServerStopsAnswering(t testing.TB) {
	for observers := range 2 {
		s := newScript(t, 1, func(o *Options) {
			o.Observers, o.ObserverMasters, o.SessionTimeout, o.SyncLimit = observers, true, 4000, 1000
		})
		c, h := s.clients[0], s.others(s.currentLeader())[0]
		if observers > 0 {
			h = s.observerOfMaster()
		}
		s.move(c, h)
		s.read(c)
		s.RunUntil(s.now + 3*Second)
		e, id := c.e, c.session
		s.Isolate(h, true, true)
		s.RunUntil(s.now + Time(session.CloseTime(4000)+200)*Millisecond)
		if s.Err() != nil || c.e == e {
			t.Fatalf("the connection is still open: %v", s.Err())
		}
		c.stop()
		s.await("the end of the session", func() bool { return s.check.sessionRecord(id).ended })
		c.stopped = false
		c.connect()
		s.finish()
	}
}

// A leader without a quorum gives its own clients no more leases, even while its role lasts.
func cutOffLeaderGrantsNoLease(t testing.TB) {
	const timeout = 600
	s := newScript(t, 1, func(o *Options) { o.SessionTimeout = timeout })
	c, leader := s.clients[0], s.currentLeader()
	s.move(c, leader)
	s.read(c)
	s.RunUntil(s.now + Second)
	s.Isolate(leader, true, true)
	limit := s.now + Time(session.AnswerTime(timeout)+20)*Millisecond
	c.stopped = true
	s.await("the end of the connection", func() bool { return c.e == nil })
	if c.lastReply > limit {
		t.Fatalf("the last reply came at %v, after %v", c.lastReply, limit)
	}
	c.stopped = false
	c.connect()
	s.finish()
}

// The leader's answer is delayed, and later requests do not reach it. The lease counts from the
// request.
func lateLeaseIsShort(t testing.TB) {
	s := newScript(t, 1, sessionsOf(4000))
	c, leader := s.clients[0], s.currentLeader()
	h := s.others(leader)[0]
	s.move(c, h)
	s.read(c)
	id := c.session
	s.Cut(leader.node, h.node)
	s.RunUntil(s.now + 200*Millisecond)
	s.Cut(h.node, leader.node)
	s.RunUntil(s.now + 2*Second)
	s.Heal(leader.node, h.node)
	c.stopped = true
	s.await("the end of the session", func() bool { return s.check.sessionRecord(id).ended })
	c.stop()
	c.stopped = false
	c.connect()
	s.finish()
}

// A client gets the last answer that a lease allows. The leader must keep the session for the whole
// lease, even if a tick is too short to make up for anything.
func leaseIsKept(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		o.Tick, o.InitLimit, o.SyncLimit, o.SessionTimeout = 20, 100, 10_000, 2000
	})
	c, leader := s.clients[0], s.currentLeader()
	h := s.others(leader)[0]
	s.move(c, h)
	s.read(c)
	id := c.session
	s.RunUntil(s.now + 100*Millisecond)
	s.Cut(h.node, leader.node)
	c.stopped = true
	s.await("the end of the session", func() bool { return s.check.sessionRecord(id).ended })
	c.stop()
	c.stopped = false
	c.connect()
	s.finish()
}

// The server hears nothing of a client. It sends it events, but these do not keep the session.
func silentClientGetsEvents(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.Clients, o.SessionTimeout = 2, 3000 })
	silent, writer := s.clients[0], s.clients[1]
	s.write(writer, 0)
	silent.addPersistentWatchOn(0)
	s.await("the watch", s.ready)
	s.Cut(silent.node, silent.e.peer.node)
	silent.stopped = true
	id, from := silent.session, s.now
	for s.now < from+4*Second && s.Err() == nil {
		writer.set(0, -1)
		s.RunUntil(s.now + 100*Millisecond)
	}
	if !s.check.sessionRecord(id).ended || silent.e != nil || silent.lastReply < from+2*Second {
		t.Fatalf("want the session ended and disconnected, after events for 2 s from %v; "+
			"the last came at %v; connected: %t; %v",
			from, silent.lastReply, silent.e != nil, s.Err())
	}
	silent.stopped = false
	silent.connect()
	s.finish()
}

// Without faults, neither a busy client nor one that only pings ever waits for a lease.
func leasesComeInTime(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		o.Observers, o.ObserverMasters, o.Clients, o.Tick, o.SessionTimeout = 1, true, 8, 2000, 4000
	})
	s.observerOfMaster()
	for i, c := range s.clients {
		s.move(c, s.hosts[i%4])
		if i >= 4 {
			s.read(c)
		}
	}
	s.Await(10*Second, func() bool {
		for _, h := range s.hosts {
			for rc := range h.rep.Conns {
				if !h.rep.MayAnswer(rc, h.mono()) {
					t.Fatalf("at %v, server %d has no lease for session %v", s.now, h.id, rc.Session)
				}
			}
		}
		return false
	})
	for _, c := range s.clients {
		c.disconnect("stops reading")
	}
	s.finish()
}
