package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"zebu/mvcc"
	"zebu/replica"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// TestWriteInFlightWaitsUntilTimeout checks that silence of the leader does not end a write that
// the loop has. A client could not repeat it, and it may still succeed.
func TestWriteInFlightWaitsUntilTimeout(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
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
	})
}

// A follower whose peers hang must not let its etcd clients wait for syncLimit. It refuses a write
// in such a way that clientv3 retries it elsewhere.
func TestFollowerThatHearsNobody(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, follower, third := startHangingEnsemble(t)
		c := goClientOf(t, follower.Server)
		must.Get(c.Put(t.Context(), "k", ""))(t)
		leader.hangLoop(t, false)
		third.hangLoop(t, false)
		began := time.Now()
		wait.Until(t, "a status without a leader", func() bool {
			return must.Get(c.Status(t.Context(), c.Endpoints()[0]))(t).Leader == 0
		})
		conn := must.Get(grpc.NewClient("passthrough:///"+c.Endpoints()[0], // without retries
			grpc.WithContextDialer(memnet.Dial),
			grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
		defer conn.Close()
		asGoClient := metadata.AppendToOutgoingContext(t.Context(), "client-api-version", "3.6")
		_, err := pb.NewKVClient(conn).Put(asGoClient, &pb.PutRequest{Key: []byte("k")})
		assert.ErrorContains(t, err, "there is no connection available")
		assert.Less(t, time.Since(began), 10*time.Second, "syncLimit")
	})
}
