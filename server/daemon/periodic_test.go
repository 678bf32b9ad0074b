package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/server/etcdmember"
	"zebu/test/harness/certstest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/wait"
)

// Without a handshake, only the daemon's poll reads the files of certificates again.
func TestIdleServerReloadsCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := conf.Default()
		cfg.DataDir = t.TempDir()
		cfg.DataLogDir = cfg.DataDir
		// A socket would stop the clock.
		cfg.Client.Addr, cfg.Etcd = conf.HostPort{}, conf.Etcd{}
		cfg.Admin.Enabled = false
		d, err := Open(Options{Config: cfg, Log: zap.NewNop()})
		require.NoError(t, err)
		root := certstest.Authority(t, "root")
		issue := func(name string) string {
			return certstest.Combined(t, certstest.Issue(t, root, ca.Request{Name: name}))
		}
		file := issue("first")
		core, logs := observer.New(zap.InfoLevel)
		options := certs.Options{KeyStore: certs.Store{Location: file}}
		source, err := certs.New(options, zap.New(core))
		require.NoError(t, err)
		d.Server().Report().TLS.Add(source)
		ctx, stop := context.WithCancel(t.Context())
		stopped := make(chan error)
		go func() { stopped <- d.Run(ctx) }()
		for _, name := range []string{"second", "the third"} {
			assert.NoError(t, os.Rename(issue(name), file))
			time.Sleep(time.Minute + time.Second)
			if got := logs.FilterField(zap.String("subject", "CN="+name)).Len(); got != 1 {
				t.Errorf("the certificate %q was loaded %d times, want once", name, got)
			}
		}
		stop()
		assert.NoError(t, <-stopped)
	})
}

func TestStopEndsWhenTheServerHangsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		start := time.Now()
		limit, end := context.WithTimeout(t.Context(), time.Minute)
		defer end()
		wait := func() error { <-limit.Done(); return nil }
		hangs := func() bool { return time.Since(start) > 5*time.Second }
		assert.ErrorIs(t, awaitStop(ctx, wait, hangs), errStopHangs)
	})
}

// A member learns the new client URL of one that restarts, although no client asks for it. A member
// that has been removed stops.
func TestEtcdMembersFollowTheirCluster(t *testing.T) {
	t.Parallel()
	port, err := freeport.NextRange(7)
	require.NoError(t, err)
	url := func(n int) string { return fmt.Sprint("http://127.0.0.1:", port+n) }
	cluster := fmt.Sprintf("m0=%s,m1=%s,m2=%s", url(0), url(1), url(2))
	var ready atomic.Int64
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	start := func(ctx context.Context, i int, clientURL string) (*EtcdMember, *Daemon, <-chan error) {
		m, d := openEtcdMember(t, fmt.Sprint("--name=m", i), "--initial-cluster="+cluster,
			"--listen-peer-urls="+url(i), "--initial-advertise-peer-urls="+url(i), "--data-dir="+dirs[i],
			"--listen-client-urls="+clientURL, "--advertise-client-urls="+clientURL)
		m.OnReady = func() { ready.Add(1) }
		ended := make(chan error, 1)
		go func() { ended <- d.Run(ctx); close(ended) }()
		t.Cleanup(func() { <-ended })
		return m, d, ended
	}
	first, firstDaemon, _ := start(t.Context(), 0, url(3))
	start(t.Context(), 1, url(4))
	ctx, stop := context.WithCancel(t.Context())
	_, _, ended := start(ctx, 2, url(5))
	wait.Until(t, "three members that are ready", func() bool { return ready.Load() == 3 })
	stop()
	<-ended
	last, _, ended := start(t.Context(), 2, url(6))
	listed := firstDaemon.Server().Members().Member(last.data.Config.Quorum.ServerID)
	wait.Until(t, "the new URL of the last member", func() bool {
		return slices.Contains(first.data.Describe(listed).ClientURLs, url(6)) && ready.Load() == 4
	})

	c, err := clientv3.New(clientv3.Config{Endpoints: []string{url(3)}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer c.Close()
	wait.NoError(t, "the removal", func() error {
		_, err := c.MemberRemove(t.Context(), uint64(last.data.Config.Quorum.ServerID))
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil // an earlier attempt has succeeded
		}
		return err
	})
	wait.Until(t, "the end of the removed member", func() bool { return len(ended) > 0 })
	assert.ErrorIs(t, <-ended, etcdmember.ErrRemoved)
}

func openEtcdMember(t *testing.T, args ...string) (*EtcdMember, *Daemon) {
	t.Helper()
	flags, err := etcdflags.Parse(append([]string{"--data-dir=" + t.TempDir()}, args...), nil)
	require.NoError(t, err)
	m, err := OpenEtcdMember(t.Context(), flags, zap.NewNop())
	require.NoError(t, err)
	d, err := Open(m.Options(zap.NewNop(), nil))
	require.NoError(t, err)
	return m, d
}
