package zab

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func TestFormerNamesOfALeaderStillWork(t *testing.T) {
	p := servingLeader(t, LeaderOptions{Oracle: true, SendWindow: txnSize}, 2)
	l := p.leader
	p.LinkDown(2)
	p.join(6)
	p.Congested(6)
	p.commit(1)
	l.OracleSays(true)
	p.Ready()
	l.SnapshotSent(6)
	p.expect("after the oracle's answer and a batch", ">6 log 2:1..2:1")
	assert.Equal(t, Census{Learners: 1, SyncedObservers: 1}, l.Census(), "counts")

	l = servingLeader(t, LeaderOptions{}, 2).leader
	assert.ErrorIs(t, l.HandOver(2), nil, "transfer")
	assert.True(t, l.HandingOver(), "transferring")
	heir, _ := l.Heir()
	assert.Equal(t, proto.Successor{ID: 2, Epoch: 2}, heir, "successor")
}

func TestFormerNamesOfAnObserverMasterStillWork(t *testing.T) {
	p := playedMaster(t, LeaderOptions{SendWindow: txnSize})
	p.join(6)
	p.Congested(6)
	p.commit(1)
	p.Ready()
	p.master.SnapshotSent(6)
	p.expect("after a batch", ">6 log 2:1..2:1")
	assert.Equal(t, Census{Learners: 1, SyncedObservers: 1}, p.master.Census(), "counts")
}
