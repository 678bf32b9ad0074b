package zab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// After an import or a restore, the members are at a zxid that no log has.
func TestLearnerAtTheLeadersFirstZxidGetsNoSnapshot(t *testing.T) {
	imported := proto.MakeZxid(1, 77)
	for _, c := range []struct {
		commits int
		learner peer
		want    proto.PacketType
	}{
		{0, peer{last: imported, checksTruncation: true}, proto.PacketDiff},
		{DefaultCommitLogSize, peer{last: imported, checksTruncation: true}, proto.PacketDiff},
		{DefaultCommitLogSize + 1, peer{last: imported, checksTruncation: true}, proto.PacketSnap},
		{DefaultCommitLogSize + 1, peer{checksTruncation: true}, proto.PacketSnap},
		{0, peer{last: imported - 1, checksTruncation: true}, proto.PacketSnap},
		{0, peer{last: imported}, proto.PacketSnap},
	} {
		l := &Leader{o: LeaderOptions{Last: imported}, epoch: 2, log: NewCommitLog(0)}
		l.applied = l.epochStart()
		for range c.commits {
			l.applied++
			require.NoError(t, l.log.Append(Txn{Zxid: l.applied}))
		}
		h := l.localHistory()
		plan, _, _ := h.plan(&c.learner)
		assert.Equal(t, c.want, plan.op, "learner at %v after %d commits", c.learner.last, c.commits)
	}
}
