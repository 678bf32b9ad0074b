package server

import (
	"math"
	"time"

	"go.uber.org/zap"
)

// Logs can be purged only up to a snapshot. With large transactions or a small disk, the disk would
// be full before snapCount and the purge interval are reached. So two more rules apply:
//
//   - A snapshot is due when the logs have taken a share of the free space since the last one.
//   - After a snapshot, a server whose files take more than the free space purges at once.
//
// That is the usual purge. It keeps snapRetainCount snapshots, and all logs that they need.
// The keys are synced before each snapshot, so they need no older logs.
//
// If purging is off, nothing is deleted. The first rule then leaves recent snapshots, so that
// "zebu datadir purge" frees most of a full disk.

const (
	// spaceInterval is the time between two looks at the free space.
	spaceInterval = time.Second
	// minLogBudget keeps a disk that something else has filled from causing endless snapshots.
	minLogBudget = 1 << 20
)

// freeSpace are the free bytes of both directories. A number is negative if it is unknown.
type freeSpace struct{ snapshots, logs int64 }

// logBudget returns how many bytes may be logged before the next snapshot, which has a size.
//
// A purge keeps the logs of retain+1 such periods. Together they get half of the space that the
// snapshots leave.
func (f freeSpace) logBudget(size int64, retain int) int64 {
	hasNoRoom := f.snapshots >= 0 && f.snapshots < 2*size // the log may need what is left
	if f.logs < 0 || hasNoRoom {
		return math.MaxInt64
	}
	periods := int64(retain + 1)
	share := (f.logs - periods*size) / (2 * periods)
	return max(share, 2*size, minLogBudget) // a snapshot must free more than it takes
}

// measureSpace asks the file system, so the loop must not call it.
func (s *snapshotter) measureSpace() freeSpace {
	snapshots, logs := s.history.Store.Dirs()
	free := freeSpace{s.freeBytes(snapshots), s.freeBytes(logs)}
	s.free.Store(&free)
	return free
}

// watchSpace is the goroutine that keeps the loop's knowledge of the free space up to date.
func (s *snapshotter) watchSpace() {
	t := time.NewTicker(spaceInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			s.measureSpace()
		case <-s.env.Stopped():
			return
		}
	}
}

// makeSpace purges if the server's files take more than the free space. It follows each snapshot.
func (s *snapshotter) makeSpace() {
	free := s.measureSpace()
	data, logs := s.history.Store.Sizes()
	isShort := func(used, free int64) bool { return free >= 0 && used > free }
	if !isShort(data, free.snapshots) && !isShort(logs, free.logs) {
		return
	}
	if s.env.Config.Snapshot.PurgeInterval <= 0 {
		s.env.Log.Warn("logs and snapshots are filling the disk: set autopurge.purgeInterval, or "+
			"run 'zebu datadir purge'",
			zap.Int64("freeInDataDir", free.snapshots), zap.Int64("freeInDataLogDir", free.logs))
		return
	}
	s.purgeOnce()
	s.measureSpace()
}
