package sim

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

func init() {
	scenarios = append(scenarios,
		scenario{"a follower on a slow link", catchUpOnSlowLink(0, false),
			[]string{"ServesBeforeBacklog", "BacklogPurged"}},
		scenario{"an observer on a slow link", catchUpOnSlowLink(1, false), nil},
		scenario{"an observer on a slow link to a follower", catchUpOnSlowLink(1, true), nil},
		scenario{"a backlog that the leader has not logged", backlogAheadOfLeadersLog,
			[]string{"BacklogNotDurable"}},
		scenario{"old keys after an interrupted installation", oldKeysAfterInterruptedInstall, nil},
		scenario{"missed etcd writes do not wait in memory", keysFollowTheLog, nil},
		scenario{"an epoch waits for a slow snapshot", epochWaitsForSnapshot,
			[]string{"SyncLimitedInTotal"}},
	)
}

// slowLinks makes a snapshot of the nodes of createNodes take several times initLimit.
func slowLinks(o *Options) {
	o.Keys, o.Bandwidth, o.SessionTimeout, o.InitLimit = 400, 10<<10, 60_000, 5
	o.LogSize, o.SnapSync = 1<<10, true
}

func createNodes(s *script) {
	bandwidth := s.o.Bandwidth
	s.o.Bandwidth = 0
	for k := range s.o.Keys {
		s.clients[0].create(k, proto.Persistent)
	}
	s.await("the nodes", s.ready)
	s.o.Bandwidth = bandwidth
}

// A learner gets a snapshot and its backlog on one link, while writes take about half of that link
// and logs are purged. It serves only when it has caught up.
func catchUpOnSlowLink(observers int, masters bool) func(testing.TB) {
	return func(t testing.TB) {
		s := newScript(t, 1, func(o *Options) {
			slowLinks(o)
			o.Observers, o.ObserverMasters, o.SnapshotEvery = observers, masters, 10
		})
		leader, c := s.currentLeader(), s.clients[0]
		others := s.others(leader)
		h := others[len(others)-1]
		s.move(c, leader)
		h.Crash(false)
		createNodes(s)
		snapshots, start := 0, s.now
		s.hooks.packet = func(_ *Host, p *proto.QuorumPacket) {
			if p.Type == proto.PacketSnap {
				snapshots++
			}
		}
		h.start()
		for masters && (h.leaderLink == nil || h.leaderLink.e.peer.node == leader.node) {
			h.Crash(false)
			h.start()
			s.await("a link", func() bool { return h.leaderLink != nil })
		}
		for !h.m.Serving() {
			require.LessOrEqual(t, s.now, start+60*Second,
				"the learner has not caught up after %d snapshots", snapshots)
			c.set(0, -1)
			s.await("a write", s.ready)
			s.Await(10*Millisecond, h.m.Serving)
		}
		if behind := leader.rep.Applied() - h.rep.Applied(); behind > 15 || snapshots != 1 {
			t.Errorf("it serves %d transactions behind, after %d snapshots; "+
				"want at most 15, after 1", behind, snapshots)
		}
		assert.GreaterOrEqual(t, s.now-start, 3*Second, "the link is not slow enough")
		s.o.Bandwidth = 0
		s.finish()
	}
}

// The only quorum needs a follower whose snapshot takes longer than initLimit.
func epochWaitsForSnapshot(t testing.TB) {
	s := newScript(t, 1, slowLinks)
	leader := s.currentLeader()
	late, other := s.others(leader)[0], s.others(leader)[1]
	s.move(s.clients[0], leader)
	late.Crash(false)
	createNodes(s)
	other.Crash(false)
	leader.Crash(false)
	leader.start()
	late.start()
	s.await("service", s.allServing)
	s.o.Bandwidth = 0
	s.finish()
}

// A learner passes the etcd transactions of its leader's epoch to its key space before UPTODATE.
func keysFollowTheLog(t testing.TB) {
	s := newEtcdScript(t, nil)
	h := lagForDiff(s)
	for range 5 {
		s.awaitAnswer(s.putEtcd(s.currentLeader()), nil)
	}
	waiting := -1
	s.hooks.packet = func(to *Host, p *proto.QuorumPacket) {
		if to == h && p.Type == proto.PacketUpToDate {
			waiting = h.rep.EtcdWaiting()
		}
	}
	h.start()
	s.await("service", h.m.Serving)
	assert.Zero(t, waiting, "transactions wait")
	s.finishEtcd()
}

// The followers can commit a transaction before their leader has logged it. An observer joins again
// and again, so that some of its backlogs end with such a transaction.
func backlogAheadOfLeadersLog(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		o.Observers, o.SendWindow, o.Think, o.Fsync = 1, 1, Millisecond, 20*Millisecond
	})
	observer, c := s.hosts[3], s.clients[0]
	s.move(c, s.currentLeader())
	c.idle = false
	c.scheduleRequest()
	for range 100 {
		s.breakLink(observer)
		s.await("the end of its role", func() bool { return !observer.m.Serving() })
		s.await("service", observer.m.Serving)
	}
	s.finish()
}

// The power fails at each step with which a follower installs a snapshot. Then an operator restores
// the keys from before. The follower must not use them with the new snapshot.
func oldKeysAfterInterruptedInstall(t testing.TB) {
	untilNoFault(t, 5, func(n int) bool {
		s := newEtcdScript(t, func(o *Options) { o.SnapSync = true })
		h := lagForDiff(s)
		h.start()
		s.await("service", h.m.Serving)
		before := h.rep.Applied()
		h.Crash(false)
		old := h.copyDisk()
		s.awaitAnswer(s.putEtcd(s.currentLeader()), nil)
		s.hooks.packet = func(to *Host, p *proto.QuorumPacket) {
			if to == h && p.Type == proto.PacketNewLeader {
				s.hooks.packet = nil
				h.disk.CrashAfter(n)
			}
		}
		h.start()
		s.await("a crash or service", func() bool { return !h.up || h.m.Serving() })
		crashed := !h.up
		h.switchOff()
		h.restoreKeys(old)
		h.start()
		if h.rep.Applied() > before && !h.lacksKeys() {
			t.Fatalf("after %d changes, the old keys are in use with the new snapshot", n)
		}
		s.await("service", s.allServing)
		return crashed
	})
}
