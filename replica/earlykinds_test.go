package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/znode"
)

func TestOnlyEtcdRequestsThatWriteKeysAreCommittedEarly(t *testing.T) {
	var early []mvcc.Kind
	for kind := range 256 {
		body := []byte{byte(kind), 0}
		if !needsOrdinaryCommit(&znode.Request{Op: proto.OpEtcd, Body: body}) {
			early = append(early, mvcc.Kind(kind))
		}
		assert.False(t, needsOrdinaryCommit(&znode.Request{Op: proto.OpSetData, Body: body}))
	}
	assert.Equal(t, []mvcc.Kind{mvcc.KindPut, mvcc.KindDeleteRange, mvcc.KindTxn}, early)
	assert.False(t, needsOrdinaryCommit(&znode.Request{Op: proto.OpEtcd}), "without a record")
}
