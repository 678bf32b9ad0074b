package fence

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"zebu/cmd/zebu/internal/connect"
	"zebu/conf"
	"zebu/internal/data/datadir"
	"zebu/internal/etcd/etcddir"
	"zebu/internal/etcd/etcdmember"
)

// ForCutover fences a cluster whose members have imported a snapshot, and returns the revision when
// every voter has the fence in its log. The directories are those of one member. After an error it
// lifts its fence.
func ForCutover(
	ctx context.Context, servers []connect.Etcd, dataDir, walDir string,
) (revision int64, err error) {
	j := &job{servers: servers}
	tail, err := j.checkImport(dataDir, walDir)
	if err == nil {
		err = j.checkVoters(ctx, tail.ClusterID)
	}
	if err == nil {
		err = use(ctx, servers[0], j.raise)
	}
	if err == nil {
		var all errgroup.Group
		for _, server := range servers {
			all.Go(func() error { return use(ctx, server, j.awaitLogged) })
		}
		err = all.Wait()
	}
	if err == nil {
		err = checkFenceIsIn(tail)
	}
	switch {
	case err == nil:
		return j.Revision, nil
	case j.mayHaveFenced:
		return 0, j.giveUp(ctx, err)
	}
	return 0, fmt.Errorf("%w\nNothing was changed", err)
}

// checkImport checks that a member's log continues its import, and returns a reader for that log.
// It derives the id of the fence from the import, so that a second run finds its own fence.
func (j *job) checkImport(dataDir, walDir string) (*etcddir.Tail, error) {
	dir := etcdmember.Dir(dataDir)
	imported, err := datadir.FindImport(&conf.Config{DataDir: dir})
	if imported == nil {
		return nil, errors.Join(err, fmt.Errorf("%s has no import waiting for a fence: see "+
			"docs/replace-etcd.md", dir))
	}
	j.id = imported.ID() | 1
	index, err := imported.SyncedIndex()
	if err != nil {
		return nil, err
	}
	tail := etcddir.At(dataDir, walDir).Tail(index, nil)
	return tail, tail.Read()
}

// checkFenceIsIn returns an error if zebu would not find the fence after etcd has stopped.
func checkFenceIsIn(tail *etcddir.Tail) error {
	if err := tail.Read(); err != nil || tail.MayBeFenced() {
		return err
	}
	return errors.New("the log in --data-dir has no fence after the import: specify the " +
		"directory of a running voter, and import a snapshot of this cluster")
}

// checkVoters returns an error unless the servers are all voters of the cluster.
func (j *job) checkVoters(ctx context.Context, cluster uint64) error {
	var list *pb.MemberListResponse
	ask := func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		list, err = pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		return err
	}
	reached := map[uint64]bool{}
	for _, server := range j.servers {
		if err := server.WithConn(ctx, ask); err != nil {
			return describe(server, err)
		}
		if list.Header.GetClusterId() != cluster {
			return fmt.Errorf("%s is not in the etcd cluster of --data-dir", server.Address)
		}
		reached[list.Header.GetMemberId()] = true
	}
	for _, m := range list.Members {
		if hasStarted := m.Name != ""; hasStarted && !m.IsLearner && !reached[m.ID] {
			return fmt.Errorf("--endpoints must list every voter, but is missing %q at %q",
				m.Name, m.ClientURLs)
		}
	}
	return nil
}

// awaitLogged waits until a member's log shows that the fence is committed. etcd writes its commit
// index to disk only with a later entry, and a request for the alarms is one. A member can apply an
// entry while it is still writing it, so only the second response proves the write.
func (j *job) awaitLogged(ctx context.Context, c pb.MaintenanceClient) error {
	for range 2 {
		resp, err := c.Alarm(ctx, j.request(pb.AlarmRequest_GET))
		if err != nil {
			return err
		}
		isOwn := func(a *pb.AlarmMember) bool { return a.MemberID == j.id }
		if !slices.ContainsFunc(resp.Alarms, isOwn) {
			return errors.New("the fence is gone: stop any job that runs 'etcdctl alarm disarm'")
		}
	}
	return nil
}
