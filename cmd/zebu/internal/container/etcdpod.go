package container

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/sys/exit"
	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/sleep"
	"zebu/server/etcdmember"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/storage/filenames"
)

// startedFile exists if the pod has started its server before. The chart mounts a directory there
// that outlives the container, but not the pod.
const startedFile = "/opt/bitnami/etcd/conf/zebu-started"

const moveSteps = "docs/bitnami.md#migrating-a-multi-member-etcd-cluster"

var (
	errBesideEtcd = errors.New("other pods run etcd, and zebu cannot join etcd's cluster. " +
		"Nothing was changed.\nRun 'helm rollback', and delete this pod, so that it runs etcd " +
		"again.\nThen move all members together, from one snapshot: " + moveSteps)
	errRemoved = errors.New("this member has been removed from the cluster. To add it again, " +
		"delete its pod together with its volume (docs/reference/charts.md#scaling)")
)

// etcdPod is a pod of Bitnami's etcd chart. The chart gives each pod the list of all, and leaves it
// to the pod whether to form a cluster or to join one.
type etcdPod struct {
	*container
	flags  *etcdflags.Flags
	client *etcdClient
	peers  *etcdPeers
	// wasUnlisted says that a quorum has lacked the member of the volume.
	wasUnlisted bool
}

// admitPod returns when the pod's server can start with args. If a cluster runs without this
// member, it adds the member first.
func (c *container) admitPod(ctx context.Context, args []string, password string) error {
	flags, err := etcdflags.Parse(args, c.environ())
	if err != nil || flags.PrintVersion || c.isEtcdSet(args, "config-file") {
		return nil // the server reports wrong flags, and a file is the user's own
	}
	hasOthers := len(flags.InitialCluster) > 1 && flags.InitialCluster[flags.Name] != nil
	if !hasOthers || flags.ForceNewCluster {
		return nil
	}
	p := &etcdPod{container: c, flags: flags}
	if p.client, err = c.newEtcdClient(password); err != nil {
		return err
	}
	if p.peers, err = newEtcdPeers(flags); err != nil {
		return err
	}
	for {
		switch err := p.admit(ctx); {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			return p.recordStart()
		case errors.Is(err, errBesideEtcd), errors.Is(err, errRemoved):
			return exit.With(exit.DataDir, err)
		default:
			c.warnOfRetry(err)
			sleep.For(ctx, etcdRetryInterval)
		}
	}
}

// isNew reports whether the pod is known not to have started its server yet.
func (p *etcdPod) isNew() bool {
	file := p.path(startedFile)
	return !exists(file) && isWritable(filepath.Dir(file))
}

func (p *etcdPod) recordStart() error {
	if !p.isNew() {
		return nil
	}
	return os.WriteFile(p.path(startedFile), nil, 0o644)
}

// admit makes one attempt, and returns why the server cannot start yet.
func (p *etcdPod) admit(ctx context.Context) error {
	dir := filenames.MemberDir(p.flags.DataDir)
	state := filepath.Join(dir, datadir.EtcdClusterFile)
	if exists(state) || secondcopy.Exists(state) {
		return p.admitAgain(ctx)
	}
	found := p.peers.survey(ctx)
	first := slices.Min(slices.Collect(maps.Keys(p.flags.InitialCluster)))
	switch {
	case found.hasEtcd:
		return errBesideEtcd
	case exists(filenames.Dir(dir)):
		return nil // a snapshot has been imported
	case etcddir.HasSnapDir(filepath.Join(p.flags.DataDir, "member")):
		p.warnf("the volume has etcd's data. If the server refuses it, see " + moveSteps)
		return nil
	case found.config != nil:
		p.values["ETCD_INITIAL_CLUSTER_STATE"] = "existing"
		if p.peers.isListed(found.config) {
			return nil // it has lost its volume, or has just been added
		}
		return p.add(ctx, found.clusterID, p.peers.clientURLs(ctx, found))
	case !found.reachesAny: // the network of a new pod may not work yet
		return fmt.Errorf("no other pod can be reached: %w", found.failures)
	case p.flags.Name == first || found.answered[first]:
		return nil
	}
	// The first pod belongs to the cluster at every size. Without its answer, the pods that an
	// upgrade has added could form a second cluster.
	return fmt.Errorf("neither %s nor a running cluster responds: %w", first, found.failures)
}

// admitAgain is admit for a volume on which the member has run. Kubernetes keeps the volumes when a
// cluster shrinks, and uses them when it grows again.
func (p *etcdPod) admitAgain(ctx context.Context) error {
	wasRemoved := p.wasUnlisted || p.knowsOfRemoval()
	if !p.isNew() {
		// Kubernetes restarts the container of a removed member until the upgrade deletes its pod.
		// If the member added itself now, the cluster would keep a voter without a pod.
		if wasRemoved && !p.flags.Existing {
			return errRemoved
		}
		return nil
	}
	member, err := etcdmember.OpenRejoining(p.flags.DataDir, nil)
	if err != nil {
		return nil // the server reports that
	}
	search := ctx
	if !wasRemoved { // the others may need this member, so it does not wait for them
		var cancel context.CancelFunc
		search, cancel = context.WithTimeout(ctx, surveyTimeout)
		defer cancel()
	}
	// With this state, the server empties a removed member that has been added again.
	p.values["ETCD_INITIAL_CLUSTER_STATE"] = "existing"
	switch err := member.Find(search, nil); {
	case err != nil && wasRemoved:
		return err
	case err != nil:
		return nil
	case member.Self() == nil:
		p.wasUnlisted = true
		err := p.add(ctx, member.ClusterID(), member.ClientURLs(ctx))
		if err != nil {
			return err
		}
		return errors.New("this member was added, and is waiting for the other members to list it")
	case !wasRemoved:
		return nil
	}
	kept, err := member.Empty(false)
	if err == nil {
		p.warnf("this member was removed, and is rejoining. Its old files are in %q", kept)
	}
	return err
}

// knowsOfRemoval reports whether the member's own list of members lacks it.
func (p *etcdPod) knowsOfRemoval() bool {
	dir := filenames.MemberDir(p.flags.DataDir)
	options := conf.EtcdMemberOptions{DataDir: dir, MembersFile: filepath.Join(dir, "members.cfg")}
	cfg, err := conf.LoadEtcdMember(options)
	return err == nil && cfg.Quorum.Config.Member(cfg.Quorum.ServerID) == nil
}

// add does what 'etcdctl member add' does.
func (p *etcdPod) add(ctx context.Context, clusterID uint64, urls []string) error {
	request := &pb.MemberAddRequest{PeerURLs: p.flags.InitialCluster[p.flags.Name].StringSlice()}
	err := p.client.callAny(ctx, urls, func(ctx context.Context, cluster pb.ClusterClient) error {
		list, err := cluster.MemberList(ctx, &pb.MemberListRequest{})
		if err != nil {
			return err
		}
		if list.GetHeader().GetClusterId() != clusterID {
			return errors.New("it is a member of another cluster")
		}
		_, err = cluster.MemberAdd(ctx, request)
		if errors.Is(err, rpctypes.ErrGRPCPeerURLExist) { // an earlier answer was lost
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("add this member to the cluster: %w", err)
	}
	return nil
}
