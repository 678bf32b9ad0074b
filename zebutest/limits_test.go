package zebutest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/protobuf/types/known/emptypb"

	"zebu/zebutest"
)

// dialLimited returns an etcd client. A user's password is the same as its name.
func dialLimited(t *testing.T, s *zebutest.Server, user string) (context.Context, *clientv3.Client) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	c, err := clientv3.New(clientv3.Config{
		Endpoints: s.EtcdEndpoints(),
		Username:  user,
		Password:  user,
		Logger:    zap.NewNop(),
	})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return ctx, c
}

func TestNewEtcdWatchesWait(t *testing.T) {
	ctx, c := dialLimited(t, zebutest.Start(t, "zebu.limit.address.requestsPerSecond=50"), "")
	begin := time.Now()
	for range 61 {
		if r := <-c.Watch(ctx, "k", clientv3.WithCreatedNotify()); !r.Created {
			t.Fatalf("got %v, want the notice that the watch was created", r.Err())
		}
	}
	if took := time.Since(begin); took < 190*time.Millisecond {
		t.Errorf("ten watches beyond the burst took %v", took)
	}
}

func TestConnectionsOfAnEtcdUserShareARate(t *testing.T) {
	s := zebutest.Start(t, "zebu.limit.identity.bytesPerSecond=1000")
	ctx, anonymous := dialLimited(t, s, "")
	_, putErr := anonymous.Put(ctx, "k", string(make([]byte, 500_000)))
	_, userErr := anonymous.UserAdd(ctx, "root", "root")
	_, roleErr := anonymous.UserGrantRole(ctx, "root", "root")
	_, authErr := anonymous.AuthEnable(ctx)
	require.NoError(t, errors.Join(putErr, userErr, roleErr, authErr))
	for _, want := range []error{nil, rpctypes.ErrTooManyRequests} {
		_, root := dialLimited(t, s, "root")
		_, err := root.Get(ctx, "k")
		assert.ErrorIs(t, err, want)
	}
}

func TestRangeStreamCountsForTheRate(t *testing.T) {
	s := zebutest.Start(t, "zebu.limit.identity.bytesPerSecond=1000")
	ctx, anonymous := dialLimited(t, s, "")
	_, putErr := anonymous.Put(ctx, "k", string(make([]byte, 500_000)))
	_, userErr := anonymous.UserAdd(ctx, "root", "root")
	_, roleErr := anonymous.UserGrantRole(ctx, "root", "root")
	_, authErr := anonymous.AuthEnable(ctx)
	require.NoError(t, errors.Join(putErr, userErr, roleErr, authErr))
	_, root := dialLimited(t, s, "root")
	// The stream has one message, so it looks like a unary call.
	err := root.ActiveConnection().Invoke(ctx, "/etcdserverpb.KV/RangeStream",
		&pb.RangeRequest{Key: []byte("k")}, &emptypb.Empty{})
	require.NoError(t, err)
	_, err = root.Get(ctx, "k")
	assert.ErrorIs(t, err, rpctypes.ErrTooManyRequests, "the next range")
}

func TestBothAPIsShareTheRateOfAnAddress(t *testing.T) {
	for setting, operations := range map[string]int{
		"zebu.limit.address.requestsPerSecond=1": 120,
		"zebu.limit.address.bytesPerSecond=100":  1,
	} {
		s := zebutest.Start(t, setting)
		ctx, c := dialLimited(t, s, "")
		lease, err := c.Grant(ctx, 60)
		require.NoError(t, err)
		gets := make([]clientv3.Op, operations)
		for i := range gets {
			gets[i] = clientv3.OpGet(string(make([]byte, 20_000/operations)))
		}
		_, err = c.Txn(ctx).Then(gets...).Commit()
		require.NoError(t, err)
		_, err = c.Put(ctx, "k", "v")
		assert.ErrorIs(t, err, rpctypes.ErrTooManyRequests, "%s: put", setting)
		_, keepErr := c.KeepAliveOnce(ctx, lease.ID)
		_, revokeErr := c.Revoke(ctx, lease.ID)
		_, statusErr := c.Status(ctx, s.EtcdEndpoints()[0])
		assert.NoError(t, errors.Join(keepErr, revokeErr, statusErr), setting)
		z, _, err := zk.Connect([]string{s.ConnectString()}, time.Minute, zk.WithLogInfo(false))
		require.NoError(t, err)
		defer z.Close()
		_, _, err = z.Get("/")
		assert.ErrorIs(t, err, zk.ErrAPIError, "%s: get", setting)
	}
}
