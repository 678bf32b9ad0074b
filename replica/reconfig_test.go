package replica

import (
	"testing"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// ZooKeeper's leader sends a proposed configuration with NEWLEADER too. Only a committed one may be
// in force when the learner begins to serve.
func TestConfigOfNewLeader(t *testing.T) {
	const epoch = 2
	z := proto.MakeZxid
	for name, test := range map[string]struct {
		version   proto.Zxid
		last      proto.Zxid           // of the committed history
		then      func(l *zab.Learner) // happens in the same turn as UPTODATE
		committed bool
	}{
		"of an earlier epoch":      {version: z(1, 9), last: z(1, 8), committed: true},
		"of the start of an epoch": {version: z(epoch, 0), last: z(1, 8), committed: true},
		"committed":                {version: z(epoch, 5), last: z(epoch, 5), committed: true},
		"proposed":                 {version: z(epoch, 6), last: z(epoch, 5)},
		"proposed, and replayed at the end of the role": {
			version: z(epoch, 6),
			last:    z(epoch, 5),
			then: func(l *zab.Learner) {
				l.Synced(z(epoch, 6))
				l.LinkDown()
			},
		},
	} {
		old, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2")
		if err != nil {
			t.Fatal(err)
		}
		next := *old
		next.Version = test.version
		log := zab.NewCommitLog(10)
		o := MemberOptions{ID: 1, Committed: old, Reconfig: true}
		m := NewMember(o, New(Options{}), Disk{Log: log})
		m.leaderID, m.reconfig.fromLeader = 2, &next
		m.learner = zab.NewLearner(zab.LearnerOptions{
			ID:            1,
			Leader:        2,
			AcceptedEpoch: epoch,
			CurrentEpoch:  epoch,
			Last:          test.last,
			Log:           log,
		}, 1)
		for _, p := range []proto.QuorumPacket{
			{Type: proto.PacketLeaderInfo, Zxid: z(epoch, 0)},
			{Type: proto.PacketDiff, Zxid: test.last},
			{Type: proto.PacketProposal, Zxid: max(test.last, z(epoch, 0)) + 1, Data: []byte("txn")},
			{Type: proto.PacketNewLeader, Zxid: z(epoch, 0)},
			{Type: proto.PacketUpToDate},
		} {
			m.learner.Recv(p)
		}
		m.learner.Wrote(zab.EnterEpoch)
		if !m.learner.Serving() {
			t.Fatalf("%s: %v", name, m.learner.Ready().Ended)
		}
		if test.then != nil {
			test.then(m.learner)
		}

		m.serve(proto.NoServer)
		if got := m.Config() == &next; got != test.committed {
			t.Errorf("%s: in force: %t", name, got)
		}
	}
}

// A proposal of the current leader shows that its previous one is committed. Those of earlier
// epochs say nothing about today's members: the operator may have replaced zoo.cfg since.
func TestCommitPreviousProposal(t *testing.T) {
	const members = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2"
	static, err := quorum.ParseConfig(members)
	if err != nil {
		t.Fatal(err)
	}
	previous := proto.MakeZxid(1, 5)
	for epoch, want := range map[proto.Epoch]proto.Zxid{1: previous, 2: 0} {
		o := MemberOptions{ID: 1, Committed: static, Reconfig: true}
		m := NewMember(o, New(Options{}), Disk{AcceptedEpoch: epoch})
		m.setProposal(m.parseProposal([]byte(members + "\nversion=100000005")))
		m.commitPreviousProposal(previous + 1)
		if got := m.Config().Version; got != want {
			t.Errorf("in epoch %d the configuration is %v, want %v", epoch, got, want)
		}
	}
}
