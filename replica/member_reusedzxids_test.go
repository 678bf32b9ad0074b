package replica_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/zab"
)

func TestOnlyALearnerWithAnotherHeaderGetsASnapshot(t *testing.T) {
	for name, tt := range map[string]struct{ from, to proto.ServerID }{
		"follower":             {3, 2},
		"observer of a master": {1, 4},
	} {
		t.Run(name, func(t *testing.T) {
			e := trioWithMaster(t)
			source, n := e.nodes[tt.from], e.nodes[tt.to]
			e.nodes[3].connect()
			source.sent = nil
			n.breakLink(tt.from)
			e.pass(tickTime)
			e.wantLeader(3, tt.to)
			assert.Zero(t, source.count(proto.PacketSnap, tt.to), "snapshots with the same header")

			e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
				if h := proto.HeaderOf(p.Data); p.Type == proto.PacketDiff && h.Zxid != 0 {
					h.Time++
					p.Data = h.Append(nil)
				}
				return true
			}
			n.breakLink(tt.from)
			e.pass(2 * tickTime)
			e.wantLeader(3, tt.to)
			assert.ErrorIs(t, n.ends[len(n.ends)-1], zab.ErrOtherHistory)
			assert.Equal(t, 1, source.count(proto.PacketSnap, tt.to), "snapshots")
			assert.False(t, n.DivergedFromLeader(), "diverged after the snapshot")
		})
	}
}

func TestMemberThatNeedsASnapshotCountsForTheNextEpoch(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[3]
	n.connect()
	cutBetween(e.linkCut, 3, 1, 2)
	cutBetween(e.meshCut, 3, 1, 2)
	n.connect() // only this server has the transaction
	e.pass(2 * tickTime)

	e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
		n.diskHangs = n.diskHangs || p.Type == proto.PacketTrunc
		return true
	}
	clear(e.linkCut)
	clear(e.meshCut)
	e.wantAfter("truncates", 0, 2*tickTime, func() bool { return len(n.unwritten) > 0 })
	n.unwritten, n.diskHangs, e.nodes[2].frozen = nil, false, true
	n.do(n.CannotTruncate)
	e.pass(5 * tickTime)
	e.wantLeader(1, 1, 3)
	assert.Equal(t, 1, e.nodes[1].count(proto.PacketSnap, 3), "snapshots")
}
