package server

import (
	"math"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/server/internal/env"
	"zebu/storage/backend"
	"zebu/storage/datadir"
)

// Logs can be purged only up to a snapshot. With large transactions or a small disk, the disk would
// be full before snapCount and the purge interval are reached. So more rules apply:
//
//   - A snapshot is due when the logs have taken a share of the free space since the last one.
//   - A server whose files take more than the free space purges at once. It checks that after each
//     snapshot, whenever the free space has halved, and when a snapshot fits again.
//   - If the logs that a purge must keep take more than the free space too, the next write makes a
//     snapshot due. That repeats until the kept snapshots need only small logs.
//
// That is the usual purge. It keeps snapRetainCount snapshots, and all logs that they need.
// The keys are synced before each snapshot, so they need no older logs.
//
// If purging is off, nothing is deleted. The first rule then leaves recent snapshots, so that
// "zebu datadir purge" frees most of a full disk.
//
// Another program can still fill the disk, and then the log fails and stops the server. So a
// server reserves space for snapshots and a start. With that, it starts and applies these rules.
//
// A quota has no rules of its own. A write that fails for space shows it (see [env.Disk]), and from
// then on only what it leaves counts as free. A start finds it again when it takes the reserve.
//
// In detail:
//
//   - The share of the first rule is an eighth, or less with a higher snapRetainCount, and the
//     snapshot must fit. If purging is off, it must also be smaller than the logs that it
//     supersedes.
//   - The third rule needs logs that are also larger than the snapshot. While etcd puts are
//     refused, the server generates writes without effect for it.
//   - With the etcd API, 96 MiB do not count as free, so that logs do not cause refused puts.
//   - A log preallocates at most a sixteenth of the free space.

const (
	// spaceInterval is the time between two looks at the free space.
	spaceInterval = time.Second
	// minLogBudget keeps a disk that something else has filled from causing endless snapshots.
	minLogBudget = 1 << 20
	// snapshotSlack is for what the estimate of a snapshot leaves out, such as sessions and ACLs.
	snapshotSlack = 4 << 20
)

// freeSpace are the bytes that snapshots and logs may take. A number is negative if it is unknown.
type freeSpace struct {
	snapshots, logs int64
	keys            int64 // what is free on the disk of the logs besides, for the etcd keys
}

// logBudget returns how many bytes may be logged before the next snapshot, which has a size.
//
// A purge keeps the logs of retain+1 such periods. Together they get half of the free space.
func (f freeSpace) logBudget(size int64, c *conf.Snapshot) int64 {
	cost := lastingCost(size, c)
	hasNoRoom := f.snapshots >= 0 && f.snapshots < size+cost // the log may need what is left
	if f.logs < 0 || hasNoRoom {
		return math.MaxInt64
	}
	periods := int64(c.Retain + 1)
	share := (f.logs - periods*cost) / (2 * periods)
	// The keys' space is not worth a large snapshot for each small log.
	share = max(share, min(size, f.logs+f.keys)/(2*periods))
	return max(share, 2*cost, minLogBudget) // a snapshot must free more than it takes
}

// lastingCost returns how much space a further snapshot takes for good. With purging, it only
// replaces an older one.
func lastingCost(size int64, c *conf.Snapshot) int64 {
	if c.PurgeInterval > 0 {
		return 0
	}
	return size
}

// logLimit returns how many bytes may be logged while a snapshot is written. Writes wait beyond
// that, which is better only than a full disk. So unlike the budget, it includes the keys' space.
func (f freeSpace) logLimit() int64 {
	if f.logs < 0 {
		return math.MaxInt64
	}
	return max((f.logs+f.keys)/3, minLogBudget)
}

// freeOn returns how many bytes the file system and the quota leave, or -1 if that is unknown.
func (s *snapshotter) freeOn(d *env.Disk) int64 {
	free := s.freeBytes(d.Dir)
	if left := d.MeasureQuota(); left >= 0 {
		return min(free, left)
	}
	return free
}

// measureSpace asks the file system, so the loop must not call it.
func (s *snapshotter) measureSpace() freeSpace {
	free := freeSpace{snapshots: s.freeOn(s.env.DataDisk)}
	free.logs = free.snapshots
	if s.env.LogDisk != s.env.DataDisk {
		free.logs = s.freeOn(s.env.LogDisk)
	}
	isOneDisk := free.snapshots == free.logs
	if isOneDisk && free.logs >= 0 {
		free.keys = min(free.logs, s.keysSpace())
		free.logs -= free.keys
	}
	if free.snapshots >= 0 {
		free.snapshots += max(0, s.env.DataDisk.Reserve.Size()-s.startSpace())
	}
	s.free.Store(&free)
	return free
}

// keysSpace returns how much must stay free so that no put of the etcd API is refused. The logs
// must not take that: without writes there are no further snapshots, so they could not be purged.
func (s *snapshotter) keysSpace() int64 {
	if s.history.Keys == nil {
		return 0
	}
	return backend.AmpleSpace
}

// watchSpace is the goroutine that keeps the loop's knowledge of the free space up to date.
// It calls needsWrite while a snapshot waits for the next transaction.
func (s *snapshotter) watchSpace(needsWrite func()) {
	t := time.NewTicker(spaceInterval)
	defer t.Stop()
	// The most that has been free since this goroutine last made space.
	most := freeSpace{snapshots: math.MaxInt64, logs: math.MaxInt64}
	hadRoom := true // for a snapshot
	for {
		s.growReserve()
		free := s.measureSpace()
		hasHalved := max(0, free.snapshots) < most.snapshots/2 || max(0, free.logs) < most.logs/2
		hasRoom := s.hasRoomForSnapshot(free)
		if hasHalved || (hasRoom && !hadRoom) {
			s.makeSpace(true)
			most = free
		}
		// A snapshot that fills the disk and fails must not cause the next one.
		if !s.writing.Load() {
			// makeSpace measures again, and another program may have filled the disk by then.
			hadRoom = hasRoom && s.hasRoomForSnapshot(*s.free.Load())
		}
		most.snapshots, most.logs = max(most.snapshots, free.snapshots), max(most.logs, free.logs)
		if s.wanted.Load() {
			needsWrite()
		}
		if s.diverged.Swap(false) && reportDiverged(s.env, s.history) {
			s.diverged.Store(true)
		}
		select {
		case <-t.C:
		case <-s.env.Stopped():
			return
		}
	}
}

// hasRoomForSnapshot reports whether a snapshot fits even if its size is underestimated, and
// leaves space for the log.
func (s *snapshotter) hasRoomForSnapshot(free freeSpace) bool {
	size := s.size.Load()
	return free.snapshots >= size+lastingCost(size, &s.env.Config.Snapshot)+snapshotSlack
}

// makeSpace purges if the server's files take more than the free space. If maySnapshot is set, it
// also asks for a snapshot that brings the purge of large logs nearer.
func (s *snapshotter) makeSpace(maySnapshot bool) {
	free := s.measureSpace()
	data, logs := s.history.Store.Sizes()
	isShort := func(used, free int64) bool { return free >= 0 && used > free }
	if !isShort(data, free.snapshots) && !isShort(logs, free.logs) {
		return
	}
	if s.env.Config.Snapshot.PurgeInterval > 0 {
		s.purgeOnce()
		free = s.measureSpace()
	} else {
		s.env.Log.Warn("logs and snapshots are filling the disk: set autopurge.purgeInterval, or "+
			"run '"+datadir.PurgeCommand(s.env.Config)+"'",
			zap.Int64("freeInDataDir", free.snapshots), zap.Int64("freeInDataLogDir", free.logs))
	}
	retain, size := s.env.Config.Snapshot.Retain, s.size.Load()
	kept := s.history.Store.RetainedLogBytes(retain)
	cost := lastingCost(size, &s.env.Config.Snapshot)
	isWorthIt := kept > max(size, int64(retain+1)*max(cost, 2*minLogBudget))
	if maySnapshot && isWorthIt && isShort(kept, free.logs) && !isShort(size, free.snapshots) {
		s.wanted.Store(true)
	}
}
