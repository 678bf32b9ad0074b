package zebutest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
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
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return ctx, c
}

func TestNewEtcdWatchesWait(t *testing.T) {
	ctx, c := dialLimited(t, zebutest.Start(t, "zebu.limit.address.requestsPerSecond=50"), "")
	begin := time.Now()
	for range 61 {
		if r := <-c.Watch(ctx, "k", clientv3.WithCreatedNotify()); !r.Created {
			t.Fatal(r.Err())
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
	if err := errors.Join(putErr, userErr, roleErr, authErr); err != nil {
		t.Fatal(err)
	}
	for _, want := range []error{nil, rpctypes.ErrTooManyRequests} {
		_, root := dialLimited(t, s, "root")
		if _, err := root.Get(ctx, "k"); !errors.Is(err, want) {
			t.Errorf("got %v, expected %v", err, want)
		}
	}
}

func TestRangeStreamCountsForTheRate(t *testing.T) {
	s := zebutest.Start(t, "zebu.limit.identity.bytesPerSecond=1000")
	ctx, anonymous := dialLimited(t, s, "")
	_, putErr := anonymous.Put(ctx, "k", string(make([]byte, 500_000)))
	_, userErr := anonymous.UserAdd(ctx, "root", "root")
	_, roleErr := anonymous.UserGrantRole(ctx, "root", "root")
	_, authErr := anonymous.AuthEnable(ctx)
	if err := errors.Join(putErr, userErr, roleErr, authErr); err != nil {
		t.Fatal(err)
	}
	_, root := dialLimited(t, s, "root")
	// The stream has one message, so it looks like a unary call.
	err := root.ActiveConnection().Invoke(ctx, "/etcdserverpb.KV/RangeStream",
		&pb.RangeRequest{Key: []byte("k")}, &emptypb.Empty{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := root.Get(ctx, "k"); !errors.Is(err, rpctypes.ErrTooManyRequests) {
		t.Errorf("the next range: %v", err)
	}
}

func TestBothAPIsShareTheRateOfAnAddress(t *testing.T) {
	for setting, operations := range map[string]int{
		"zebu.limit.address.requestsPerSecond=1": 120,
		"zebu.limit.address.bytesPerSecond=100":  1,
	} {
		s := zebutest.Start(t, setting)
		ctx, c := dialLimited(t, s, "")
		lease, err := c.Grant(ctx, 60)
		if err != nil {
			t.Fatal(err)
		}
		gets := make([]clientv3.Op, operations)
		for i := range gets {
			gets[i] = clientv3.OpGet(string(make([]byte, 20_000/operations)))
		}
		if _, err := c.Txn(ctx).Then(gets...).Commit(); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Put(ctx, "k", "v"); !errors.Is(err, rpctypes.ErrTooManyRequests) {
			t.Errorf("%s: put: %v", setting, err)
		}
		_, keepErr := c.KeepAliveOnce(ctx, lease.ID)
		_, revokeErr := c.Revoke(ctx, lease.ID)
		_, statusErr := c.Status(ctx, s.EtcdEndpoints()[0])
		if err := errors.Join(keepErr, revokeErr, statusErr); err != nil {
			t.Errorf("%s: %v", setting, err)
		}
		z, _, err := zk.Connect([]string{s.ConnectString()}, time.Minute, zk.WithLogInfo(false))
		if err != nil {
			t.Fatal(err)
		}
		defer z.Close()
		if _, _, err := z.Get("/"); !errors.Is(err, zk.ErrAPIError) {
			t.Errorf("%s: get: %v", setting, err)
		}
	}
}
