package etcd

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestEventsOfMembers asks members that have no AdminServer.
func TestEventsOfMembers(t *testing.T) {
	level.NeedLong(t)
	zebu := peertest.Zebu(t)
	program, err := zebu.LinkAsEtcd(t.TempDir())
	require.NoError(t, err)
	members := newMembers(t, "http", 3)
	startMembers(t, program, nil, members...)
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{members[0].ClientURL}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer c.Close()

	for _, m := range members[1:] {
		require.NoError(t, m.Signal(peers.SIGSTOP))
	}
	done := make(chan struct{})
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		defer close(done)
		for writing.Err() == nil { // signals take a moment
			_, _ = c.Put(t.Context(), "/slow", "")
		}
	}()
	require.NoError(t, members[0].AwaitLog(t.Context(), "slow request"))
	for _, m := range members[1:] {
		require.NoError(t, m.Signal(peers.SIGCONT))
	}
	stop()
	<-done
	var lease *clientv3.LeaseGrantResponse
	wait.Until(t, "a lease with a key", func() bool {
		if lease, err = c.Grant(t.Context(), 1); err == nil {
			_, err = c.Put(t.Context(), "/held", "", clientv3.WithLease(lease.ID))
		}
		return err == nil
	})

	var out []byte
	defer func() { t.Logf("%s", out) }()
	for _, pattern := range []string{
		`etcd Put /slow from 127.0.0.1:\d+ took .*waiting for`,
		fmt.Sprintf(`lease %016x expired: .*1 key: /held; its client was 127.0.0.1:`, lease.ID),
		`(?s)(started at zxid.*){3}`,
	} {
		wait.Until(t, pattern, func() bool {
			out, _ = exec.Command(zebu.Binary, "events", "--server", members[0].ClientURL).CombinedOutput()
			return regexp.MustCompile(pattern).Match(out)
		})
	}
}
