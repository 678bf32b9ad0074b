package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/mvcc"
	"zebu/replica"
)

// TestWriteInFlightWaitsUntilTimeout checks that silence of the leader does not end a write that
// the loop has. A client could not repeat it, and it may still succeed.
func TestWriteInFlightWaitsUntilTimeout(t *testing.T) {
	_, followers := splitKeyMembers(startKeyMembers(t, false))
	s := followers[0].s
	record, err := mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")}).Encode()
	require.NoError(t, err)
	c := &etcdCall{
		Call:    replica.Call{Kind: replica.Propose, Record: record},
		done:    make(chan struct{}, 1),
		timeout: time.NewTimer(0),
		checks:  1,
	}
	s.loop.do(func(loopState) { // the loop cannot answer meanwhile
		s.loop.contact.at.Store(int64(s.env.Now() - 2*leaderAbsence))
		_, err = s.callOnce(t.Context(), c)
	})
	assert.ErrorIs(t, err, rpctypes.ErrGRPCTimeout)
}
