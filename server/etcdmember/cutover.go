package etcdmember

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/sleep"
	"zebu/mvcc"
	"zebu/quorum"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/transport/peerport"
)

const (
	followInterval = 20 * time.Millisecond
	syncInterval   = time.Second
)

// Cutover is the first start of a member with an imported snapshot that has no fence. It takes the
// later writes from etcd's log, up to the fence.
type Cutover struct {
	// Users is the keeper that the server will use.
	Users *etcdauth.Keeper
	// EtcdRuns is polled until etcd has stopped. It is nil if that has happened already.
	EtcdRuns func() bool

	data       *datadir.Import
	replay     *replay // nil without etcd's files
	isCaughtUp bool    // the import has been brought to the fence

	agreed          *etcddir.Flags // those of the current checkpoint, or nil
	knowsAllMembers bool           // the replay has etcd's list, including members that never started
}

// FindCutover returns nil if the next start is no cutover.
func FindCutover(f *etcdflags.Flags) (*Cutover, error) {
	cfg, err := conf.LoadEtcdMember(f.Server)
	if err != nil || exists(newMember(f, nil, nil).path(stateFile)) {
		return nil, nil // the start reports err
	}
	data, err := datadir.FindImport(cfg)
	if data == nil {
		return nil, err
	}
	return &Cutover{data: data}, nil
}

// Open is [Open] for a cutover.
func (c *Cutover) Open(
	ctx context.Context, f *etcdflags.Flags, t *peerport.TLS, log *zap.Logger,
) (m *Member, err error) {
	m = newMember(f, t, log)
	m.cutover = c
	live := etcddir.At(f.DataDir, f.WALDir)
	switch {
	case exists(live.Database):
		if c.replay, err = openReplay(c.data, live, c.Users, log); err != nil {
			return nil, err
		}
		if c.EtcdRuns != nil {
			m.reportV2Keys(live)
			err = c.follow(ctx, m, live)
		}
	case !c.data.IsComplete():
		err = fmt.Errorf("%[1]s has only some of the writes in etcd's WAL: put %[2]s back, or "+
			"move %[1]s away and import a snapshot again", m.path(""), m.etcdPath())
	}
	if err == nil {
		m, err = m.open(ctx)
	}
	if err == nil {
		_ = os.Remove(m.path(reportFile)) // it has no meaning without the import
		err = c.data.Finish()
	}
	if err != nil {
		return nil, errors.Join(err, c.data.Close())
	}
	m.Keys, err = c.data.HandOver()
	m.Users, m.cutover = c.Users, nil
	return m, err
}

// checkTakeover runs the checks of [Member.create] while etcd still serves. Later they would fail
// when the clients are already waiting.
func (m *Member) checkTakeover(ctx context.Context, live *etcddir.Dir) error {
	err := cmp.Or(m.checkUnused(), m.checkNotForced(live))
	roles := m.rolesAfter(live, true)
	if _, isLearner := roles.learners[live.Self]; err == nil && !isLearner {
		_, err = m.clusterOfVoters(ctx, live, roles, true)
	}
	return err
}

// checkStartedMembers is checkTakeover with the members in etcd's files. Other names and peer URLs
// are allowed, because a cutover can change them.
func (m *Member) checkStartedMembers(ctx context.Context, live *etcddir.Dir) error {
	if err := live.ReadStartedMembers(); err != nil {
		m.log.Warn("cannot check etcd's members before 'zebu fence-etcd' runs", zap.Error(err))
		clear(live.Members)
	}
	err := m.checkTakeover(ctx, live)
	theirs := m.rolesAfter(live, true).votersUnlike(m.flags.InitialCluster)
	if err == nil && theirs != "" {
		m.log.Warn("--initial-cluster differs from etcd's voters, and will replace them: check "+
			"that it is not out of date", zap.String("etcd", theirs))
	}
	return err
}

// ListWarning is empty unless the --initial-cluster in a checkpoint differs from etcd's voters.
func ListWarning(c etcddir.Checkpoint) string {
	if c.Flags == nil {
		return ""
	}
	list, _ := types.NewURLsMap(c.Flags.InitialCluster) // the member has parsed it
	theirs := splitRoles(c.Members, list).votersUnlike(list)
	if theirs == "" {
		return ""
	}
	return fmt.Sprintf("--initial-cluster of 'zebu etcd' on this member (%s) differs from etcd's "+
		"voters (%s). Members with another list exit. Stop etcd only if the difference is "+
		"intended, and zebu has exited on no member", list, theirs)
}

// checkCheckpoint is checkTakeover with the members and flags of the replay's last checkpoint.
func (c *Cutover) checkCheckpoint(ctx context.Context, m *Member) error {
	last, named := c.replay.checkpoint, len(m.flags.InitialCluster)
	if last.Members == nil && named < last.Voters && !m.flags.ForceNewCluster {
		return fmt.Errorf("--initial-cluster must list all voters: etcd has %d, and it names %d",
			last.Voters, named)
	}
	c.agreed, c.knowsAllMembers = last.Flags, last.Members != nil
	return m.checkTakeover(ctx, &etcddir.Dir{Members: last.Members, Self: c.replay.tail.Self})
}

// follow applies etcd's log until etcd has stopped, and reports the results to 'zebu fence-etcd'.
func (c *Cutover) follow(ctx context.Context, m *Member, live *etcddir.Dir) error {
	r, f := c.replay, m.flags
	r.isWaiting = true
	if !f.ForceNewCluster {
		r.last.Flags = &etcddir.Flags{Token: f.Token, InitialCluster: f.InitialCluster.String()}
	}
	if err := r.last.write(f.DataDir); err != nil {
		return err
	}
	if err := m.checkStartedMembers(ctx, live); err != nil {
		return reportExit(f.DataDir, err)
	}
	var synced, reported uint64
	var syncedAt time.Time
	for isFirst := true; c.EtcdRuns(); isFirst = false {
		err := r.step()
		if err == nil && c.data.Index() > synced && time.Since(syncedAt) > syncInterval {
			synced, syncedAt, err = c.data.Index(), time.Now(), c.data.Sync()
		}
		if err != nil {
			err = m.withWayBack(ctx, err)
		}
		isNew := r.last.Checkpoint != reported
		// Members and flags may have changed since a checkpoint from before this start.
		if err == nil && isNew && (!isFirst || r.checkpoint.Fenced) {
			err = c.checkCheckpoint(ctx, m)
		}
		if err == nil && isNew {
			reported, err = r.last.Checkpoint, r.last.write(f.DataDir)
		}
		if err != nil {
			return reportExit(f.DataDir, err)
		}
		if isFirst {
			m.log.Warn("ready for the cutover: etcd is still running. When all members are "+
				"ready, run 'zebu fence-etcd --data-dir', and stop etcd",
				zap.Int64("revision", c.data.Keys.Store.Revision()))
		}
		if !sleep.For(ctx, followInterval) {
			return ctx.Err()
		}
	}
	m.log.Info("etcd has stopped")
	return nil
}

// reportExit leaves err for 'zebu fence-etcd', and returns it.
func reportExit(dataDir string, err error) error {
	_ = report{Error: err.Error()}.write(dataDir) // the directory may be gone
	return err
}

// isWaiting reports whether etcd can have writes that the import still lacks. c may be nil.
func (c *Cutover) isWaiting() bool { return c != nil && c.EtcdRuns != nil && !c.isCaughtUp }

// readLog is [etcddir.Dir.ReadLog]. In a cutover, it applies the writes instead of returning them.
func (m *Member) readLog(ctx context.Context, old *etcddir.Dir) ([]mvcc.Record, error) {
	c := m.cutover
	if c == nil || c.replay == nil {
		return old.ReadLog()
	}
	rest, err := c.replay.tail.Finish(old)
	wasFenced := old.IsFenced || c.replay.tail.MayBeFenced()
	if err != nil && c.EtcdRuns == nil && c.data.IsUnchanged() && !wasFenced {
		// If the clients were stopped before the snapshot, no fence is needed.
		m.log.Warn("the import is usable only if etcd has no later writes", zap.Error(err))
		if err := c.data.Close(); err != nil {
			return nil, err
		}
		return old.ReadLog()
	}
	store := c.data.Keys.Store
	if err == nil {
		err = c.replay.apply(rest)
	}
	if err == nil {
		err = old.Verify(etcddir.Replayed{
			Store:      store,
			Index:      c.data.Index(),
			HasEntries: c.data.HasEntries(),
			Verified:   c.replay.verified,
		})
	}
	if err != nil {
		return nil, m.withWayBack(ctx, err)
	}
	m.log.Info("applied etcd's log up to the fence", zap.Uint64("index", c.data.Index()),
		zap.Int64("revision", store.Revision()))
	final, _ := c.replay.tail.FencedCheckpoint()
	c.isCaughtUp, c.agreed, c.knowsAllMembers = true, final.Flags, true
	return nil, c.data.Complete()
}

// withWayBack adds the next step to an error of the cutover. It depends on whether the other
// members have taken over, because etcd must not start again beside them.
func (m *Member) withWayBack(ctx context.Context, err error) error {
	if advice := m.joinAdvice(ctx, nil); advice != "" {
		return fmt.Errorf("%w. %s", err, advice)
	}
	retry := reimportAdvice(m.path(""), err)
	if errors.Is(err, etcddir.ErrNotFenced) {
		retry = "Then repeat the cutover with 'zebu fence-etcd'"
	}
	advice := "To roll back, stop zebu and start etcd on all members, and run 'etcdctl alarm " +
		"disarm'. " + retry
	if len(m.flags.InitialCluster) > 1 {
		advice = "No other member serves with zebu yet: if they are taking over, wait for them, " +
			"and restart this one for its next step. " + advice
	}
	return fmt.Errorf("%w. %s", err, advice)
}

// joinAdvice says how to join the other members if they serve with zebu, and is empty otherwise.
// old is etcd's data, or nil.
func (m *Member) joinAdvice(ctx context.Context, old *etcddir.Dir) string {
	urls := m.flags.InitialCluster.URLs()
	if old != nil {
		for _, member := range old.Members {
			urls = append(urls, member.PeerURLs...)
		}
	}
	own := m.usableAddrs(m.onlySelf().URLs())
	isOwn := func(a quorum.PeerAddr) bool { return slices.Contains(own, a) }
	answers, _ := m.ask(ctx, slices.DeleteFunc(m.usableAddrs(urls), isOwn))
	for peer, a := range answers {
		c, err := quorum.ParseConfig(a.Config)
		if err != nil || !a.HasLeader || memberAt(c, own) == nil {
			continue
		}
		dirs := m.etcdPath()
		if exists(m.path("")) {
			dirs += " and " + m.path("")
		}
		return fmt.Sprintf("The cluster already serves with zebu (%s), so do not start etcd. To "+
			"resync from its leader, move %s away, and start this member with all voters in "+
			"--initial-cluster, and --initial-cluster-state=existing. An empty file "+
			"%s/snap keeps etcd from starting", m.peerURL(peer), dirs, m.memberPath())
	}
	return ""
}
