package daemon

import (
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/storage/etcddir"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
	"zebu/test/harness/zoocfg"
)

// Both APIs must share these parts. Without one, the etcd API would serve, but lack its feature.
func TestGatewayHasThePartsOfItsServer(t *testing.T) {
	dir := t.TempDir()
	text := fmt.Sprintf("dataDir=%s\nclientPort=0\nclientPortAddress=127.0.0.1\n"+
		"etcd.clientPort=0\netcd.clientPortAddress=127.0.0.1\nadmin.enableServer=false\n"+
		"forceSync=no\npreAllocSize=64\nzebu.admin.hostNames=zk1.example.com\n", dir)
	d, err := Open(Options{Config: zoocfg.LoadMember(t, dir, 1, text), Log: zap.NewNop()})
	require.NoError(t, err)
	done := make(chan error)
	go func() { done <- d.Run(t.Context()) }()
	t.Cleanup(func() { <-done })

	g := d.etcd.gateway
	assert.Same(t, d.server.Limits(), g.Limits, "the rate limits")
	assert.Same(t, d.server.Admission(), g.Admission, "the admission scheduler")
	assert.Same(t, d.server.Traffic(), g.Traffic, "the traffic recorder")
	assert.Contains(t, g.HostNames, "zk1.example.com")
	assert.NotNil(t, g.PermitReconfig, "without it, any etcd client could change the members")
	assert.NotNil(t, g.Routes, "the roster")
}

func TestMigratedMemberKeepsEtcdOutAfterAWrite(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows cannot exchange two names")
	}
	t.Parallel()
	dir, port := t.TempDir(), must.Get(freeport.NextRange(2))(t)
	peer, client := fmt.Sprint("http://127.0.0.1:", port), fmt.Sprint("http://127.0.0.1:", port+1)
	old := etcddirtest.Dir{
		PeerURLs: []string{peer},
		Self:     1,
		Changes:  []etcddirtest.Change{{Key: "a"}},
	}
	old.Write(t, dir)
	_, d := openEtcdMember(t, "--name=m1", "--data-dir="+dir,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer,
		"--listen-client-urls="+client, "--advertise-client-urls="+client)
	done := make(chan error)
	go func() { done <- d.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	c := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{client}, Logger: zap.NewNop()}))(t)
	defer c.Close()

	wait.NoError(t, "a snapshot", func() error {
		file, err := c.Snapshot(t.Context())
		if err != nil {
			return err
		}
		defer file.Close()
		_, err = io.CopyN(io.Discard, file, 1)
		return err
	})
	member := filepath.Join(dir, "member")
	require.False(t, etcddir.IsTombstone(member), "before the first write")
	wait.NoError(t, "a write", func() error {
		_, err := c.Put(t.Context(), "b", "")
		return err
	})
	assert.True(t, etcddir.IsTombstone(member))
}
