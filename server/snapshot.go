package server

import (
	"math/rand/v2"
	"time"

	"go.uber.org/zap"

	"zebu/replica"
	"zebu/storage"
	"zebu/znode"
)

// snapTrigger defines when the next snapshot is due (docs/operations.md#snapshots). Each value is
// chosen at random between half of its limit and the limit. That prevents all servers of an
// ensemble from writing snapshots at the same time.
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

func (s *Server) nextSnapTrigger() snapTrigger {
	half := s.cfg.Snapshot.Count / 2
	t := snapTrigger{txns: half + rand.IntN(half+1), share: 1 + rand.Float64()} //nolint:gosec // spreads load
	if limit := s.cfg.Snapshot.LogLimit; limit > 0 {
		t.bytes = limit/2 + rand.Int64N(limit/2+1) //nolint:gosec // spreads load
	}
	return t
}

// writeSnapshot writes a snapshot of the server's own state.
func (s *Server) writeSnapshot(img *replica.Image) (storage.SnapshotInfo, error) {
	return s.reportSnapshot(func() (storage.SnapshotInfo, error) {
		return s.history().Snapshot(img)
	})
}

// reportSnapshot calls write, and records the result in the log and the metrics.
func (s *Server) reportSnapshot(
	write func() (storage.SnapshotInfo, error),
) (storage.SnapshotInfo, error) {
	start := time.Now()
	info, err := write()
	if err != nil {
		s.metrics.SnapshotErrorCount.Inc()
		return info, err
	}
	s.metrics.SnapshotTime.Observe(time.Since(start).Milliseconds())
	s.log.Info("snapshot written", zap.Stringer("zxid", info.Zxid), zap.String("file", info.Name),
		zap.Int64("bytes", info.Size), zap.Duration("took", time.Since(start)))
	return info, nil
}

// purge removes old snapshots and logs at regular intervals (autopurge).
func (s *Server) purge() {
	interval, keep := s.cfg.Snapshot.PurgeInterval, s.cfg.Snapshot.Retain
	if interval <= 0 {
		return
	}
	t := time.NewTicker(interval)
	defer t.Stop()
	for {
		if err := s.store.Purge(keep); err != nil {
			s.log.Warn("cannot purge old snapshots and logs", zap.Error(err))
		}
		select {
		case <-t.C:
		case <-s.stopped:
			return
		}
	}
}
