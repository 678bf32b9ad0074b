package etcd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// These tests follow etcd's procedures for changes of members and for disasters.

var existing = []string{"--initial-cluster-state=existing"}

func killMembers(members ...*peers.EtcdMember) {
	for _, m := range members {
		m.End(os.Kill)
	}
}

func emptyMembers(t *testing.T, members ...*peers.EtcdMember) {
	t.Helper()
	for _, m := range members {
		m.End(os.Kill)
		require.NoError(t, os.RemoveAll(m.DataDir))
	}
}

// addMember is a plain 'etcdctl member add'. It returns the id.
func addMember(t *testing.T, c *clientv3.Client, m *peers.EtcdMember) (id uint64) {
	t.Helper()
	awaitSuccess(t, "member add", func(ctx context.Context) error {
		if added, err := c.MemberAdd(ctx, []string{m.PeerURL}); err == nil {
			id = added.Member.ID
			return nil
		}
		var err error
		id, err = idOf(ctx, c, m) // an earlier attempt may have succeeded
		return err
	})
	return id
}

func idOf(ctx context.Context, c *clientv3.Client, m *peers.EtcdMember) (uint64, error) {
	list, err := c.MemberList(ctx)
	if err != nil {
		return 0, err
	}
	for _, listed := range list.Members {
		if listed.PeerURLs[0] == m.PeerURL {
			return listed.ID, nil
		}
	}
	return 0, fmt.Errorf("%s is not in %v", m.PeerURL, list.Members)
}

func saveSnapshot(t *testing.T, m *peers.EtcdMember) string {
	t.Helper()
	snapshot := filepath.Join(t.TempDir(), "etcd.db")
	mustRun(t, peertest.Etcdctl(t, m.ClientURL), "snapshot", "save", snapshot)
	return snapshot
}

func TestSecondMemberWaitsAsALearner(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "http", 3)
	first, second, learner := all[0], all[1], all[2]
	first.InitialCluster = peers.InitialCluster(first)
	limit := []string{"--max-learners=1"}
	startMembers(t, zebu, limit, first)
	c := connectTo(t, first.ClientURL, nil)
	added, err := c.MemberAddAsLearner(t.Context(), []string{learner.PeerURL})
	require.NoError(t, err)
	_, err = c.MemberAddAsLearner(t.Context(), []string{second.PeerURL})
	assert.ErrorContains(t, err, "too many learner", "a learner beyond the limit")
	startMembers(t, zebu, existing, learner)
	addMember(t, c, second)
	putKey(t, c, "while the second member has not started")
	first.End(os.Kill)
	startMembers(t, zebu, limit, first)
	startMembers(t, zebu, existing, second)
	awaitSuccess(t, "promotion", func(ctx context.Context) error {
		list, err := c.MemberList(ctx)
		if err == nil && (!list.Members[1].IsLearner || list.Members[2].IsLearner) {
			err = fmt.Errorf("the members are %v", list.Members)
		}
		return err
	})
	awaitSuccess(t, "removal", func(ctx context.Context) error {
		_, _ = c.MemberRemove(ctx, added.Member.ID)
		if _, err := idOf(ctx, c, learner); err == nil {
			return fmt.Errorf("%s is a member", learner.Name)
		}
		return nil
	})
	awaitMembers(t, c, first, second)
	requireKeys(t, connectTo(t, second.ClientURL, nil), 1)
}

func TestEtcdutlRestoresThreeMembers(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "http", 3)
	startMembers(t, zebu, nil, all...)
	c := connectTo(t, all[0].ClientURL, nil)
	putKey(t, c, "saved")
	snapshot := saveSnapshot(t, all[0])
	putKey(t, c, "lost")
	emptyMembers(t, all...)
	for _, m := range all {
		mustRun(t, peertest.Etcdutl(t), "snapshot", "restore", snapshot, "--data-dir="+m.DataDir,
			"--name="+m.Name,
			"--initial-cluster="+m.InitialCluster, "--initial-advertise-peer-urls="+m.PeerURL)
		m.InitialCluster = "" // etcd's guide starts the members without it
	}
	startMembers(t, zebu, nil, all...)
	awaitMembers(t, c, all...)
	requireKeys(t, connectTo(t, all[2].ClientURL, nil), 1)
}

// TestPeersChangeToHTTPS follows the steps in the refusal of 'member update'.
func TestPeersChangeToHTTPS(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "http", 3)
	startMembers(t, zebu, nil, all...)
	c := connectTo(t, all[0].ClientURL, nil)
	putKey(t, c, "a")
	id, err := idOf(t.Context(), c, all[2])
	require.NoError(t, err)
	for _, m := range all {
		m.PeerURL = strings.Replace(m.PeerURL, "http", "https", 1)
	}
	_, updateErr := c.MemberUpdate(t.Context(), id, []string{all[2].PeerURL})
	_, addErr := c.MemberAdd(t.Context(), []string{"https://127.0.0.1:1"})
	for _, err := range []error{updateErr, addErr} {
		assert.ErrorContains(t, err, "restart all members together")
	}
	withTLS := []string{"--peer-auto-tls"}
	killMembers(all[2])
	require.NoError(t, all[2].Start(zebu, withTLS...))
	require.NoError(t, all[0].AwaitLog(t.Context(), "restart all members together"))
	killMembers(all...)
	startMembers(t, zebu, withTLS, all...)
	awaitMembers(t, c, all...)
	requireKeys(t, connectTo(t, all[2].ClientURL, nil), 1)
}

func TestUpdatedLearnerStaysALearner(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "http", 3)
	all[0].InitialCluster = peers.InitialCluster(all[0])
	startMembers(t, zebu, nil, all[0])
	c := connectTo(t, all[0].ClientURL, nil)
	added, err := c.MemberAddAsLearner(t.Context(), []string{all[1].PeerURL})
	require.NoError(t, err)
	updated, err := c.MemberUpdate(t.Context(), added.Member.ID, []string{all[2].PeerURL})
	require.NoError(t, err)
	m := updated.Members[1]
	assert.True(t, m.IsLearner)
	assert.Equal(t, all[2].PeerURL, m.PeerURLs[0])
}

func TestForceNewCluster(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all, force := newMembers(t, "http", 3), []string{"--force-new-cluster"}
	survivor := all[0]
	startMembers(t, zebu, nil, all...)
	c := connectTo(t, survivor.ClientURL, nil)
	putKey(t, c, "a")
	survivor.End(os.Kill)
	putKey(t, connectTo(t, all[1].ClientURL, nil), "lost")
	requireStartError(t, survivor, zebu, "start without the flag", force...)
	startMembers(t, zebu, nil, survivor)
	requireKeys(t, c, 2)

	killMembers(all...)
	startMembers(t, zebu, force, survivor)
	requireKeys(t, c, 2)
	awaitMembers(t, c, survivor)
	emptyMembers(t, all[1])
	addMember(t, c, all[1])
	startMembers(t, zebu, existing, all[1])
	awaitMembers(t, c, all[:2]...)

	// A flag that is left in place has no second effect, until a start without it.
	killMembers(all...)
	require.NoError(t, survivor.Start(zebu, force...))
	require.NoError(t, survivor.AwaitLog(t.Context(), "start once without it"))
	startMembers(t, zebu, nil, all[1])
	awaitMembers(t, c, all[:2]...)
	killMembers(all...)
	require.NoError(t, survivor.Start(zebu))
	require.NoError(t, survivor.AwaitLog(t.Context(), "state restored"))
	survivor.End(syscall.SIGTERM)
	startMembers(t, zebu, force, survivor)
	awaitMembers(t, c, survivor)
	requireKeys(t, c, 2)
}

// TestForcedCopy runs the copy of a member's directory beside the original, and lets it grow.
func TestForcedCopy(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	force := []string{"--force-new-cluster"}
	for name, c := range map[string]struct {
		members int
		flags   []string
	}{
		"one of three":             {3, nil},
		"the only member":          {1, nil},
		"a member that was forced": {1, force},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all, copies := newMembers(t, "http", c.members), newMembers(t, "http", 2)
			original, copied := all[0], copies[0]
			startMembers(t, zebu, c.flags, all...)
			old := connectTo(t, original.ClientURL, nil)
			putKey(t, old, "a")
			original.End(syscall.SIGTERM)
			require.NoError(t, os.CopyFS(copied.DataDir, os.DirFS(original.DataDir)))
			startMembers(t, zebu, nil, original)
			if c.members > 1 {
				requireStartError(t, copied, zebu, "start it with --force-new-cluster")
			} else if c.flags == nil {
				startMembers(t, zebu, nil, copied)
				copied.End(syscall.SIGTERM)
			}
			startMembers(t, zebu, force, copied)
			detached := connectTo(t, copied.ClientURL, nil)
			awaitMembers(t, detached, copied)
			putKey(t, detached, "b")
			copied.End(os.Kill)
			startMembers(t, zebu, force, copied)
			addMember(t, detached, copies[1])
			startMembers(t, zebu, existing, copies[1])
			awaitMembers(t, detached, copies...)
			requireKeys(t, detached, 2)
			requireKeys(t, old, 1)
			awaitMembers(t, old, all...)
		})
	}
}
