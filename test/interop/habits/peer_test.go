package habits

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// peerRunner runs rows on ZooKeeper and etcd, and caches the outcomes.
type peerRunner struct {
	zooKeeper *peers.Java
	dir       string // its name depends on the peers' versions, and on the source of the rows
}

func newPeerRunner(t *testing.T) *peerRunner {
	zooKeeper, key := quickZooKeeper(t), sha256.New()
	fmt.Fprintln(key, zooKeeper.Name(), peertest.NewEtcdTool(t, "etcd").Path)
	sources, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, name := range sources {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		key.Write(text)
	}
	cache, err := peers.CacheDir()
	require.NoError(t, err)
	dir := filepath.Join(cache, fmt.Sprintf("habits-%.6x", key.Sum(nil)))
	require.NoError(t, os.MkdirAll(dir, 0o755))
	t.Logf("the peers' outcomes are cached in %s", dir)
	return &peerRunner{zooKeeper, dir}
}

func (p *peerRunner) run(t *testing.T, h runbook) (o outcome) {
	fields := []any{&o.members, &o.running, &o.written, &o.held}
	name := filepath.Join(p.dir, h.name+".json")
	if text, err := os.ReadFile(name); err == nil && json.Valid(text) {
		require.NoError(t, json.Unmarshal(text, &fields), name)
		return o
	}
	o = newSite(t, h, p.zooKeeper).run(h)
	if !t.Failed() {
		text, err := json.Marshal(fields)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(name, text, 0o644))
	}
	return o
}
