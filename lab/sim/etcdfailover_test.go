package sim

import (
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
)

func init() {
	scenarios = append(scenarios, []scenario{
		{"an etcd write is found after an election", etcdWriteIsFound, []string{"EtcdWriteNotFound", "EtcdWriteGivenUp"}},
		{"an etcd write is repeated after an election", etcdWriteIsRepeated, []string{"EtcdWriteForgotten"}},
		{"an etcd write and a broken link", etcdWriteAndBrokenLink,
			[]string{"EtcdWriteRepeatedInEpoch", "EtcdWriteWaitsInEpoch", "WritesKeepFirstEpoch"}},
		{"an etcd member is removed during an election", removalIsInterrupted,
			[]string{"TransferNotForgotten"}},
		{"an etcd write in a snapshot", etcdWriteInSnapshot, []string{"EtcdWriteRepeatedAfterSnapshot"}},
		{"a replaced leader is asked about leases", replacedLeaderAndLeases, []string{"LeaseNotConfirmed", "LeaseConfirmedByAnyLearner"}},
		{"a lease that is kept alive survives its leader", leaseSurvivesItsLeader, []string{"LeasesNotRestarted"}},
		{"a keepalive for a lease that is being revoked", keepAliveMeetsExpiry,
			[]string{"KeepAliveForgotten"}},
		{"a leader is lost while it moves", leaderIsLostWhileItMoves, []string{"MoveForgotten"}},
		{"disks are nearly full", disksAreNearlyFull, nil},
		{"a user gives up a deletion with previous values", deletionIsGivenUp, nil},
	}...)
}

// newEtcdScript returns an ensemble with a first key. Its etcd user sends only what the test says.
func newEtcdScript(t testing.TB, change func(*Options)) *script {
	s := newScript(t, 1, func(o *Options) {
		o.EtcdUsers, o.SessionTimeout = 1, 60_000
		if change != nil {
			change(o)
		}
	})
	s.users[0].idle = true
	s.await("the user", func() bool { return s.users[0].op == nil })
	for _, h := range s.hosts {
		s.awaitAnswer(s.putEtcd(h), nil)
	}
	return s
}

func (s *script) putEtcd(h *Host) *etcdOp {
	s.sendEtcdRequest(s.users[0], h, replica.Propose, &pb.PutRequest{Key: []byte("k0"), Value: s.etcd.value()})
	return s.users[0].op
}

func (s *script) grant(h *Host, ttl int64) mvcc.LeaseID {
	id := int64(s.etcd.next())
	s.sendEtcdRequest(s.users[0], h, replica.Propose, &pb.LeaseGrantRequest{ID: id, TTL: ttl})
	s.awaitAnswer(s.users[0].op, nil)
	return mvcc.LeaseID(id)
}

func (s *script) askAboutLease(h *Host, kind replica.CallKind, id mvcc.LeaseID) *etcdOp {
	op := &etcdOp{kind: kind}
	s.users[0].send(h, op, id)
	return op
}

func (s *script) awaitAnswer(op *etcdOp, want error) {
	s.t.Helper()
	s.await("an answer", func() bool { return op.user.op != op })
	if s.Err() != nil || op.call.Err != want {
		s.t.Fatalf("the answer is %v, want %v (%v)", op.call.Err, want, s.Err())
	}
}

// onceBefore calls do once, before server h receives a packet of a type.
func (s *script) onceBefore(h *Host, t proto.PacketType, do func()) {
	s.hooks.packet = func(at *Host, p *proto.QuorumPacket) {
		if at == h && p.Type == t {
			s.hooks.packet = nil
			do()
		}
	}
}

// suspendApart suspends two machines. When they resume, they reach only each other.
func (s *script) suspendApart(a, b *Host) {
	for _, h := range []*Host{a, b} {
		h.Suspend()
		s.Isolate(h, true, true)
	}
	s.Heal(a.node, b.node)
	s.Heal(b.node, a.node)
}

func (s *script) finishEtcd() {
	s.t.Helper()
	s.users[0].idle = false
	s.users[0].start()
	s.finish()
}

// The leader dies when its followers have the proposal.
func etcdWriteIsFound(t testing.TB) {
	s := newEtcdScript(t, nil)
	leader := s.currentLeader()
	h := s.others(leader)[0]
	s.onceBefore(h, proto.PacketProposal, func() { s.after(0, func() { leader.Crash(false) }) })
	s.awaitAnswer(s.putEtcd(h), nil)
	s.finishEtcd()
}

// The server completes the response although nobody waits for it, because only that releases the
// view of the storage.
func deletionIsGivenUp(t testing.TB) {
	s := newEtcdScript(t, nil)
	user, deletion := s.users[0], &pb.DeleteRangeRequest{Key: []byte("k0"), PrevKv: true}
	s.sendEtcdRequest(user, s.currentLeader(), replica.Propose, deletion)
	op := user.op
	user.op = nil
	s.await("the answer", func() bool { return op.isAnswered })
	s.finishEtcd()
}

// A leader that is cut off logs a write. Later it must remove it from its log.
func etcdWriteIsRepeated(t testing.TB) {
	s := newEtcdScript(t, nil)
	leader := s.currentLeader()
	s.Isolate(leader, true, true)
	op := s.putEtcd(leader)
	s.awaitAnotherLeader(leader)
	s.await("the end of its role", func() bool { return !leader.m.Serving() })
	s.HealAll()
	s.awaitAnswer(op, mvcc.ErrNoLeader)
	s.finishEtcd()
}

// An observer loses its link and returns to the same leader. The first time, the leader has not
// received its write. The second time, it commits the write only after the return.
func etcdWriteAndBrokenLink(t testing.TB) {
	s := newEtcdScript(t, func(o *Options) { o.Observers, o.SyncLimit, o.Fsync = 1, 50, Millisecond })
	leader, h := s.currentLeader(), s.hosts[3]
	s.Cut(h.node, leader.node)
	op := s.putEtcd(h)
	s.RunUntil(s.now + 10*Millisecond)
	h.leaderLink.e.closeWithoutReset()
	h.leaderLink.onClose()
	s.HealAll()
	s.awaitAnswer(op, mvcc.ErrNoLeader)

	// The followers' acknowledgements are late, but the leader does not lose them.
	for _, f := range s.others(leader)[:2] {
		s.Cut(f.node, leader.node)
	}
	op = s.putEtcd(h)
	proposed := leader.rep.Proposed()
	s.await("the proposal", func() bool { return leader.rep.Proposed() > proposed })
	s.breakLink(h)
	s.await("the end of the role", func() bool { return !h.m.Serving() })
	s.await("the return", h.m.Serving)
	s.HealAll()
	s.awaitAnswer(op, nil)
	s.finishEtcd()
}

// The leader dies when its followers have the proposal of a removal. The next leader commits it, so
// the call must not be refused.
func removalIsInterrupted(t testing.TB) {
	s := newEtcdScript(t, func(o *Options) { o.Voters, o.allEtcd, o.Reconfigure = 5, true, Second })
	leader := s.currentLeader()
	h, removed := s.others(leader)[3], s.others(leader)[0]
	s.onceBefore(h, proto.PacketProposal, func() { s.after(0, func() { leader.Crash(false) }) })
	removal := &replica.Reconfiguration{Leaving: fmt.Sprint(removed.id)}
	op := h.administer(&replica.Call{Reconfig: removal})
	s.await("an answer", func() bool { return op.isAnswered })
	s.finishEtcd()
}

// A write is committed, but its server gets it only in the snapshot of the next leader.
func etcdWriteInSnapshot(t testing.TB) {
	s := newEtcdScript(t, func(o *Options) { o.SnapSync = true })
	leader := s.currentLeader()
	h, other := s.others(leader)[0], s.others(leader)[1]
	s.Cut(leader.node, h.node)
	before := other.rep.Etcd().Revision()
	op := s.putEtcd(h)
	s.await("the commit", func() bool { return other.rep.Etcd().Revision() > before })
	leader.Crash(true)
	s.awaitAnswer(op, mvcc.ErrUnknown)
	s.finishEtcd()
}

// The machines of the leader and of one of its four followers are suspended with their clocks. When
// they resume, one lease has expired under the next leader, and another one has been granted.
func replacedLeaderAndLeases(t testing.TB) {
	for i, kind := range []replica.CallKind{replica.Renew, replica.Remaining, replica.Renew} {
		s := newEtcdScript(t, func(o *Options) { o.Voters = 5 })
		old := s.currentLeader()
		follower, rest := s.others(old)[0], s.others(old)[1:]
		id := s.grant(old, 2)
		s.suspendApart(old, follower)
		s.awaitAnotherLeader(old)
		s.await("the end of the lease", func() bool { return s.allServing() && leasesEnded(rest) })
		asked := follower
		if i == 2 {
			id, asked = s.grant(rest[0], 5), old
		}
		old.Resume()
		follower.Resume()
		op := s.askAboutLease(asked, kind, id)
		s.await("an answer", func() bool { return op.user.op != op })
		s.finishEtcd()
	}
}

func leaseSurvivesItsLeader(t testing.TB) {
	s := newEtcdScript(t, nil)
	leader := s.currentLeader()
	h := s.others(leader)[0]
	id := s.grant(h, 4)
	for i := range 8 {
		if i == 3 {
			leader.Crash(true)
		}
		op := s.askAboutLease(h, replica.Renew, id)
		s.await("an answer", func() bool { return op.user.op != op })
		if op.call.Err == nil && op.call.Value != 4 {
			t.Fatalf("keepalive %d was answered with %d", i, op.call.Value)
		}
		s.RunUntil(s.now + Second)
	}
	s.finishEtcd()
}

// A keepalive arrives when the revocation of its lease is proposed. The commit must answer it.
func keepAliveMeetsExpiry(t testing.TB) {
	s := newEtcdScript(t, nil)
	leader := s.currentLeader()
	id := s.grant(leader, 1)
	proposed := leader.rep.Proposed()
	s.await("the revocation", func() bool { return leader.rep.Proposed() > proposed })
	op := s.askAboutLease(leader, replica.Renew, id)
	s.awaitAnswer(op, nil)
	if op.call.Value != 0 {
		t.Errorf("got a TTL of %d s, want 0", op.call.Value)
	}
	s.finishEtcd()
}

// A leader waits for its successor to catch up, and loses its followers. The move must fail.
func leaderIsLostWhileItMoves(t testing.TB) {
	s := newEtcdScript(t, nil)
	leader := s.currentLeader()
	s.Isolate(leader, true, true)
	s.putEtcd(leader)
	move := &replica.Call{Transfer: &replica.Transfer{To: s.others(leader)[0].id}}
	op := leader.administer(move)
	avoid := func(on bool) { leader.input(func() { leader.m.AvoidLeading(replica.Stopping, on) }) }
	avoid(true) // so it does not wait for its quorum
	s.await("an answer", func() bool { return op.isAnswered })
	avoid(false)
	if op.call.Err == nil {
		t.Error("got a successful move, want an error")
	}
	s.finishEtcd()
}

func disksAreNearlyFull(t testing.TB) {
	s := newEtcdScript(t, nil)
	setLow := func(h *Host, low bool) { h.input(func() { h.m.SetLowOnSpace(low) }) }
	requireSpace := func(want replica.SpaceState) {
		t.Helper()
		s.RunUntil(s.now + 3*Second)
		for _, h := range s.hosts {
			if h.up && (!h.m.Serving() || h.m.Space() != want) {
				t.Fatalf("server %d has the state %d, want %d: %s", h.id, h.m.Space(), want, s.describe())
			}
		}
	}
	first := s.currentLeader()
	setLow(first, true)
	requireSpace(replica.SpaceEnough)
	leader := s.currentLeader()
	if leader == first {
		t.Fatal("a leader that is low on space still leads")
	}
	third := s.hosts[3-first.index-leader.index]
	setLow(third, true)
	requireSpace(replica.SpaceExhausted)
	setLow(third, false)
	requireSpace(replica.SpaceEnough)
	third.Crash(false)
	requireSpace(replica.SpaceExhausted)
	setLow(first, false)
	requireSpace(replica.SpaceEnough)
	s.finishEtcd()
}
