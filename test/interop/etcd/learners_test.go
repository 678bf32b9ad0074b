package etcd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/peers"
)

// awaitLearners waits until exactly these members are learners.
func awaitLearners(t *testing.T, c *clientv3.Client, want ...*peers.EtcdMember) {
	t.Helper()
	awaitSuccess(t, "the list of learners", func(ctx context.Context) error {
		list, err := c.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, listed := range list.Members {
			isListed := func(m *peers.EtcdMember) bool { return m.PeerURL == listed.PeerURLs[0] }
			if listed.IsLearner != slices.ContainsFunc(want, isListed) {
				return fmt.Errorf("the members are %v, expected %d learners", list.Members, len(want))
			}
		}
		return nil
	})
}

func addLearner(t *testing.T, c *clientv3.Client, m *peers.EtcdMember) {
	t.Helper()
	awaitSuccess(t, "member add", func(ctx context.Context) error {
		_, err := c.MemberAddAsLearner(ctx, []string{m.PeerURL})
		return err
	})
}

// TestMigrateOneVoter moves a voter with a running learner, and with a second voter that has never
// started. The learner starts first.
func TestMigrateOneVoter(t *testing.T) {
	t.Parallel()
	etcd, zebu := programs(t)
	all := newMembers(t, "http", 3)
	voter, learner, unstarted := all[0], all[1], all[2]
	voter.InitialCluster = peers.InitialCluster(voter)
	learner.InitialCluster = peers.InitialCluster(voter, learner)
	startMembers(t, etcd, []string{"--strict-reconfig-check=false"}, voter)
	c := connectTo(t, voter.ClientURL, nil)
	addLearner(t, c, learner)
	startMembers(t, etcd, existing, learner)
	putKey(t, c, "a")
	addMember(t, c, unstarted)
	killMembers(voter, learner)

	require.NoError(t, learner.Start(zebu, existing...))
	require.NoError(t, learner.AwaitLog(t.Context(), "waits until zebu runs on m1="))
	startMembers(t, zebu, nil, voter)
	requireKeys(t, connectTo(t, learner.ClientURL, nil), 1)
	awaitLearners(t, c, learner, unstarted)
	startMembers(t, zebu, existing, unstarted)
	awaitLearners(t, c, learner)
	id, err := idOf(t.Context(), c, learner)
	require.NoError(t, err)
	awaitSuccess(t, "promotion", func(ctx context.Context) error {
		_, err := c.MemberPromote(ctx, id)
		return err
	})
	// The other members are numbered in the order of etcd's ids, which are hashes.
	if id == 2 {
		awaitMembers(t, c, voter, learner, unstarted)
	} else {
		awaitMembers(t, c, voter, unstarted, learner)
	}
	files, _ := filepath.Glob(filepath.Join(voter.DataDir, "zebu", "members.cfg.dynamic.[0-9]*"))
	assert.LessOrEqual(t, len(files), 2, "old lists of members remain: %v", files)
}

func TestMigrateVotersWithALearner(t *testing.T) {
	t.Parallel()
	etcd, zebu := programs(t)
	all := newMembers(t, "http", 3)
	voters, learner := all[:2], all[2]
	list := "--initial-cluster=" + peers.InitialCluster(voters...)
	startMembers(t, etcd, []string{list, "--strict-reconfig-check=false"}, voters...)
	c := connectTo(t, all[0].ClientURL, nil)
	addLearner(t, c, learner)
	startMembers(t, etcd, existing, learner)
	putKey(t, c, "a")
	snapshot := saveSnapshot(t, all[0])
	killMembers(all...)
	for _, m := range all {
		requireStartError(t, m, zebu, list+"\n")
		fromEtcd(t, snapshot, filepath.Join(m.DataDir, "zebu"))
	}
	startMembers(t, zebu, []string{list}, all...)
	awaitLearners(t, c, learner)
	requireKeys(t, connectTo(t, learner.ClientURL, nil), 1)
	learner.End(os.Kill)
	putKey(t, c, "b")
}
