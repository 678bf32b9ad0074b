package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/level"
)

// handOverScenarios are about members that avoid leading, and about disks that hang.
var handOverScenarios = []scenario{
	{"a leader's disk hangs", hangingLeaderHandsOver, []string{"HangingLeaderStays"}},
	{"a follower's disk hangs", hangingFollowerLeaves, nil},
	{"disks pause", pausesCauseNoElection, []string{"SharedPauseIsHang", "SuspensionIsHang"}},
	{"the disk of a new leader hangs", newLeaderCannotWriteEpoch, nil},
	{"all disks are very slow", slowDisksGetLeader, nil},
	{"a hand-over passes over some followers", handOverChoosesWell, []string{"AvoidanceNotSent"}},
	{"a hand-over to a server that fails", successorFails, nil},
	{"a hand-over without a successor", uselessHandOverDelaysNothing, nil},
}

// newUsualScript starts an ensemble with the timeouts of a usual zoo.cfg.
func newUsualScript(t testing.TB, voters int) *script {
	t.Helper()
	return newScript(t, 1, func(o *Options) {
		o.Voters, o.Tick, o.InitLimit, o.SyncLimit, o.SessionTimeout = voters, 2000, 10, 5, 40_000
	})
}

// doWithin fails if do takes longer than limit.
func (s *script) doWithin(limit Time, what string, do func()) {
	s.t.Helper()
	start := s.now
	do()
	if took := s.now - start; took > limit {
		s.t.Fatalf("%s takes %v, want at most %v", what, took, limit)
	}
}

// countRoleChanges returns how often the roles of all servers have changed.
func (s *script) countRoleChanges() (n int) {
	for _, h := range s.hosts {
		n += h.roleChanges
	}
	return n
}

func hangingLeaderHandsOver(t testing.TB) {
	s := newUsualScript(t, 3)
	old, c := s.currentLeader(), s.clients[0]
	s.move(c, s.others(old)[0])
	old.HangDisk(20 * Second)
	s.doWithin(Second/2, "a write", func() { s.write(c, 0) })
	s.doWithin(11*Second, "the hand-over", func() { s.awaitAnotherLeader(old) })
	assert.True(t, old.m.DiskHangs(), "the old leader keeps its clients")
	assert.False(t, old.m.Serving(), "the old leader keeps its clients")
	s.await("the old leader's return", s.allServing)
	if old.m.DiskHangs() || s.currentLeader() == old {
		t.Error("the old leader does not follow")
	}
	s.finish()
}

func hangingFollowerLeaves(t testing.TB) {
	// The leader would drop the follower after two seconds.
	s := newScript(t, 1, func(o *Options) { o.Tick, o.SyncLimit, o.SessionTimeout = 500, 4, 40_000 })
	leader, c := s.currentLeader(), s.clients[0]
	h, changes := s.others(leader)[0], leader.roleChanges
	s.move(c, leader)
	h.HangDisk(8 * Second)
	s.write(c, 0)
	s.doWithin(1900*Millisecond, "leaving", func() {
		s.await("the end of its role", func() bool { return h.m.DiskHangs() && !h.m.Serving() })
	})
	s.await("its return", s.allServing)
	assert.Equal(t, changes, leader.roleChanges, "there was an election")
	s.finish()
}

func pausesCauseNoElection(t testing.TB) {
	s := newUsualScript(t, 3)
	leader, c := s.currentLeader(), s.clients[0]
	s.move(c, leader)
	changes := s.countRoleChanges()
	for _, h := range s.hosts {
		h.HangDisk(12 * Second) // longer than syncLimit
	}
	s.write(c, 0)
	s.RunUntil(s.now + Second)
	for range 3 {
		leader.HangDisk(1500 * Millisecond)
		s.write(c, 0)
		s.RunUntil(s.now + 1600*Millisecond)
	}
	require.Equal(t, changes, s.countRoleChanges(), "a role has ended")

	// A process that is suspended cannot see its disk work.
	h := s.others(leader)[0]
	h.HangDisk(9700 * Millisecond)
	s.write(c, 0)
	s.RunUntil(s.now + 50*Millisecond)
	h.Pause()
	s.RunUntil(s.now + 9500*Millisecond)
	h.Resume()
	s.RunUntil(s.now + 50*Millisecond)
	assert.False(t, h.m.DiskHangs(), "the time of the suspension counts")
	s.finish()
}

func newLeaderCannotWriteEpoch(t testing.TB) {
	s := newUsualScript(t, 5)
	s.write(s.clients[0], 0)
	s.RunUntil(s.now + Second)
	old := s.currentLeader()
	s.others(old)[3].HangDisk(15 * Second) // it has the greatest id, so it wins
	old.Crash(false)
	s.doWithin(3*Second, "the election", func() {
		s.await("a leader", func() bool { return slices.ContainsFunc(s.hosts, (*Host).servesAsLeader) })
	})
	s.RunUntil(s.now + 15*Second)
	s.finish()
}

func slowDisksGetLeader(t testing.TB) {
	s := newUsualScript(t, 3)
	old, usual := s.currentLeader(), s.o.Fsync
	s.o.Fsync = 2 * Second
	old.Crash(false)
	old.start()
	s.await("the end of the roles", func() bool { return !s.others(old)[0].m.Serving() })
	s.awaitAnotherLeader(nil)
	s.o.Fsync = usual
	s.finish()
}

func handOverChoosesWell(t testing.TB) {
	s := newUsualScript(t, 5)
	old, c := s.currentLeader(), s.clients[0]
	f := s.others(old)
	s.move(c, f[0])
	f[3].avoidLeading(true)
	f[1].HangDisk(Second)
	s.write(c, 0)
	f[2].Pause()
	old.avoidLeading(true)
	s.doWithin(2*Second, "the hand-over", func() { s.awaitAnotherLeader(old) })
	if f[0].m.State() != proto.Leading {
		t.Errorf("server %d does not lead", f[0].id)
	}
	f[2].Resume()
	s.finish()
}

func successorFails(t testing.TB) {
	for _, power := range []bool{false, true} {
		s := newUsualScript(t, 5)
		old := s.currentLeader()
		s.write(s.clients[0], 0)
		s.RunUntil(s.now + Second)
		old.avoidLeading(true)
		s.await("the end of the role", func() bool { return !old.m.Serving() })
		s.others(old)[3].Crash(power)
		s.doWithin(Second, "the election", func() {
			s.await("a leader", func() bool { return slices.ContainsFunc(s.hosts, (*Host).servesAsLeader) })
		})
		s.await("another leader", func() bool { return slices.ContainsFunc(s.others(old), (*Host).servesAsLeader) })
		s.finish()
	}
}

func (h *Host) servesAsLeader() bool { return h.up && h.m.Serving() && h.m.State() == proto.Leading }

func uselessHandOverDelaysNothing(t testing.TB) {
	s := newUsualScript(t, 3)
	leader, c := s.currentLeader(), s.clients[0]
	f, changes := s.others(leader), leader.roleChanges
	s.move(c, leader)
	for _, h := range s.hosts {
		h.avoidLeading(true)
	}
	s.RunUntil(s.now + 10*Second)

	// One follower could lead, but it has no quorum without this leader.
	f[1].Pause()
	f[0].avoidLeading(false)
	for range 20 {
		s.doWithin(Second/4, "a write", func() { s.write(c, 0) })
		s.RunUntil(s.now + 100*Millisecond)
	}
	require.Equal(t, changes, leader.roleChanges, "there was an election")
	f[1].Resume()
	s.awaitAnotherLeader(leader)
	if f[0].m.State() != proto.Leading {
		t.Errorf("server %d does not lead", f[0].id)
	}
	s.finish()
}

func TestSlowFailoverKeepsLeader(t *testing.T) {
	s := newScript(t, 1, func(o *Options) { o.SlowFailover = 0xfe })
	leader := s.currentLeader()
	changes := leader.roleChanges
	leader.avoidLeading(true)
	leader.HangDisk(4 * Second)
	s.write(s.clients[0], 0)
	s.RunUntil(s.now + 5*Second)
	assert.Equal(t, changes, leader.roleChanges, "the leader has handed over")
	s.finish()
}

// TestHandOverUnderFaults lets disks hang and members avoid leading while random faults happen.
func TestHandOverUnderFaults(t *testing.T) {
	t.Parallel()
	first, last := *fromFlag, *fromFlag+*movesFlag-1
	if *seedFlag != 0 {
		first, last = *seedFlag, *seedFlag
	} else if !level.Long() {
		last = first + 3
	}
	for seed := first; seed <= last; seed++ {
		p := NewPlan(seed)
		p.Options.EtcdUsers = max(1, p.Options.EtcdUsers)
		p.Options.Pipeline, p.Options.InitLimit = min(5, p.Options.Pipeline), 10
		w := NewWorld(seed, p.Options)
		m := &mover{World: w}
		w.traceOnFailure(t)
		w.Start()
		m.disturb()
		m.put()
		for i := range p.Faults {
			f := p.Faults[i]
			w.at(f.At, func() { w.injectFault(&f, p.Long) })
		}
		if w.RunUntil(p.Length) {
			m.ended = true
			for _, h := range w.hosts {
				h.avoidLeading(false)
			}
			w.RunUntil(w.now + longestHang)
			w.checkRecovery(true)
		}
		if w.Err() != nil {
			t.Fatalf("%v\nrerun: go test ./lab/sim -run TestHandOverUnderFaults -sim.seed=%d -sim.trace",
				w.Err(), seed)
		}
		m.verify(t)
	}
}

const longestHang = 4 * Second

// disturb changes from time to time whether a server avoids leading, or lets its disk hang.
func (m *mover) disturb() {
	if m.ended {
		return
	}
	m.after(Time(m.intn(int(Second))), m.disturb)
	h := m.hosts[m.intn(len(m.hosts))]
	if m.chance(5) {
		h.HangDisk(Time(m.intn(int(longestHang))))
	} else {
		h.avoidLeading(m.chance(2))
	}
}

func init() { scenarios = append(scenarios, handOverScenarios...) }
