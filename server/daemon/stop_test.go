package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"golang.org/x/sync/errgroup"

	"zebu/proto"
	"zebu/server/etcdmember"
	"zebu/test/harness/freeport"
	"zebu/test/harness/wait"
	"zebu/test/harness/zoocfg"
)

// testMember is a running member of an ensemble.
type testMember struct {
	*Daemon
	admin, etcd string
	logs        *observer.ObservedLogs
	stop        func() // returns when the member has stopped
}

// startEnsemble starts three members, and returns when they serve.
func startEnsemble(t *testing.T) (all []*testMember) {
	base, err := freeport.NextRange(15)
	require.NoError(t, err)
	text := "initLimit=10\nsyncLimit=5\nforceSync=no\npreAllocSize=1024\nadmin.serverAddress=127.0.0.1\n"
	for i := range 3 {
		p := base + 5*i
		text += fmt.Sprintf("server.%d=127.0.0.1:%d:%d;127.0.0.1:%d\n", i+1, p, p+1, p+2)
	}
	for i := range 3 {
		dir, p := t.TempDir(), base+5*i
		own := fmt.Sprintf("dataDir=%s\nadmin.serverPort=%d\netcd.clientPort=%d\n", dir, p+3, p+4)
		core, logs := observer.New(zap.InfoLevel)
		cfg := zoocfg.LoadMember(t, dir, i+1, text+own+superDigest)
		d, err := Open(Options{Config: cfg, Log: zap.New(core)})
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			assert.NoError(t, d.Run(ctx))
		})
		t.Cleanup(running.Wait)
		all = append(all, &testMember{
			Daemon: d,
			admin:  fmt.Sprint("127.0.0.1:", p+3),
			etcd:   fmt.Sprint("127.0.0.1:", p+4),
			logs:   logs,
			stop:   func() { cancel(); running.Wait() },
		})
	}
	awaitLeader(t, all)
	return all
}

// awaitLeader returns the leader once all members follow it.
func awaitLeader(t *testing.T, all []*testMember) *testMember {
	t.Helper()
	var leader proto.ServerID
	wait.Until(t, "a leader", func() bool {
		_, leader = all[0].server.Term()
		for _, m := range all {
			if _, id := m.server.Term(); id == proto.NoServer || id != leader {
				return false
			}
		}
		return true
	})
	return all[leader-1]
}

func TestStopFailsNoEtcdWrite(t *testing.T) {
	all := startEnsemble(t)
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{all[0].etcd, all[1].etcd, all[2].etcd},
		Logger:    zap.NewNop(),
	})
	require.NoError(t, err)
	defer c.Close()
	var puts atomic.Int64
	var done atomic.Bool
	var writers sync.WaitGroup
	defer writers.Wait()
	defer done.Store(true)
	for range 8 {
		writers.Go(func() {
			for kv := pb.NewKVClient(c.ActiveConnection()); !done.Load(); puts.Add(1) {
				_, err := kv.Put(t.Context(), &pb.PutRequest{Key: []byte("k")})
				assert.NoError(t, err)
			}
		})
	}
	wait.Until(t, "writes", func() bool { return puts.Load() > 100 })
	leader := awaitLeader(t, all)
	leader.stop()
	after := puts.Load()
	wait.Until(t, "more writes", func() bool { return puts.Load() > after+100 })
	ended := leader.logs.FilterMessageSnippet("stepped down as leader")
	if ended.FilterMessageSnippet("transferred leadership, because it is shutting down").Len() == 0 {
		t.Errorf("the leader has not handed over: %v", ended.All())
	}
}

func TestMoveLeaderRefusesMalformedID(t *testing.T) {
	all := startEnsemble(t)
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+all[0].admin+"/commands/move_leader?to=x", nil)
	req.Header.Set("Authorization", asSuper)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err, "to=x")
	require.Equal(t, http.StatusBadRequest, resp.StatusCode, "to=x")
	resp.Body.Close()
}

// TestServerErrorAfterRemoval checks that a failure during the stop of a removed member is not
// hidden by the removal, after which the process exits with 0.
func TestServerErrorAfterRemoval(t *testing.T) {
	errDisk := errors.New("cannot sync the log")
	for serverErr, want := range map[error]error{errDisk: errDisk, nil: etcdmember.ErrRemoved} {
		group, ctx := errgroup.WithContext(t.Context())
		group.Go(func() error { return etcdmember.ErrRemoved })
		got := goServer(group, func() error {
			<-ctx.Done()
			return serverErr
		})()
		assert.ErrorIs(t, got, want)
	}
}
