package fenceetcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/cmd/zebu/internal/connect"
	"zebu/conf"
	"zebu/internal/text/terminal"
	"zebu/server/etcdmember"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/storage/filenames"
)

// minReplayTimeout is the least timeout for a replay, which hashes all its data.
const minReplayTimeout = 2 * time.Minute

// cutover is a job for a cluster whose members have imported a snapshot.
type cutover struct {
	*job
	replay etcdmember.Verifier
	tail   *etcddir.Tail
}

// ForCutover fences a cluster whose members have imported a snapshot. It returns when every voter
// has saved the fence, and all have the same data as the replay of one member. The directories are
// those of that member. After an error it lifts its fence.
func ForCutover(
	ctx context.Context, servers []connect.Etcd, dataDir, walDir string, warn func(string),
) (Result, error) {
	c := &cutover{job: &job{servers: servers, warn: warn}}
	c.replay.DataDir, c.replay.WALDir, c.verify = dataDir, walDir, c.verifyReplay
	err := c.connected(ctx, c.run)
	if err = errors.Join(err, c.replay.Close()); err != nil {
		return Result{}, c.giveUp(ctx, err)
	}
	return c.Result, nil
}

func (c *cutover) run(ctx context.Context) error {
	if err := c.checkImport(); err != nil {
		return err
	}
	if err := c.checkVoters(ctx); err != nil {
		return err
	}
	defer etcddir.Poll(c.tail.Skip)()
	defer etcddir.Poll(c.replay.Step)()
	if err := c.fence(); err != nil {
		return err
	}
	if err := c.each(c.awaitSaved); err != nil {
		return err
	}
	if err := c.tail.CheckFence(); err != nil {
		return err
	}
	return c.compareFenced()
}

// checkImport checks that a member's log continues its import. It takes the id of the fence from
// the import, so that a second run finds its own fence.
func (c *cutover) checkImport() error {
	dir := filenames.MemberDir(c.replay.DataDir)
	imported, err := datadir.FindImport(&conf.Config{DataDir: dir})
	if imported == nil {
		return errors.Join(err, fmt.Errorf("%s has no import waiting for a fence: see "+
			"docs/replace-etcd.md", dir))
	}
	c.id, c.replay.Import = imported.FenceID(), imported
	index, err := imported.SyncedIndex()
	if err != nil {
		return err
	}
	c.tail = etcddir.At(c.replay.DataDir, c.replay.WALDir).Tail(index, nil)
	c.tail.FenceID = c.id
	return c.tail.Read()
}

// checkVoters returns an error unless the servers include all voters of the member's cluster.
func (c *cutover) checkVoters(ctx context.Context) error {
	// If all voters respond, an endpoint that does not is a learner's, or out of date.
	failures := c.addVoters(ctx, c.servers)
	if len(c.voters) == 0 || errors.Is(failures, errOtherCluster) {
		return cmp.Or(failures, errNoVoter)
	}
	if first := c.voters[0]; first.cluster != c.tail.ClusterID {
		return fmt.Errorf("%s is not in the etcd cluster of --data-dir", first.Address)
	}
	if err := c.checkNoneMissing(failures); err != nil {
		return err
	}
	if !c.hasVoter(c.tail.Self) {
		return errors.New("--data-dir is not the directory of a voter")
	}
	return nil
}

// checkNoneMissing takes the errors of the endpoints that do not respond.
func (c *cutover) checkNoneMissing(failures error) error {
	missing := c.missingVoters()
	if missing == nil {
		return nil
	}
	m := missing[0]
	if failures == nil {
		return fmt.Errorf("--endpoints must list every voter, but is missing %q at %q",
			m.Name, m.ClientURLs)
	}
	return fmt.Errorf("%w\nThe voter %q at %q must respond, and be in --endpoints. If it no "+
		"longer exists, run: etcdctl member remove %x", failures, m.Name, m.ClientURLs, m.ID)
}

// newCheckpoint returns a checkpoint with the current members, which a fence does not freeze.
func (c *cutover) newCheckpoint(s etcddir.State) (etcddir.Checkpoint, error) {
	v := c.voters[0]
	err := describe(v.Etcd, v.listMembers())
	members := map[uint64]etcddir.Member{}
	for _, m := range v.members {
		members[m.ID] = etcddir.Member{
			ID:        m.ID,
			Name:      m.Name,
			PeerURLs:  m.PeerURLs,
			IsLearner: m.IsLearner,
		}
	}
	return etcddir.Checkpoint{
		ID:      rand.Uint64(),
		Import:  c.replay.Import.ID(),
		Voters:  len(c.voters),
		Members: members,
		Flags:   c.replay.Flags(),
		State:   s,
	}, cmp.Or(err, c.checkNoneMissing(nil))
}

// verifyReplay logs a checkpoint, and waits until this member's replay has been compared with it.
func (c *cutover) verifyReplay(s etcddir.State) error {
	if s.Since == 0 { // all data has been read
		if err := c.loginAll(); err != nil {
			return err
		}
	}
	checkpoint, err := c.newCheckpoint(s)
	if err != nil {
		return err
	}
	c.Unverified = nil
	if checkpoint.Flags == nil && len(c.voters) > 1 {
		c.Unverified = []string{"no 'zebu etcd' reports its flags on this member, so check that " +
			"all members have the same --initial-cluster and --initial-cluster-token"}
	}
	if warning := etcdmember.ListWarning(checkpoint); warning != "" {
		c.Unverified = append(c.Unverified, warning)
		if !s.Fenced {
			c.warn(terminal.Line(warning))
		}
	}
	v := c.voters[0]
	_, err = pb.NewAuthClient(v.conn).RoleGet(v.ctx, checkpoint.Request())
	if err != nil && !errors.Is(err, rpctypes.ErrGRPCRoleNotFound) {
		return describe(v.Etcd, err)
	}
	err = c.each(func(_ int, v *voter) error { return c.awaitLogged(v, s.Fenced) })
	if err == nil {
		err = c.tail.CheckLogged(checkpoint.ID)
	}
	if err == nil {
		err = c.replay.Await(v.ctx, checkpoint.ID, max(v.Timeout, minReplayTimeout))
	}
	if errors.Is(err, etcdmember.ErrNoReplay) {
		c.Unverified = append(c.Unverified,
			err.Error()+", so zebu verifies its replay only at startup")
		return nil
	}
	return err
}

// awaitLogged waits until a member's log shows that the last request is committed. etcd writes its
// commit index to disk only with a later entry, and a request for the alarms is one. A member can
// apply an entry while it is still writing it, so only the second response proves the write.
func (j *job) awaitLogged(v *voter, isFenced bool) error {
	for range 2 {
		resp, err := v.Alarm(v.ctx, j.request(pb.AlarmRequest_GET))
		if err != nil {
			return err
		}
		if isFenced && !slices.ContainsFunc(resp.Alarms, j.isOwn) {
			return errors.New("the fence is gone: stop any job that runs 'etcdctl alarm disarm'")
		}
	}
	return nil
}

// awaitSaved waits until a member has the fence in its log and in its database, with which zebu
// compares its replay after etcd is killed. etcd commits its database before it sends a snapshot.
func (c *cutover) awaitSaved(_ int, v *voter) error {
	if err := c.awaitLogged(v, true); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(v.ctx, v.Timeout)
	defer cancel()
	stream, err := v.Snapshot(ctx, &pb.SnapshotRequest{})
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}
