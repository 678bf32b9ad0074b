package etcdmember

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/auth"
	"zebu/conf"
	"zebu/internal/data/datadir"
	"zebu/internal/etcd/etcddir"
	"zebu/internal/etcd/etcdflags"
	"zebu/internal/etcd/peerport"
	"zebu/internal/sys/sleep"
	"zebu/mvcc"
)

const (
	followInterval = 20 * time.Millisecond
	syncInterval   = time.Second
)

// Cutover is the first start of a member with an imported snapshot that has no fence. It takes the
// later writes from etcd's log, up to the fence.
type Cutover struct {
	// Users is the keeper that the server will use.
	Users *auth.Keeper
	// EtcdRuns is polled until etcd has stopped. It is nil if that has happened already.
	EtcdRuns func() bool

	data       *datadir.Import
	tail       *etcddir.Tail
	isCaughtUp bool // the import has been brought to the fence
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
	if err := c.checkMembers(m); err != nil {
		return nil, err
	}
	live := etcddir.At(f.DataDir, f.WALDir)
	switch {
	case exists(live.Database):
		if err := c.data.Open(c.Users, log); err != nil {
			return nil, err
		}
		c.tail = live.Tail(c.data.Index(), c.data.Keys.Store.Alarms(pb.AlarmType_CORRUPT))
		if c.EtcdRuns != nil {
			m.reportV2Keys(live)
			err = c.follow(ctx, log)
		}
	case !c.data.IsComplete():
		err = fmt.Errorf("%[1]s has only some of the writes in etcd's WAL: put %[2]s back, or "+
			"move %[1]s away and import a snapshot again", m.path(""), m.etcdPath())
	}
	if err == nil {
		m, err = m.open(ctx)
	}
	if err == nil {
		err = c.data.Finish()
	}
	if err != nil {
		return nil, errors.Join(err, c.data.Close())
	}
	m.Keys, err = c.data.HandOver()
	m.Users, m.cutover = c.Users, nil
	return m, err
}

// checkMembers finds mistakes in --initial-cluster while etcd still serves. The exact check needs
// etcd's database, so it would fail when the clients are already waiting.
func (c *Cutover) checkMembers(m *Member) error {
	if c.EtcdRuns == nil || m.flags.ForceNewCluster {
		return nil
	}
	named, err := m.namedMembers()
	if err != nil {
		return err
	}
	if len(named) < c.data.Voters {
		return fmt.Errorf("etcd had %d voters at the snapshot, but --initial-cluster names %d: "+
			"list them all. If one has been removed since, import a new snapshot on all members",
			c.data.Voters, len(named))
	}
	_, err = m.newCluster(named)
	return err
}

// follow applies etcd's log until etcd has stopped.
func (c *Cutover) follow(ctx context.Context, log *zap.Logger) error {
	var synced uint64
	var syncedAt time.Time
	for isFirst := true; c.EtcdRuns(); isFirst = false {
		err := c.tail.Read()
		if err == nil {
			err = c.data.Apply(c.tail.Take())
		}
		if err == nil && c.data.Index() > synced && time.Since(syncedAt) > syncInterval {
			synced, syncedAt, err = c.data.Index(), time.Now(), c.data.Sync()
		}
		if err != nil {
			return err
		}
		if isFirst {
			log.Warn("ready for the cutover: etcd is still running. When all members are ready, "+
				"run 'zebu fence-etcd --data-dir', and stop etcd",
				zap.Int64("revision", c.data.Keys.Store.Revision()))
		}
		if !sleep.For(ctx, followInterval) {
			return ctx.Err()
		}
	}
	log.Info("etcd has stopped")
	return nil
}

// readLog is [etcddir.Dir.ReadLog]. In a cutover, it applies the writes instead of returning them.
func (m *Member) readLog(old *etcddir.Dir) ([]mvcc.Record, error) {
	c := m.cutover
	if c == nil || c.tail == nil {
		return old.ReadLog()
	}
	rest, err := c.tail.Finish(old)
	if err != nil && c.EtcdRuns == nil && c.data.IsUnchanged() && !c.tail.MayBeFenced() {
		// If the clients were stopped before the snapshot, no fence is needed.
		m.log.Warn("the import is usable only if etcd has no later writes", zap.Error(err))
		if err := c.data.Close(); err != nil {
			return nil, err
		}
		return old.ReadLog()
	}
	if err == nil {
		err = c.data.Apply(rest)
	}
	if err != nil {
		return nil, err
	}
	store := c.data.Keys.Store
	if err := old.Verify(store, c.data.Index()); err != nil {
		return nil, fmt.Errorf("%[1]s does not match etcd's data in %[2]s: %[3]w. Move %[1]s away, "+
			"start etcd, run 'etcdctl alarm disarm', and import a new snapshot of this cluster",
			m.path(""), m.etcdPath(), err)
	}
	m.log.Info("applied etcd's log up to the fence", zap.Uint64("index", c.data.Index()),
		zap.Int64("revision", store.Revision()))
	c.isCaughtUp = true
	return nil, c.data.Complete()
}
