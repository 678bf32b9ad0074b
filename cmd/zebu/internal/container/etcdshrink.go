package container

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"

	"zebu/internal/sys/sleep"
)

// shrinkTimeout is how long the job repeats what has failed.
const shrinkTimeout = time.Minute

// shrinkEtcd is the job that Bitnami's chart runs before an upgrade. It removes the members that
// ETCD_INITIAL_CLUSTER lacks. In this job the variable has client URLs, and the members may still
// run etcd.
func (c *container) shrinkEtcd(ctx context.Context) error {
	c.translateEtcd()
	list := c.values["ETCD_INITIAL_CLUSTER"]
	if list == "" {
		return c.err() // with no replicas, the members stay for a later start
	}
	wanted, err := types.NewURLsMap(list)
	if err != nil {
		c.failf("ETCD_INITIAL_CLUSTER: %v", err)
	}
	delay := c.getDuration("ETCD_PREUPGRADE_START_DELAY")
	client, err := c.newEtcdClient(c.get("ETCD_ROOT_PASSWORD"))
	if err != nil {
		return err
	}
	remove := func(ctx context.Context, cluster pb.ClusterClient) error {
		return c.removeUnwanted(ctx, cluster, wanted)
	}
	sleep.For(ctx, delay)
	for end := time.Now().Add(shrinkTimeout); ; {
		err := client.callAny(ctx, wanted.URLs(), remove)
		if err == nil {
			return nil
		}
		if time.Now().After(end) || !sleep.For(ctx, etcdRetryInterval) {
			return fmt.Errorf("cannot update the list of members: %w\n"+
				"An upgrade that does not lower replicaCount does not need this job: set "+
				"preUpgradeJob.enabled=false", err)
		}
		c.warnOfRetry(err)
	}
}

func (c *container) removeUnwanted(
	ctx context.Context, cluster pb.ClusterClient, wanted types.URLsMap,
) error {
	list, err := cluster.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
	if err != nil {
		return err
	}
	stays := func(m *pb.Member) bool { return isWanted(m, wanted) }
	if !slices.ContainsFunc(list.Members, stays) {
		return errors.New("its cluster has no member of ETCD_INITIAL_CLUSTER")
	}
	// The quorum may need one member until another one, which is down, has been removed.
	var failures []error
	for _, m := range slices.DeleteFunc(list.Members, stays) {
		if _, err := cluster.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: m.ID}); err != nil {
			failures = append(failures, fmt.Errorf("remove %q: %w", m.Name, err))
			continue
		}
		fmt.Fprintf(c.out, "zebu: removed the member %q at %q\n", m.Name, m.PeerURLs)
	}
	return errors.Join(failures...)
}

// isWanted reports whether a list has a member. One that has not started yet has no name, so its
// host counts.
func isWanted(m *pb.Member, wanted types.URLsMap) bool {
	if m.Name != "" {
		return wanted[m.Name] != nil
	}
	peerURLs, _ := types.NewURLs(m.PeerURLs) // the cluster has checked them
	for _, urls := range wanted {
		hasHost := func(peer url.URL) bool { return peer.Hostname() == urls[0].Hostname() }
		if slices.ContainsFunc(peerURLs, hasHost) {
			return true
		}
	}
	return false
}
