package sim

import (
	"flag"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// The scenarios in this file interrupt a server between two writes that belong together: the file
// of a proposed configuration, and the log or snapshot with its transaction.

var interruptedFlag = flag.Int("sim.interrupted", 12, "number of seeds for interrupted reconfigurations")

// newReconfigScript returns three voters that have committed a write. The third one leads, and has
// the client.
func newReconfigScript(t testing.TB, seed uint64, change func(*Options)) *script {
	t.Helper()
	s := newScript(t, seed, func(o *Options) {
		withReconfig(o)
		if change != nil {
			change(o)
		}
	})
	s.makeLeader(s.hosts[2])
	s.move(s.clients[0], s.hosts[2])
	s.write(s.clients[0], 0)
	s.RunUntil(s.now + Second)
	return s
}

// crashAfterSave cuts the power of each server when it has saved a proposal. The write that was to
// follow is lost.
func (s *script) crashAfterSave(hosts ...*Host) {
	s.t.Helper()
	hasSaved := func(h *Host) bool { return h.up && h.lastSeenConfig != nil }
	for range hosts {
		s.await("a saved proposal", func() bool { return slices.ContainsFunc(hosts, hasSaved) })
		hosts[slices.IndexFunc(hosts, hasSaved)].stop(true)
	}
}

// requireVoters checks the configuration in force on a server.
func (s *script) requireVoters(h *Host, want int) {
	s.t.Helper()
	if got := h.m.Config().Voters(); got.Len() != want {
		s.t.Fatalf("server %d has the voters %v, want %d of them:%s", h.id, got, want, s.describe())
	}
}

func (h *Host) leads() bool { return h.up && h.m.Serving() && h.m.State() == proto.Leading }

// A leader saves a proposal that makes it the only voter, and crashes before it has logged that.
// After a restart it must not commit the proposal. A follower could catch up with its history, miss
// NEWLEADER, and be elected by the old voters.
func unloggedProposalIsNotCommitted(t testing.TB) {
	s := newReconfigScript(t, 1, nil)
	proposer := s.hosts[2]
	s.Isolate(proposer, false, true)
	s.clients[0].requestMembers(proposer)
	s.crashAfterSave(proposer)
	for _, h := range s.others(proposer) {
		h.Crash(false)
	}
	s.HealAll()
	for _, h := range s.hosts {
		h.start()
	}
	s.await("service", s.allServing)
	s.makeLeader(proposer)
	s.requireVoters(proposer, 3)
	s.finish()
}

// The proposer of a removal has not logged it, and catches up with the next leader, but loses that
// leader just before NEWLEADER. It has the newest history then, and wins the election. The removal
// must stay failed.
func unloggedProposalAfterInterruptedSync(t testing.TB) {
	s := newReconfigScript(t, 1, nil)
	other, next, proposer, c := s.hosts[0], s.hosts[1], s.hosts[2], s.clients[0]
	s.Isolate(proposer, true, true)
	c.requestMembers(proposer, other)
	s.crashAfterSave(proposer)
	s.awaitAnotherLeader(proposer)
	s.await("service", s.allServing)
	s.makeLeader(next)
	s.write(c, 1)
	s.RunUntil(s.now + Second)

	s.HealAll()
	s.hooks.packet = func(at *Host, p *proto.QuorumPacket) {
		if at == proposer && p.Type == proto.PacketCommit && p.Zxid == next.logged {
			s.hooks.packet = nil
			s.Isolate(next, true, true)
			s.breakLink(proposer)
			next.Crash(false)
		}
	}
	proposer.start()
	s.await("the proposer as the leader", proposer.leads)
	s.requireVoters(proposer, 3)
	s.finish()
}

// No server has logged a proposal, and its quorum is gone. The old voters must elect a leader.
func unloggedProposalBlocksNoElection(t testing.TB) {
	s := newReconfigScript(t, 1, nil)
	needed, follower, proposer := s.hosts[0], s.hosts[1], s.hosts[2]
	s.Cut(proposer.node, needed.node)
	proposer.HangDisk(40 * s.o.Latency) // so the proposal reaches the follower before the crash
	s.clients[0].requestMembers(proposer, needed)
	s.crashAfterSave(proposer, follower)
	needed.Crash(false)
	s.HealAll()
	proposer.start()
	follower.start()
	s.await("service", s.allServing)
	s.write(s.clients[0], 0)
	s.finish()
}

// The next leader truncates a removal from the log of its proposer, and fails before NEWLEADER. The
// proposer must not take the removal into the next election.
func truncatedProposalIsForgotten(t testing.TB) {
	s := newReconfigScript(t, 1, nil)
	other, next, proposer := s.hosts[0], s.hosts[1], s.hosts[2]
	s.Isolate(proposer, true, true)
	s.clients[0].requestMembers(proposer, other)
	s.await("the proposal", func() bool { return proposer.m.LastSeen() != nil })
	s.RunUntil(s.now + 10*s.o.Fsync)
	proposer.Crash(false)

	// Without a new transaction, the next leader sends TRUNC and not a snapshot.
	s.await("the next epoch", func() bool { return next.entered > proposer.entered })
	next.HangDisk(Second)
	s.HealAll()
	s.onceBefore(proposer, proto.PacketTrunc, func() {
		s.Isolate(next, true, true)
		s.breakLink(proposer)
	})
	proposer.start()
	s.await("the truncation", func() bool { return s.check.counts["truncations"] > 0 })
	s.await("the election", func() bool { return proposer.m.State() == proto.Looking })
	s.RunUntil(s.now + 10*s.o.Fsync)
	if got := proposedVersion(proposer.config, proposer.lastSeenConfig); got != 0 {
		t.Fatalf("configuration %s is still proposed, want none", lazyZxid(got))
	}
	s.finish()
}

// A proposer has logged a removal, and gets a snapshot of a history without it. It crashes before
// the snapshot is on disk, so its log still has the transaction, and it must still know the
// proposal. Otherwise it could commit that transaction without changing the members.
func loggedProposalOutlastsInterruptedSnapshot(t testing.TB) {
	s := newReconfigScript(t, 1, func(o *Options) { o.SnapSync = true })
	proposer := s.hosts[2]
	s.proposeAlone(proposer, s.hosts[0])
	want := proposer.m.LastSeen().Version
	s.HealAll()
	s.await("the snapshot", func() bool {
		return len(proposer.writes) > 0 && proposer.writes[0].Kind == zab.InstallSnapshot
	})
	proposer.stop(true)
	proposer.start()
	if got := proposedVersion(proposer.m.Config(), proposer.m.LastSeen()); got != want {
		t.Fatalf("the proposed configuration is %s, want %s", lazyZxid(got), lazyZxid(want))
	}
	s.finish()
}

// A server that serves reads without a leader must not forget the proposal in its log.
func readOnlyServerKeepsProposal(t testing.TB) {
	s := newReconfigScript(t, 1, func(o *Options) { o.ReadOnly = true })
	proposer := s.hosts[2]
	s.proposeAlone(proposer, s.hosts[0])
	s.await("service without a leader", proposer.m.ReadOnly)
	s.RunUntil(s.now + Second)
	got := string(proposer.rep.Tree().Lookup("/zookeeper/config").Data())
	if want := proposer.m.LastSeen().String(); got != want {
		t.Fatalf("the history ends with the configuration %q, want %q", got, want)
	}
	s.finish()
}

// Reconfigurations follow each other while servers crash right after they have saved a
// configuration, and links break just before NEWLEADER. Random faults rarely hit these moments.
func interruptedReconfigs(t testing.TB) {
	for seed := range variants(t, uint64(*interruptedFlag)) {
		s := newScript(t, seed+1, func(o *Options) {
			withReconfig(o)
			o.Voters = 3 + int(seed%3)
			o.SnapSync = seed%2 == 0
			o.ReadOnly = seed%5 == 0
		})
		s.hooks.packet = func(at *Host, p *proto.QuorumPacket) {
			endsHistory := p.Type == proto.PacketCommit || p.Type == proto.PacketTrunc
			if endsHistory && !at.m.Serving() && at.leaderLink != nil && s.chance(4) {
				at.leaderLink.e.closeWithoutReset()
			}
		}
		for range 15 {
			s.requestRandomMembers()
			s.crashAfterRandomSaves(3 * Second)
			s.HealAll()
		}
		s.hooks.packet = nil
		require.NoError(t, s.Err())
		s.finish()
	}
}

// requestRandomMembers asks for some of the servers as members, and may cut one server off.
func (s *script) requestRandomMembers() {
	members := []*Host{s.hosts[s.intn(len(s.hosts))]}
	for _, h := range s.others(members[0]) {
		if s.chance(2) {
			members = append(members, h)
		}
	}
	if s.chance(2) {
		s.Isolate(s.hosts[s.intn(len(s.hosts))], s.chance(2), true)
	}
	if c := s.clients[0]; c.ready {
		c.requestMembers(members...)
	}
}

// crashAfterRandomSaves runs for the time d. A server that saves a configuration may crash before
// its next write, and starts again soon.
func (s *script) crashAfterRandomSaves(d Time) {
	saved := make([]*quorum.Config, len(s.hosts))
	s.Await(d, func() bool {
		for i, h := range s.hosts {
			hasSaved := h.up && h.lastSeenConfig != nil && h.lastSeenConfig != saved[i]
			saved[i] = h.lastSeenConfig
			if hasSaved && s.chance(3) {
				h.stop(s.chance(2))
				s.after(Time(s.intn(int(Second))), h.start)
			}
		}
		return false
	})
}
