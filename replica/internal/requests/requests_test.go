package requests

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/znode"
)

func TestTransactionsThatAnswerARequest(t *testing.T) {
	creates := []proto.OpCode{
		proto.OpCreate, proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL, proto.OpError,
	}
	all := append([]proto.OpCode{
		proto.OpMulti, proto.OpReconfig, proto.OpSetData, proto.OpCloseSession, proto.OpSync,
	}, creates...)
	for op, txns := range map[proto.OpCode][]proto.OpCode{
		proto.OpSync:      nil,
		proto.OpCreateTTL: creates,
		proto.OpTryRemove: {proto.OpMulti, proto.OpError},
		proto.OpReconfig:  {proto.OpReconfig, proto.OpSetData, proto.OpError},
		proto.OpSetData:   {proto.OpSetData, proto.OpError},
	} {
		for _, txn := range all {
			got, want := CanProduce(op, txn), slices.Contains(txns, txn)
			assert.Equal(t, want, got, "%v produces %v", op, txn)
		}
	}
}

// In a multi, a createTTL without TTL flags is a create. A local session must not own its node.
func TestEphemeralCreateTTLInMulti(t *testing.T) {
	for _, flags := range []proto.CreateMode{proto.Ephemeral, proto.Persistent} {
		want := flags == proto.Ephemeral
		body := (&proto.MultiHeader{Op: proto.OpCreateTTL}).Append(nil)
		body = (&proto.CreateTTLRequest{Path: "/a", Flags: flags}).Append(body)
		body = AppendMultiEnd(body)
		assert.Equal(t, want, MakesEphemeral(proto.OpMulti, body), fmt.Sprint("flags ", flags))
	}
}

func TestErrorOfAWrite(t *testing.T) {
	failedMulti := func(code proto.ErrCode) *znode.Result {
		return &znode.Result{Type: proto.OpMulti, Err: code, Ops: []znode.OpResult{{Err: code}}}
	}
	failed := &znode.Result{Type: proto.OpError, Err: proto.ErrNoAuth}
	moved := proto.ErrSessionMoved
	assert.Equal(t, proto.OK, WriteError(proto.OpSync, nil), "sync")
	assert.Equal(t, proto.ErrNoAuth, WriteError(proto.OpDelete, failed), "delete")
	assert.Equal(t, proto.ErrNoAuth, WriteError(proto.OpMulti, failed), "whole multi")
	assert.Equal(t, proto.OK, WriteError(proto.OpMulti, failedMulti(proto.ErrNoNode)), "operation")
	assert.Equal(t, moved, WriteError(proto.OpMulti, failedMulti(moved)), "moved session")
}
