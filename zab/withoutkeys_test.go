package zab

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func TestWhichLearnerGetsTheWholeLog(t *testing.T) {
	first := proto.MakeZxid(2, 1)
	for name, c := range map[string]struct {
		lacksKeys bool
		learner   peer
		want      proto.PacketType
	}{
		"empty in the same epoch":   {true, peer{currentEpoch: 2}, proto.PacketDiff},
		"empty in an earlier epoch": {true, peer{currentEpoch: 1}, proto.PacketSnap},
		"it has an empty snapshot":  {true, peer{currentEpoch: 2, last: first - 1}, proto.PacketDiff},
		"empty in a later epoch":    {true, peer{currentEpoch: 3}, proto.PacketSnap},
		"its epoch is unknown":      {true, peer{currentEpoch: -1}, proto.PacketSnap},
		"it has a transaction":      {true, peer{currentEpoch: 1, last: 1<<32 + 1}, proto.PacketSnap},
		"the leader has keys":       {false, peer{currentEpoch: 2}, proto.PacketSnap},
	} {
		h := localHistory{log: NewCommitLog(0), applied: first, lacksKeys: c.lacksKeys}
		got := h.planFromDisk(&c.learner, LogAnswer{Next: first, Through: first})
		assert.Equal(t, c.want, got.op, name)
	}
}
