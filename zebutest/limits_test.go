package zebutest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/zebutest"
)

func TestBothAPIsShareTheRateOfAnAddress(t *testing.T) {
	for setting, operations := range map[string]int{
		"zebu.limit.address.requestsPerSecond=1": 120,
		"zebu.limit.address.bytesPerSecond=100":  1,
	} {
		s := zebutest.Start(t, setting)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c, err := clientv3.New(clientv3.Config{Endpoints: s.EtcdEndpoints(), Logger: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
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
