package etcd

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"zebu/internal/dev/peers"
	"zebu/internal/dev/peertest"
	"zebu/internal/dev/wait"
)

// TestFollowerThatHearsNobody pauses all other members. The follower must not let its etcd clients
// wait for syncLimit. It must refuse a write in such a way that clientv3 repeats it elsewhere.
func TestFollowerThatHearsNobody(t *testing.T) {
	t.Parallel()
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))
	e.Lines = append(e.Lines, "syncLimit=200")
	e.Start(1, 2, 3)
	follower := e.Member(e.Leader()%3 + 1)
	c := etcdClient(e, follower.ID)
	awaitSuccess(t, "a put", func(ctx context.Context) error {
		_, err := c.Put(ctx, "k", "")
		return err
	})
	for _, m := range e.Members {
		if m == follower {
			continue
		}
		require.NoError(t, m.Server.Signal(peers.SIGSTOP))
		defer m.Server.Signal(peers.SIGCONT)
	}
	wait.Until(t, "a status without a leader", func() bool {
		st, err := c.Status(t.Context(), follower.EtcdAddr())
		return err == nil && st.Leader == 0
	})
	// clientv3 would repeat the put.
	conn, err := grpc.NewClient(follower.EtcdAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	asGoClient := metadata.AppendToOutgoingContext(t.Context(), "client-api-version", "3.6")
	_, err = pb.NewKVClient(conn).Put(asGoClient, &pb.PutRequest{Key: []byte("k")})
	assert.ErrorContains(t, err, "there is no connection available", "put")
}
