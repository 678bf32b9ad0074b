package interop

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

func TestMain(m *testing.M) { os.Exit(peertest.RunTests(m)) }

// TestBothAPIsSurviveTheLeader runs three processes of zebu. A client of each API writes and
// watches, and the leader is killed.
func TestBothAPIsSurviveTheLeader(t *testing.T) {
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	for _, m := range e.Members {
		m.EtcdPort = peertest.FreePort(t)
	}
	e.StartWithLeader(3)
	ctx, cancel := context.WithTimeout(t.Context(), peertest.RecoveryLimit)
	defer cancel()
	zkClient := peertest.Connect(t, 30*time.Second, e.Member(1).Addr())
	etcdClient, err := clientv3.New(clientv3.Config{
		Endpoints: []string{fmt.Sprint("127.0.0.1:", e.Member(2).EtcdPort)},
		Logger:    zap.NewNop(),
	})
	require.NoError(t, err)
	defer etcdClient.Close()

	zkClient.MustCreate("/node", "before", zk.FlagEphemeral)
	_, _, nodeWatch, err := zkClient.GetW("/node")
	require.NoError(t, err)
	var first *clientv3.PutResponse
	wait.NoError(t, "the first put", func() (err error) {
		first, err = etcdClient.Put(ctx, "key", "before")
		return err
	})
	keyWatch := etcdClient.Watch(ctx, "key", clientv3.WithRev(first.Header.Revision+1),
		clientv3.WithPrevKV())

	e.Kill(3)
	wait.NoError(t, "a write of the znode", func() error {
		_, err := zkClient.Set("/node", []byte("after"), -1)
		return err
	})
	zkClient.AwaitEvent(nodeWatch, zk.EventNodeDataChanged, "/node")
	wait.NoError(t, "a put of the key", func() error {
		_, err := etcdClient.Put(ctx, "key", "after")
		return err
	})
	got := <-keyWatch
	if len(got.Events) == 0 || got.Events[0].PrevKv == nil {
		t.Fatalf("got %v and the error %v, want an event with the old value", got.Events, got.Err())
	}
	change := fmt.Sprintf("%s to %s", got.Events[0].PrevKv.Value, got.Events[0].Kv.Value)
	if want := "before to after"; change != want {
		t.Errorf("the key has changed from %s, want from %s", change, want)
	}

	e.Start(3)
	e.RequireSameData()
}
