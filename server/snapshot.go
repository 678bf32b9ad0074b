package server

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/storage"
	"zebu/storage/replicastore"
	"zebu/znode"
)

// snapshotter writes the snapshots of a server, and removes old ones.
type snapshotter struct {
	env     *env.Env
	history *replicastore.History

	freeBytes func(dir string) int64 // vfs.FreeBytes, except in tests
	largeLogs int64                  // defaultLargeLogs, except in tests
	free      atomic.Pointer[freeSpace]
	wanted    atomic.Bool  // makes a snapshot due; see [verifier] and makeSpace
	size      atomic.Int64 // about how large the next snapshot is
	writing   atomic.Bool  // inBackground has not finished
	diverged  atomic.Bool  // there may be files for reportDiverged

	reservedFor atomic.Int64 // the value of size when the reserve was last filled
	keepUntil   atomic.Int64 // see keepLogsForBackup

	// mu is held while a snapshot is written or the history is replaced. It is taken before any
	// call into the loop; the loop itself only tries to take it.
	mu sync.Mutex
	// newestExtra is the path of the newest snapshot if that is an extra one of this process.
	newestExtra string

	// Only the loop uses these.
	txns     int   // the number of transactions since the last snapshot
	bytes    int64 // their size in the log
	trigger  snapTrigger
	logLimit int64 // for bytes, while the last snapshot is written
	extra    extraSnapshot
}

// newSnapshotter returns the snapshotter of a server that has recovered a state.
func newSnapshotter(e *env.Env, h *replicastore.History, r *replicastore.Recovered) *snapshotter {
	s := &snapshotter{
		env:       e,
		history:   h,
		freeBytes: vfs.FreeBytes,
		largeLogs: defaultLargeLogs,
		bytes:     r.Bytes,
		trigger:   newSnapTrigger(e.Config),
	}
	h.Store.Log().SetQuota(e.LogDisk)
	s.size.Store(treeBytes(r.Replica.Tree()))
	s.measureSpace()
	s.diverged.Store(true)
	s.requestExtra(r.Replica.Applied())
	return s
}

// takeIfDue counts applied transactions and their size. If a snapshot is due and none is being
// written, it takes mu and returns an image of r, which the loop must pass to writeInBackground.
func (s *snapshotter) takeIfDue(r *replica.Replica, txns int, bytes int64) *replica.Image {
	s.txns += txns
	s.bytes += bytes
	size := treeBytes(r.Tree())
	s.size.Store(size)
	free := s.free.Load()
	isUrgent := s.bytes > free.logBudget(size, &s.env.Config.Snapshot) || s.wanted.Load()
	if !isUrgent && !s.trigger.due(s.txns, s.bytes, size) {
		return nil
	}
	if !s.mu.TryLock() {
		return nil
	}
	s.wanted.Store(false)
	s.extra.wanted = false
	s.logLimit = free.logLimit()
	s.txns, s.bytes, s.trigger = 0, 0, newSnapTrigger(s.env.Config)
	return r.Image()
}

// isBehind reports whether the logs are about to fill the disk before the last snapshot is
// written. The loop then takes no writes.
func (s *snapshotter) isBehind() bool { return s.bytes > s.logLimit && s.writing.Load() }

// writeInBackground writes the image of takeIfDue, releases mu, and wakes the loop.
func (s *snapshotter) writeInBackground(img *replica.Image, wake func()) {
	s.inBackground(func() error {
		_, err := s.write(img)
		return err
	}, wake)
}

// inBackground calls write in a goroutine, releases mu, and wakes the loop.
//
// The goroutine has the usual priority. The garbage collector waits for every thread, so on a busy
// machine one with a low priority would stop the whole process.
func (s *snapshotter) inBackground(write func() error, wake func()) {
	s.writing.Store(true)
	s.env.Go(func() {
		reserved := s.lendReserve()
		err := write()
		if err != nil && !errors.Is(err, errInterrupted) {
			s.env.Log.Error("cannot write a snapshot; keeping the previous one", zap.Error(err))
		}
		if s.purgesEarly(s.env.Now()) && s.history.Store.RetainedLogBytes(0) > s.largeLogs {
			s.purgeOnce()
		}
		s.makeSpace(err == nil)
		s.fillReserve(reserved)
		s.writing.Store(false)
		s.mu.Unlock()
		wake()
	})
}

// write writes a snapshot of the server's own state. The caller holds mu.
func (s *snapshotter) write(img storage.Image) (storage.SnapshotInfo, error) {
	start := time.Now()
	info, err := s.history.Snapshot(img)
	if errors.Is(err, errInterrupted) {
		return info, err
	}
	if err == nil {
		s.newestExtra = ""
	}
	s.report(start, info, err)
	return info, err
}

// install replaces the history with img; see [replicastore.History.Install]. The caller holds mu.
func (s *snapshotter) install(
	img *replica.Image, keys *replicastore.OpenKeys, tail []replica.EtcdTxn,
) error {
	start := time.Now()
	s.newestExtra = ""
	info, err := s.history.Install(img, keys, tail)
	s.report(start, info, err)
	s.fillReserve(0)
	return err
}

// report records the result of writing a snapshot in the log and the metrics.
func (s *snapshotter) report(start time.Time, info storage.SnapshotInfo, err error) {
	if err != nil {
		s.env.Metrics.SnapshotErrorCount.Inc()
		s.env.DataDisk.NoteFailure(err, s.size.Load())
		return
	}
	took := time.Since(start)
	s.env.Metrics.SnapshotTime.Observe(took.Milliseconds())
	s.env.Etcd.SnapshotSave.Observe(took.Seconds())
	s.env.Log.Info("snapshot written", zap.Stringer("zxid", info.Zxid),
		zap.String("file", info.Name), zap.Int64("bytes", info.Size), zap.Duration("took", took))
}

// purge removes old snapshots and logs at regular intervals (autopurge).
func (s *snapshotter) purge() {
	interval := s.env.Config.Snapshot.PurgeInterval
	if interval <= 0 {
		return
	}
	t := time.NewTicker(interval)
	defer t.Stop()
	for {
		s.purgePeriods(snapPeriod(s.env.Config))
		select {
		case <-t.C:
		case <-s.env.Stopped():
			return
		}
	}
}

const (
	// defaultLargeLogs is the size of all logs above which "zebu etcd" purges after a snapshot.
	// Smaller logs wait for the interval, so that a member that restarts can catch up from them.
	defaultLargeLogs = 512 << 20
	// etcdPurgeInterval is the default of "zebu etcd".
	etcdPurgeInterval = 5 * time.Minute
)

// purgesEarly reports whether large logs are purged before the interval ends. The logs of one
// interval can be larger than all etcd keys. An operator who sets a longer one wants that history.
func (s *snapshotter) purgesEarly(now proto.Millis) bool {
	if !s.env.Config.Etcd.Member || int64(now) < s.keepUntil.Load() {
		return false
	}
	interval := s.env.Config.Snapshot.PurgeInterval
	return interval > 0 && interval <= etcdPurgeInterval
}

// keepLogsForBackup prevents early purges for one interval. A backup that follows the log needs all
// that is written during its snapshot, and a purge may keep only the last seconds.
func (s *snapshotter) keepLogsForBackup() {
	s.keepUntil.Store(int64(s.env.Now() + env.Millis(etcdPurgeInterval)))
}

// purgeOnce keeps only the newest snapshots, because space is short.
func (s *snapshotter) purgeOnce() { s.purgePeriods(storage.Period{}) }

// maxPeriodBytes limits how much log a purge reads, and retains, for each snapshot that it keeps.
const maxPeriodBytes = 256 << 20

// snapPeriod returns the least distance between the snapshots of a [snapTrigger]. "zebu etcd"
// needs none, because it writes no extra snapshots.
func snapPeriod(cfg *conf.Config) storage.Period {
	if cfg.Etcd.Member {
		return storage.Period{}
	}
	p := storage.Period{Txns: cfg.Snapshot.Count / 2, Bytes: maxPeriodBytes}
	if limit := cfg.Snapshot.LogLimit; limit > 0 {
		p.Bytes = min(p.Bytes, limit/2)
	}
	return p
}

func (s *snapshotter) purgePeriods(p storage.Period) {
	store := s.history.Store
	err := errors.Join(store.Purge(s.env.Config.Snapshot.Retain, p), store.PurgeReplaced())
	if err != nil {
		s.env.Log.Warn("cannot purge old snapshots and logs", zap.Error(err))
	}
}

// snapTrigger defines when the next snapshot is due (docs/reference/resources.md#snapshots). Each
// value is chosen at random between half of its limit and the limit. That prevents all servers of
// an ensemble from writing snapshots at the same time.
type snapTrigger struct {
	txns  int
	share float64 // bytes to log for each byte of the tree, from 1 to 2
	bytes int64   // 0 if there is no limit
}

const (
	// smallTree is the size of a snapshot up to which only the number of transactions counts.
	smallTree = 16 << 20
	// nodeBytes is the size of a node in a snapshot, without its path and data.
	nodeBytes = 76
)

func treeBytes(t *znode.Tree) int64 { return t.DataSize() + nodeBytes*int64(t.NodeCount()) }

// due reports whether the transactions since the last snapshot require a new one of the given size.
func (t snapTrigger) due(txns int, logged, size int64) bool {
	if t.bytes > 0 && logged > t.bytes {
		return true
	}
	return txns > t.txns && float64(logged) >= t.share*float64(size-smallTree)
}

func newSnapTrigger(cfg *conf.Config) snapTrigger {
	half := cfg.Snapshot.Count / 2
	t := snapTrigger{
		txns:  half + rand.IntN(half+1), //nolint:gosec // spreads load
		share: 1 + rand.Float64(),       //nolint:gosec // spreads load
	}
	if limit := cfg.Snapshot.LogLimit; limit > 0 {
		t.bytes = limit/2 + rand.Int64N(limit/2+1) //nolint:gosec // spreads load
	}
	return t
}
