package sim

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/storage"
)

// The scenarios in this file reproduce bugs of ZooKeeper, as far as they are visible from outside a
// server. They are named after its issues. Most scenarios only create the situation, and the
// checkers detect the wrong results.

// longSessions makes session timeouts longer than an election.
func longSessions(o *Options) { o.SessionTimeout = 30_000 }

// lagForDiff stops a follower and returns it. Its log has the first transaction of the clients, but
// not those that follow.
func lagForDiff(s *script) *Host {
	h := s.others(s.currentLeader())[0]
	s.move(s.clients[0], s.currentLeader())
	s.write(s.clients[0], 0)
	s.await("its log", func() bool { return h.logged == h.rep.Applied() && h.logged == s.currentLeader().rep.Applied() })
	h.Crash(false)
	for range 3 {
		s.write(s.clients[0], 0)
	}
	return h
}

// lagForSnap stops a follower for so long that the others cannot send it the missing transactions
// one by one.
func lagForSnap(s *script) *Host {
	s.t.Helper()
	h := lagForDiff(s)
	for _, o := range s.others(h) {
		_, err := o.store.WriteSnapshot(o.rep.Image())
		require.NoError(s.t, err)
		o.store.Log().Roll()
	}
	for _, o := range s.others(h) {
		o.Crash(false)
		o.start()
	}
	s.await("service", s.allServing)
	return h
}

// lagForSnapInNewEpoch also crashes all other servers and restarts only one of them, which becomes
// the leader. So the follower that is behind is needed for the next epoch.
func lagForSnapInNewEpoch(s *script) *Host {
	h := lagForSnap(s)
	others := s.others(h)
	for _, o := range others {
		o.Crash(true)
	}
	others[1].start()
	return h
}

// loseFollowerDisk makes a follower lose its disk.
func loseFollowerDisk(s *script) *Host {
	h := lagForDiff(s)
	h.LoseDisk()
	return h
}

// leaveUncommittedTail makes a leader log transactions that no other server has, and crashes it.
// The other servers elect a new leader, which has not proposed anything yet.
func leaveUncommittedTail(s *script) *Host {
	s.t.Helper()
	h, c := s.currentLeader(), s.clients[0]
	s.move(c, h)
	s.write(c, 0)
	s.Isolate(h, true, true)
	at := h.rep.Applied()
	for range 3 {
		c.set(0, -1)
	}
	s.await("transactions that no other server has", func() bool { return h.store.Log().Last() >= at+3 })
	h.Crash(true)
	s.HealAll()
	s.stopClientsUntilBack(h)
	s.awaitServers(s.check.epoch)
	return h
}

// stopClientsUntilBack keeps the clients away until a server serves again. A client that resumes
// its session causes a transaction, after which the server would get a snapshot.
func (s *script) stopClientsUntilBack(h *Host) {
	back := h.up && h.m.Serving()
	for _, c := range s.clients {
		if back {
			c.stopped = false
			c.connect()
		} else {
			c.stop()
		}
	}
	if !back {
		s.after(20*Millisecond, func() { s.stopClientsUntilBack(h) })
	}
}

// forceElection crashes all servers, so that a new election is needed. It returns the server with
// the highest id, which will win.
func forceElection(s *script) *Host {
	s.write(s.clients[0], 0)
	for _, h := range s.hosts {
		h.Crash(true)
	}
	for _, h := range s.hosts[:2] {
		h.start()
	}
	return s.hosts[2]
}

// crashRounds is the number of rounds of crashAtEveryChange. Five have all its variants.
var crashRounds uint64 = 5

// crashAtEveryChange switches a server off at each change of its disk in turn, from its start until
// it serves (ZOOKEEPER-3911, 4646, 4643, 4785, 5094, 3642, 1154, 2307). In further rounds the
// leader crashes at the same moment, or logs have their own directory and snapshots are compressed.
func crashAtEveryChange(prepare func(*script) *Host) func(testing.TB) {
	return func(t testing.TB) {
		for round := range variants(t, crashRounds) {
			untilNoFault(t, 5, func(point int) bool {
				return crashAt(t, prepare, point, int(round))
			})
		}
	}
}

// crashAt switches a server off after a number of changes of its disk. It reports whether there
// were so many changes.
func crashAt(t testing.TB, prepare func(*script) *Host, changes, round int) bool {
	both := round == 1
	s := newScript(t, uint64(1000*round+changes+1), func(o *Options) {
		o.LogSync, o.SessionTimeout, o.OwnLogDir = false, 30_000, round > 1
		o.Compression = []string{"", "", "", storage.CompressGzip, storage.CompressSnappy}[round%5]
	})
	h := prepare(s)
	h.disk.CrashAfter(changes)
	h.start()
	generation := h.generation
	if h.up {
		s.await("service or a crash", func() bool { return h.generation != generation || h.m.Serving() })
	}
	crashed := h.generation != generation || !h.up
	if crashed && both {
		for _, o := range s.hosts {
			if o.up && o.role == proto.Leading {
				o.Crash(true)
			} else {
				o.start()
			}
		}
		h.start()
		if !h.lost { // otherwise it does not vote
			s.await("service without the leader", s.allServing)
		}
	}
	s.finish()
	return crashed
}

// ZOOKEEPER-2832: a leader's transactions that no other server has must be truncated when it comes
// back.
func uncommittedTailIsTruncated(t testing.TB) {
	s := newScript(t, 1, longSessions)
	h := leaveUncommittedTail(s)
	h.start()
	s.await("service", s.allServing)
	if s.check.counts["truncations"] != 1 {
		t.Error("want exactly one truncation")
	}
	s.finish()
}

// ZOOKEEPER-4837: the newest snapshot contains the transactions that must be truncated. Apache
// ZooKeeper writes such snapshots when it starts.
func truncationBelowTheSnapshot(t testing.TB) {
	s := newScript(t, 1, longSessions)
	h := leaveUncommittedTail(s)
	s.Isolate(h, true, true)
	h.start()
	_, err := h.store.WriteSnapshot(h.rep.Image())
	require.NoError(t, err)
	h.Crash(true)
	s.HealAll()
	h.start()
	s.await("service", s.allServing)
	assert.NotZero(t, s.check.counts["truncations"], "the log was not truncated")
	s.finish()
}

// The same without any older snapshot or log. The server cannot truncate, so it must request a
// snapshot.
func truncationTargetIsGone(t testing.TB) {
	s := newScript(t, 1, longSessions)
	h := leaveUncommittedTail(s)
	s.Isolate(h, true, true)
	h.start()
	_, err := h.store.WriteSnapshot(h.rep.Image())
	require.NoError(t, err)
	snapshots := h.files("snapshot.")
	h.Crash(true)
	logs := h.files("log.")
	for _, name := range append(snapshots[:len(snapshots)-1], logs...) {
		require.NoError(t, h.disk.Remove(name))
	}
	s.HealAll()
	h.start()
	s.await("service", s.allServing)
	if s.check.counts["impossible truncations"] == 0 || s.check.counts["snapshots installed"] == 0 {
		t.Error("want a failed truncation and an installed snapshot")
	}
	s.finish()
}

// ZOOKEEPER-3642, 2872: the leader fails after a follower has received its snapshot but before it
// has received NEWLEADER.
func leaderLostAfterSnap(t testing.TB) {
	s := newScript(t, 1, longSessions)
	h := loseFollowerDisk(s)
	leader := s.currentLeader()
	s.hooks.packet = func(to *Host, p *proto.QuorumPacket) {
		if to == h && p.Type == proto.PacketNewLeader && leader.up {
			leader.Crash(true)
		}
	}
	h.start()
	s.await("the leader's end", func() bool { return !leader.up })
	leader.start()
	s.await("service", s.allServing)
	for range 2 {
		h.Crash(true)
		h.start()
		s.await("service", s.allServing)
	}
	s.finish()
}

// ZOOKEEPER-2872: a follower loses power after it has received a snapshot in the middle of an
// epoch. It must restore that state from its own disk.
func powerFailsAfterSnap(t testing.TB) {
	s := newScript(t, 1, longSessions)
	h := loseFollowerDisk(s)
	received := s.currentLeader().rep.Applied()
	h.start()
	s.await("service", s.allServing)
	h.Crash(true)
	h.start()
	if !h.up || h.rep.Applied() < received {
		t.Fatalf("the follower has not restored its state at %v", received)
	}
	s.finish()
}

// ZOOKEEPER-3911: transactions in the log of one server become part of the next epoch's history
// when another server has acknowledged them. At that moment all servers lose power, and the first
// server does not come back at once.
func powerFailsAfterAck(t testing.TB) {
	for seed := range variants(t, 20) {
		s := newScript(t, seed, longSessions)
		first, c := s.currentLeader(), s.clients[0]
		second, third := s.others(first)[0], s.others(first)[1]
		s.move(c, first)
		s.write(c, 0)
		s.Isolate(first, true, true)
		at := first.rep.Applied()
		for range 3 {
			c.set(0, -1)
		}
		s.await("transactions that no other server has", func() bool { return first.store.Log().Last() >= at+3 })
		for _, h := range s.hosts {
			h.Crash(true)
		}
		s.HealAll()
		done := false
		s.hooks.sending = func(from *Host, p *proto.QuorumPacket) {
			if p.Type == proto.PacketAck && from == second && !done {
				done = true
				s.after(2*s.o.Latency+Time(s.intn(int(3*Millisecond))), func() {
					first.Crash(true)
					second.Crash(true)
				})
			}
		}
		first.start()
		second.start()
		s.await("an acknowledgement", func() bool { return done })
		s.RunUntil(s.now + 10*Millisecond)
		second.start()
		third.start()
		s.await("service", s.allServing)
		first.start()
		s.finish()
	}
}

// A suspended leader does not know that there is a new one. It must not answer with its old state
// (etcd 20418, and stale reads in etcd and Consul).
func pausedLeaderServesNothingStale(t testing.TB) {
	for _, stop := range []func(*Host){(*Host).Pause, (*Host).Suspend} {
		for seed := range variants(t, 40) {
			pausedLeader(t, seed, stop)
		}
	}
}

func pausedLeader(t testing.TB, seed uint64, stop func(*Host)) {
	s := newScript(t, seed, func(o *Options) {
		o.Clients, o.SessionTimeout, o.SlowFailover = 2, 30_000, seed%2*slowFailover
	})
	old := s.currentLeader()
	a, b := s.clients[0], s.clients[1]
	s.write(a, 0)
	s.move(a, old)
	s.move(b, s.others(old)[0])
	stop(old)
	a.sync(0) // has arrived but is not read yet
	s.awaitAnotherLeader(old)
	s.await("the client", func() bool { return b.ready })
	b.set(0, -1)
	s.await("a write", func() bool { return b.ready && len(b.pending) == 0 })
	if a.e != nil {
		a.sync(0)
	}
	s.RunUntil(s.now + 50*Millisecond)
	old.Resume()
	s.finish()
}

// ZOOKEEPER-5094: the connection to the leader breaks during a synchronisation. The history for
// which a server votes must be on its disk.
func linkLostDuringDiff(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.LogSync, o.SessionTimeout = false, 30_000 })
	h := lagForDiff(s)
	lost := false
	s.hooks.packet = func(to *Host, p *proto.QuorumPacket) {
		if to == h && p.Type == proto.PacketCommit && !lost {
			lost = true
			s.breakLink(h)
		}
	}
	h.start()
	s.await("service", func() bool { return lost && s.allServing() })
	s.finish()
}

// The oracle lets one of two servers continue alone. This permission must end when the other server
// is back.
func oracleGrantEnds(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		o.Voters, o.Oracle, o.SessionTimeout, o.SlowFailover = 2, true, 30_000, slowFailover
	})
	c, alone := s.clients[0], s.currentLeader()
	other := s.others(alone)[0]
	other.Crash(true)
	s.await("the oracle's grant", func() bool { return s.oracleGrantedTo == alone.id && alone.m.Serving() })
	s.move(c, alone)
	s.write(c, 0)
	other.start()
	s.await("the other server", func() bool { return s.oracleGrantedTo == 0 })
	s.await("the client", s.ready)
	s.slow[alone.node][other.node] = 300
	c.set(0, -1)
	s.await("an answer", s.ready)
	s.finish()
}

// A reconfiguration is committed while a learner is being synchronised. The learner has already
// received NEWLEADER with the old configuration, which must not replace the new one.
func reconfigDuringSync(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.Voters, o.Reconfigure, o.SessionTimeout = 4, Second, 30_000 })
	leader, c := s.currentLeader(), s.clients[0]
	s.move(c, leader)
	h := s.others(leader)[0]
	h.Crash(false)
	asked := false
	s.hooks.packet = func(to *Host, p *proto.QuorumPacket) {
		if to == h && p.Type == proto.PacketNewLeader && !asked {
			asked = true
			s.slow[h.node][leader.node] = 200
			leave := proto.ReconfigRequest{CurConfigID: -1, LeavingServers: fmt.Append(nil, s.others(leader)[1].id)}
			c.send(request{op: proto.OpReconfig}, leave.Append(nil))
		}
	}
	h.start()
	s.await("the reconfiguration", func() bool { return s.check.counts["reconfig OK"] > 0 })
	s.slow[h.node][leader.node] = 0
	s.await("service", func() bool { return h.m.Serving() })
	if got, want := h.m.Config().Version, leader.m.Config().Version; got != want {
		t.Errorf("configuration %s, the leader has %s", lazyZxid(got), lazyZxid(want))
	}
	s.finish()
}

// A follower loses its leader for a moment and is made an observer meanwhile. It returns while
// clients write. Its role changes with UPTODATE, when it still has committed and uncommitted
// transactions to handle.
func demotedWhileAway(t testing.TB) {
	for seed := range variants(t, 20) {
		s := newScript(t, seed, func(o *Options) {
			o.Voters, o.Reconfigure, o.SessionTimeout, o.Pipeline, o.Turn = 4, Second, 30_000, 100, 2*Millisecond
		})
		leader, c := s.currentLeader(), s.clients[0]
		s.write(c, 0)
		s.move(c, leader)
		h := s.others(leader)[0]
		asked := false
		s.hooks.packet = func(to *Host, p *proto.QuorumPacket) {
			if to == h && p.Type == proto.PacketProposal && !asked {
				asked = true
				s.breakLink(h)
			}
		}
		demote := proto.ReconfigRequest{CurConfigID: -1, JoiningServers: fmt.Appendf(nil, "server.%d=h%d:2888:3888:observer;2181", h.id, h.id)}
		c.send(request{op: proto.OpReconfig}, demote.Append(nil))
		s.await("service", func() bool {
			if c.ready && len(c.pending) < 20 {
				c.set(0, -1)
			}
			return h.m.Serving() && h.m.State() == proto.Observing
		})
		s.finish()
	}
}

// All servers crash when a reconfiguration that makes the leader an observer is on all disks but
// not committed. The next leader commits it with the rest of the history. It may be the server that
// must no longer lead, and its followers do not know that.
func demotedLeaderStepsDown(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.Reconfigure, o.SessionTimeout = Second, 30_000 })
	leader, c := s.currentLeader(), s.clients[0]
	s.move(c, leader)
	crashed := false
	s.hooks.sending = func(_ *Host, p *proto.QuorumPacket) {
		if p.Type == proto.PacketCommitAndActivate && !crashed {
			crashed = true
			for _, h := range s.hosts {
				h.Crash(false)
			}
		}
	}
	demote := proto.ReconfigRequest{CurConfigID: -1, JoiningServers: fmt.Appendf(nil, "server.%d=h%d:2888:3888:observer;2181", leader.id, leader.id)}
	c.send(request{op: proto.OpReconfig}, demote.Append(nil))
	s.await("the reconfiguration", func() bool { return crashed })
	for _, h := range s.hosts {
		h.start()
	}
	s.finish()
}

// A reconfiguration makes the leader an observer, and its commit reaches one follower late. The
// designated leader needs this follower for a quorum, so the follower must not start an election.
func lateCommitOfNewLeader(t testing.TB) {
	for seed := range variants(t, 10) {
		s := newScript(t, seed, func(o *Options) { o.Reconfigure, o.SessionTimeout = Second, 30_000 })
		leader, c := s.currentLeader(), s.clients[0]
		s.move(c, leader)
		next, late := s.others(leader)[0], s.others(leader)[1]
		s.hooks.sending = func(_ *Host, p *proto.QuorumPacket) {
			if p.Type == proto.PacketCommitAndActivate {
				s.Isolate(late, true, false)
			}
		}
		line := fmt.Appendf(nil, "server.%d=h%d:2888:3888:observer;2181", leader.id, leader.id)
		demote := proto.ReconfigRequest{CurConfigID: -1, JoiningServers: line}
		c.send(request{op: proto.OpReconfig}, demote.Append(nil))
		s.await("the new role", func() bool { return next.m.State() == proto.Leading })
		s.hooks.sending = nil
		s.RunUntil(s.Now() + 20*Millisecond)
		s.HealAll()
		if !s.Await(Second, next.m.Serving) || next.m.State() != proto.Leading {
			t.Fatalf("seed %d: the designated leader does not serve", seed)
		}
		s.finish()
	}
}

// ZOOKEEPER-2325, 3056: a server that has lost its disk does not know what it has acknowledged.
// There must be no leader until a server with those transactions is back.
func emptyDiskDoesNotVote(t testing.TB) {
	s := newScript(t, 1, longSessions)
	c, leader := s.clients[0], s.currentLeader()
	behind, empty := s.others(leader)[0], s.others(leader)[1]
	s.move(c, leader)
	behind.Crash(true)
	s.write(c, 0) // on the other two
	leader.Crash(true)
	empty.Crash(true)
	empty.LoseDisk()
	empty.start()
	behind.start()
	s.RunUntil(s.now + 30*Second)
	if s.Err() != nil || behind.m.Serving() || empty.m.Serving() {
		t.Fatalf("want no service: %v: %s", s.Err(), s.describe())
	}
	leader.start()
	s.await("service", s.allServing)
	s.finish()
}

// ZOOKEEPER-2355: a follower forwards a sync, and the connection to the leader breaks before the
// reply. The late reply must not count for a sync over the next connection, which must return newer
// data.
func lostSyncIsDropped(t testing.TB) {
	for seed := range variants(t, 6) { // the order of the last packets depends on the seed
		loseSync(t, seed)
	}
}

func loseSync(t testing.TB, seed uint64) {
	s := newScript(t, seed, func(o *Options) {
		o.Clients, o.LocalSessions, o.SyncLimit, o.SessionTimeout = 2, true, 1000, 30_000
		o.earlyCommit = 0 // the write must stay uncommitted until the next link serves
	})
	leader := s.currentLeader()
	h, third := s.others(leader)[0], s.others(leader)[1]
	a, b := s.clients[0], s.clients[1]
	s.write(a, 0)
	s.move(a, leader)
	s.move(b, h)
	s.slow[third.node][leader.node] = 2000 // without h nothing is committed soon
	asked, slowed := false, false
	s.hooks.packet = func(to *Host, p *proto.QuorumPacket) {
		f, _ := proto.DecodeForwardedRequest(p.Data)
		if to == leader && p.Type == proto.PacketRequest && f.Op == proto.OpSync && !asked {
			asked = true
			s.Cut(h.node, leader.node)
			s.after(20*Millisecond, func() {
				l := leader.links[h.index]
				l.e.close(true)
				l.onClose()
				s.Heal(h.node, leader.node)
			})
		}
	}
	s.hooks.sending = func(from *Host, p *proto.QuorumPacket) {
		if asked && !slowed && from == leader && p.Type == proto.PacketCommit {
			slowed = true // later packets are slow
			s.slow[leader.node][h.node] = 20_000
		}
	}
	b.set(0, -1) // the sync waits for this
	b.sync(0)
	s.await("service over another link", func() bool { return slowed && h.m.Serving() })
	s.slow[third.node][leader.node] = 0
	s.newSession(b, h) // a session that does not need a reply from the leader
	s.write(a, 0)
	b.sync(0)
	s.await("an answer", func() bool { return len(b.pending) == 0 })
	s.finish()
}

// A server has accepted epochs that never started, because it crashed before its announcements
// arrived. The other servers start a lower epoch. Their leader must step down, because that server
// would never follow it.
func unusedEpochs(t testing.TB) {
	s := newScript(t, 1, longSessions)
	s.write(s.clients[0], 0)
	last := s.hosts[2] // the server that wins elections
	for _, h := range s.hosts {
		h.Crash(false)
	}
	s.hosts[0].start()
	for range 2 {
		s.hooks.sending = func(from *Host, p *proto.QuorumPacket) {
			if from == last && p.Type == proto.PacketLeaderInfo {
				s.Isolate(last, true, true)
			}
		}
		before := last.epochs.stored
		last.start()
		s.await("a new epoch", func() bool { return last.epochs.stored > before })
		last.Crash(true)
		s.hosts[0].Crash(false) // with the announcement that is on its way
		s.HealAll()
		s.hosts[0].start()
	}
	s.hooks.sending = nil
	s.hosts[1].start()
	s.await("service", s.allServing)
	last.start()
	s.await("service from all", s.allServing)
	s.finish()
}

// An observer connects to an observer master that has fewer transactions. The observer's additional
// transactions are committed and must not be truncated.
func observerIsAheadOfMaster(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		o.Observers, o.ObserverMasters, o.SyncLimit, o.SessionTimeout = 1, true, 1000, 30_000
	})
	leader, observer, c := s.currentLeader(), s.hosts[3], s.clients[0]
	slow := s.others(leader)[0]
	s.move(c, leader)
	for observer.leaderLink == nil || slow.links[observer.index] != nil {
		s.moveObservers()
		s.await("another master", func() bool { return observer.leaderLink != nil && observer.m.Serving() })
	}
	s.Cut(leader.node, slow.node)
	s.write(c, 0)
	s.await("an observer that is ahead", func() bool {
		return observer.rep.Applied() > slow.rep.Applied() && observer.logged == observer.rep.Applied()
	})
	last := observer.logged
	for slow.links[observer.index] == nil {
		s.moveObservers()
		s.await("a master", func() bool {
			return observer.leaderLink != nil && (slow.links[observer.index] != nil || observer.m.Serving())
		})
	}
	s.RunUntil(s.now + Second)
	s.HealAll()
	s.await("service", s.allServing)
	if observer.logged < last {
		t.Errorf("the observer had %s and has %s", lazyZxid(last), lazyZxid(observer.logged))
	}
	s.finish()
}

// scenario is a scripted test and the bugs that it must detect.
type scenario struct {
	id   string // number of the issue, or a description
	run  func(testing.TB)
	bugs []string // names in [mutant.Bugs]
}

var scenarios = []scenario{
	{"a crash at every change: diff (ZOOKEEPER-3911, 4643, 4646, 4785)", crashAtEveryChange(lagForDiff), []string{"LogNotSynced", "CommittedLeftOut"}},
	{"a crash at every change: snapshot (ZOOKEEPER-3642, 5094)", crashAtEveryChange(lagForSnap), []string{"SnapshotNotSynced", "SnapshotDirNotSynced"}},
	{"a crash at every change: snapshot in a new epoch (ZOOKEEPER-2872)", crashAtEveryChange(lagForSnapInNewEpoch), []string{"SnapshotNotSynced", "AckBeforeHistory"}},
	{"a crash at every change: snapshot to an empty disk", crashAtEveryChange(loseFollowerDisk), []string{"SnapshotNotSynced"}},
	{"a crash at every change: truncation (ZOOKEEPER-1154, 1156, 1489)", crashAtEveryChange(leaveUncommittedTail), []string{"TruncNotDone"}},
	{"a crash at every change: leader (ZOOKEEPER-2307)", crashAtEveryChange(forceElection), []string{"EpochNotSynced", "AcceptedEpochNotWritten"}},
	{"ZOOKEEPER-2832", uncommittedTailIsTruncated, []string{"TruncIgnored", "TruncNotDone"}},
	{"ZOOKEEPER-4837", truncationBelowTheSnapshot, []string{"SnapshotAfterTruncation"}},
	{"the target of a truncation is gone", truncationTargetIsGone, nil},
	{"ZOOKEEPER-3642", leaderLostAfterSnap, nil},
	{"ZOOKEEPER-2872: power fails after a snapshot", powerFailsAfterSnap, []string{"SnapshotNotInstalled"}},
	{"ZOOKEEPER-3911", powerFailsAfterAck, []string{"AckBeforeHistory"}},
	{"etcd 20418", pausedLeaderServesNothingStale, []string{"SyncWithoutQuorum"}},
	{"a leader with one of four followers", twoOfFiveReadNothing, []string{"OneFollowerIsQuorum"}},
	{"a replaced leader", oldLeaderExpiresNoSession, []string{"OldLeaderExpiresSessions"}},
	{"ZOOKEEPER-5094", linkLostDuringDiff, []string{"MemoryAheadOfLog"}},
	{"ZOOKEEPER-3471", closedSessionCreatesNothing, []string{"LocalMakesEphemeral"}},
	{"the oracle withdraws its grant", oracleGrantEnds, []string{"OracleGrantKept"}},
	{"a server behind its client", clientIsAheadOfServer, []string{"StaleServerServes"}},
	{"a client that needs a quorum", readOnlyNeedsConsent, []string{"ReadOnlyForAll"}},
	{"ClickHouse 116690", unknownSessionHasExpired, []string{"UnknownSessionResumes"}},
	{"ZOOKEEPER-4537", oneClient, []string{"LeaderSyncNotCounted"}},
	{"ZOOKEEPER-2355, 5010", ephemeralsEndWithTheirSession, []string{"ReplayKeepsEphemerals", "EphemeralsLeft", "SessionsNeverExpire"}},
	{"a reconfiguration during a synchronisation", reconfigDuringSync, []string{"OlderConfigActivated"}},
	{"a learner joins during a reconfig", joinDuringReconfig, []string{"ProposedConfigActivated"}},
	{"a reconfiguration needs a follower that joins", followerReturnsForReconfig, nil},
	{"a crash while joining a reconfiguration", crashWhileJoiningKeepsProposal, nil},
	{"a proposal right after a commit", proposalRightAfterCommit, []string{"ConfigSkipped"}},
	{"a failed removal", failedRemovalStaysFailed, []string{"FailedProposalKept"}},
	{"an election after a failed removal", failedRemovalBlocksNoElection, nil},
	{"two failed reconfigurations", twoFailedReconfigs, []string{"FailedProposalKept"}},
	{"a proposal that was not logged", unloggedProposalIsNotCommitted, []string{"UnloggedProposalKept"}},
	{"a failed removal without NEWLEADER", unloggedProposalAfterInterruptedSync, []string{"UnloggedProposalKept"}},
	{"an election after a proposal that was not logged", unloggedProposalBlocksNoElection, []string{"UnloggedProposalKept"}},
	{"a truncated proposal", truncatedProposalIsForgotten, []string{"UnloggedProposalKept"}},
	{"a proposal and half a snapshot", loggedProposalOutlastsInterruptedSnapshot, []string{"ProposalErasedEarly"}},
	{"a proposal on a read-only server", readOnlyServerKeepsProposal, []string{"ReadOnlyHidesProposal"}},
	{"interrupted reconfigurations", interruptedReconfigs, nil},
	{"a follower that is an observer", demotedWhileAway, nil},
	{"a leader that is to be an observer", demotedLeaderStepsDown, nil},
	{"late commit of a new leader", lateCommitOfNewLeader, nil},
	{"ZOOKEEPER-2325, 3056", emptyDiskDoesNotVote, []string{"LostDiskVotes"}},
	{"ZOOKEEPER-2355: a lost sync", lostSyncIsDropped, []string{"SyncOfClosedLink"}},
	{"unused epochs", unusedEpochs, []string{"LaterEpochIgnored", "OldEpochAccepted"}},
	{"an observer ahead of its master", observerIsAheadOfMaster, []string{"MasterTruncatesObserver"}},
	{"syncs of an observer and its master", syncsOfObserverAndMaster, []string{"MasterMixesSyncs"}},
	{"an observer's sync at the end of the role", observersSyncAtTheEndOfTheRole, nil},
	{"ZOOKEEPER-417", movedSessionWritesNothing, []string{"MovedSessionWrites"}},
	{"ZOOKEEPER-417: an observer", movedSessionOnObserver, nil},
	{"a late sync of a session on an observer", lateSyncOfAMovedSession, nil},
	{"a multi of a moved session", multiOfAMovedSession, []string{"MovedMultiAccepted"}},
	{"an error at every operation: truncation (ZOOKEEPER-3701)", errorAtEveryOperation(leaveUncommittedTail), []string{"TruncErrorIgnored"}},
	{"an error at every operation: snapshot", errorAtEveryOperation(lagForSnap), nil},
	{"ZOOKEEPER-3231", purgedLogsAreNotNeeded, []string{"PurgeRemovesNeededLog"}},
	{"a damaged snapshot", newestSnapshotIsCorrupt, []string{"CorruptSnapshotLoaded"}},
	{"ZOOKEEPER-3642: a damaged snapshot of the leader", replacedHistoryIsNotLoaded, []string{"OldHistoryKept"}},
	{"the current epoch after a restart", currentEpochSurvivesRestart, []string{"CurrentEpochNotWritten"}},
	{"watches after a move", watchesAfterMove, []string{"OldEventRepeated"}},
	{"many watches", manyWatches, []string{"WatchTriggersTwice"}},
	{"a sync in an epoch without transactions", syncInAnEpochWithoutTransactions, nil},
}
