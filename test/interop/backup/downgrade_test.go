//go:build unix

package backup

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// These tests follow "Going back" in docs/upgrade.md.

func previousRelease(t *testing.T) *peers.Zebu {
	previous, err := peers.PreviousZebu(t.Context())
	peertest.RequirePeer(t, err)
	t.Parallel() // after the build, so that only one test does it
	return previous
}

// fill writes a znode, and keys with a lease whose values have the given sizes.
func (n *node) fill(name string, sizes ...int) {
	n.create("/" + name)
	e, ctx := n.connectEtcd("", ""), timeoutContext(n.t)
	lease, err := e.Grant(ctx, 3600)
	require.NoError(n.t, err)
	for _, size := range sizes {
		key, value := fmt.Sprint(name, size), strings.Repeat("v", size)
		require.NoError(n.t, errorOf(e.Put(ctx, key, value, clientv3.WithLease(lease.ID))))
	}
}

// allSizes has a value for Badger, one for a segment, and one for a file of its own.
var allSizes = []int{10, 1500, 500_000}

// stopWithSegments stops the server, and checks whether its keys have segments.
func (n *node) stopWithSegments(want bool) {
	require.NoError(n.t, n.Stop())
	segments, err := filepath.Glob(n.path("data/version-2/etcd/*/*.segment"))
	require.NoError(n.t, err, "the segments are %v", segments)
	require.Equal(n.t, want, len(segments) > 0, "the segments are %v", segments)
}

// requireUpgrade writes to the previous release, and upgrades the servers again.
func requireUpgrade(t *testing.T, nodes ...*node) {
	nodes[0].fill("later", allSizes...)
	want := nodes[0].dump()
	for _, n := range nodes {
		require.NoError(t, n.Stop())
		n.member.Factory = peertest.Zebu(t)
		start(n)
		peertest.RequireSameTree(t, "upgraded "+n.client, want, n.dump())
	}
}

func TestDowngradeWithSmallValues(t *testing.T) {
	level.NeedLong(t)
	previous, n := previousRelease(t), startNode(t)
	n.fill("first", 10, 200)
	want := n.dump()
	n.stopWithSegments(false)
	n.member.Factory = previous
	start(n)
	peertest.RequireSameTree(t, "downgraded", want, n.dump())
	requireUpgrade(t, n)
}

func TestDowngradeOneServer(t *testing.T) {
	level.NeedLong(t)
	previous, n, dir := previousRelease(t), startNode(t), t.TempDir()
	runPrevious := func(args ...string) (string, error) {
		out, err := exec.CommandContext(timeoutContext(t), previous.Binary, args...).CombinedOutput()
		return string(out), err
	}
	n.fill("first", allSizes...)
	want := n.dump()
	zebu(t, 0, "Saved", "backup", n.admin, dir)
	n.stopWithSegments(true)
	out, err := runPrevious("config", "check", n.path("zoo.cfg"))
	assert.Error(t, err, "the previous release has not refused the keys")
	assert.Contains(t, out, "damaged", "the previous release has not refused the keys")
	n.removeData()
	out, err = runPrevious("restore", dir, "--new-clients", "-c", n.path("zoo.cfg"))
	require.NoError(t, err, "restore, out: %s", out)
	n.member.Factory = previous
	start(n)
	peertest.RequireSameTree(t, "downgraded", want, n.dump())
	requireUpgrade(t, n)
}

func TestDowngradeEnsemble(t *testing.T) {
	level.NeedLong(t)
	previous, nodes := previousRelease(t), startEnsemble(t)
	// The leader is the second, so that the others elect one while their releases differ.
	leader, followers := roles(t, nodes)
	order := []*node{followers[0], leader, followers[1]}
	for _, n := range order {
		n.fill(fmt.Sprint("member", n.member.ID), allSizes...)
		want := n.dump()
		n.stopWithSegments(true)
		n.removeData()
		n.member.Factory = previous
		start(n)
		roles(t, nodes)
		peertest.RequireSameTree(t, "downgraded "+n.client, want, n.dump())
	}
	requireUpgrade(t, nodes...)
}
