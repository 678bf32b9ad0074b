package replica_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/zab"
)

// The backlog of an observer takes no memory for what the log of its master has.
func TestMasterSendsBacklogFromItsLogAsFarAsThatIsDurable(t *testing.T) {
	e := trioWithMaster(t, func(o *nodeOptions) { o.SendWindow, o.LogSync = 1<<20, true })
	master, leader := e.nodes[1], e.nodes[3]
	cutBetween(e.linkCut, 1, 4)
	master.do(func() { master.Congested(4) })
	leader.connect()
	durable := master.r.Applied()
	master.diskHangs = true
	leader.connect()
	master.sent = nil
	master.do(func() { master.BatchSent(4) })
	var got []string
	for _, m := range master.sent {
		if m.LogThrough != 0 {
			got = append(got, fmt.Sprint("log ", m.LogThrough))
		} else if m.Packet.Type == proto.PacketInform {
			got = append(got, fmt.Sprint("memory ", m.Packet.Zxid))
		}
	}
	assert.Equal(t, fmt.Sprintf("[log %v memory %v]", durable, durable+1), fmt.Sprint(got),
		"backlog")
}

func TestMemberThatCannotTruncateGetsASnapshot(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[3]
	n.connect()
	cutBetween(e.linkCut, 3, 1, 2)
	cutBetween(e.meshCut, 3, 1, 2)
	n.connect() // only this server has the transaction
	e.pass(2 * tickTime)
	leader := e.nodes[2]

	e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
		n.diskHangs = n.diskHangs || p.Type == proto.PacketTrunc
		return true
	}
	clear(e.linkCut)
	clear(e.meshCut)
	e.wantAfter("truncates", 0, 2*tickTime, func() bool { return len(n.unwritten) > 0 })
	n.unwritten, n.diskHangs = nil, false
	n.do(n.CannotTruncate)
	e.pass(tickTime)
	e.wantLeader(2, 3)
	assert.True(t, leader.count(proto.PacketSnap, 3) > 0, "snapshots")
	leader.connect()
	assert.Equal(t, 2, n.r.Sessions().Len(), "sessions")
}

func TestLearnerTellsTheVersionOfItsConfiguration(t *testing.T) {
	for reconfig, want := range map[bool]int64{false: 0, true: 5} {
		e := stoppedCluster(t, "vvv", func(o *nodeOptions) { o.Reconfig = reconfig })
		e.config.Version = 5
		n := e.add(1)
		e.add(2)
		e.pass(tickTime)
		info, err := proto.DecodeLearnerInfo(n.sent[0].Packet.Data)
		require.NoError(e.t, err)
		assert.Equal(t, want, int64(info.ConfigVersion), "version")
	}
}

// ZooKeeper would take the keys behind the tree for the next packet.
func TestSnapshotHasKeysOnlyForLearnersThatTakeThem(t *testing.T) {
	e := stoppedCluster(t, "vvv", trioWithoutEtcd(1), func(o *nodeOptions) { o.SnapSync = true })
	leader, hasKeys := e.add(3), map[proto.ServerID]bool{}
	leader.io = snapshotSpy{nodeIO{leader}, hasKeys}
	e.add(1)
	e.add(2)
	e.pass(tickTime)
	assert.Equal(t, "map[1:false 2:true]", fmt.Sprint(hasKeys), "snapshots with keys")
}

// snapshotSpy records for each learner whether its snapshot has keys.
type snapshotSpy struct {
	nodeIO
	hasKeys map[proto.ServerID]bool
}

func (o snapshotSpy) SendMessages(messages []zab.Message) error {
	for _, s := range o.n.TakeSnapshots() {
		o.hasKeys[s.To] = s.Etcd
		o.n.snapshots = append(o.n.snapshots, s)
	}
	return o.nodeIO.SendMessages(messages)
}

func TestMemberThatJoinsAnEmptyEnsembleHasSeenNoCommit(t *testing.T) {
	e := stoppedCluster(t, "vvv")
	e.add(1)
	e.await(tickTime, e.add(2).Serving)
	late := e.add(3)
	e.await(tickTime, late.Serving)
	assert.Equal(t, "no commit in epoch 1", late.VotingRecord().LastVoters, "voters")
	late.connect()
	assert.Equal(t, "1 2 3", late.VotingRecord().LastVoters, "voters after a commit")
}
