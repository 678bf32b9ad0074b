package sim

import (
	"testing"

	"zebu/replica"
	"zebu/test/harness/level"
)

// event is something that happens to an ensemble. It returns when the ensemble has coped with it.
type event struct {
	name   string
	happen func(s *script)
}

func (s *script) someFollower() *Host {
	return s.others(s.currentLeader())[s.intn(s.o.Voters-1)]
}

func (s *script) startTransfer(to *Host) *replica.Call {
	from, call := s.currentLeader(), &replica.Call{Transfer: &replica.Transfer{To: to.id}}
	from.input(func() { from.m.Call(call) })
	return call
}

// away returns an event in which a server is away until the others have gone on without it.
func away(leader bool, leave, back func(s *script, h *Host)) func(*script) {
	return func(s *script) {
		h := s.someFollower()
		if leader {
			h = s.currentLeader()
		}
		leave(s, h)
		if leader {
			s.awaitAnotherLeader(h)
		}
		s.RunUntil(s.now + 1500*Millisecond)
		back(s, h)
	}
}

func events() []event {
	crash := func(_ *script, h *Host) { h.Crash(true) }
	start := func(_ *script, h *Host) { h.start() }
	isolate := func(s *script, h *Host) { s.Isolate(h, true, true) }
	heal := func(s *script, _ *Host) { s.HealAll() }
	return []event{
		{"the leader moves", func(s *script) {
			old := s.currentLeader()
			s.startTransfer(s.someFollower())
			s.awaitAnotherLeader(old)
		}},
		{"a move is aborted", func(s *script) {
			to := s.someFollower()
			to.Pause()
			s.RunUntil(s.now + 300*Millisecond)
			call := s.startTransfer(to)
			s.await("the end of the move", func() bool { return call.Err != nil })
			to.Resume()
		}},
		{"the leader crashes", away(true, crash, start)},
		{"the leader is cut off", away(true, isolate, heal)},
		{"the leader pauses", away(true,
			func(_ *script, h *Host) { h.Pause() },
			func(_ *script, h *Host) { h.Resume() })},
		{"a follower crashes", away(false, crash, start)},
		{"a follower loses its disk", away(false,
			func(_ *script, h *Host) { h.Crash(true); h.LoseDisk() }, start)},
		{"a link breaks", func(s *script) {
			s.breakLink(s.someFollower())
			s.RunUntil(s.now + 100*Millisecond)
		}},
	}
}

// TestPairsOfEvents looks for state that one event leaves behind, and that only a second one shows.
// Random faults seldom do that: a crash between the two clears the state, or no request is in
// flight at the second. So here each event follows each other one, under steady load.
func TestPairsOfEvents(t *testing.T) {
	t.Parallel()
	for i, first := range events() {
		for j, second := range events() {
			if level.Short() && (i+j)%4 != 0 {
				continue
			}
			t.Run(first.name+", then "+second.name, func(t *testing.T) {
				t.Parallel()
				runPair(t, uint64(100*i+j), first, second)
			})
		}
	}
}

func runPair(t *testing.T, seed uint64, first, second event) {
	s := newScript(t, seed, func(o *Options) {
		o.Clients, o.EtcdUsers, o.SessionTimeout, o.Think = 2, 2, 4000, 100*Millisecond
	})
	for _, c := range s.clients {
		c.idle = false
		c.scheduleRequest()
	}
	m := &mover{World: s.World}
	m.put()
	s.await("the first put",
		func() bool { return len(m.puts) > 0 && m.puts[0].Result.Revision > 0 })
	for _, e := range []event{first, second} {
		// The event meets puts of every server that the leader has proposed but not committed.
		last := s.currentLeader().rep.Applied()
		for _, h := range s.hosts {
			for range 3 {
				m.putAt(h)
			}
		}
		s.await("proposals", func() bool { return s.someFollower().store.Log().Last() > last+3 })
		e.happen(s)
		s.await("service", s.allServing)
		s.checkEveryServerWorks(m)
	}
	m.ended = true
	s.finish()
	m.verify(t)
}

// checkEveryServerWorks resumes a session, writes and reads at each server. An unknown session
// must be reported as expired, for which the leader asks a quorum.
func (s *script) checkEveryServerWorks(m *mover) {
	s.t.Helper()
	c := s.clients[0]
	c.disconnect("forgets")
	before := c.expired
	c.resetSession()
	c.session, c.passwd = 1<<20, password(1<<20)
	s.await("an expired session", func() bool { return c.expired > before })
	for _, h := range s.hosts {
		s.move(c, h)
		k := keyScript{s}
		k.awaitKeys(replica.KeysEqual, h)
		put := m.putAt(h)
		s.await("a put", func() bool { return put.Result.Revision > 0 || put.Err != nil })
		read := k.call(h, replica.Call{Kind: replica.ReadIndex})
		if put.Err != nil || read.Err != nil {
			s.t.Fatalf("server %d: put: %v, read: %v; want no errors", h.id, put.Err, read.Err)
		}
	}
}
