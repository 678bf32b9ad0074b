package server

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/server/internal/env"
	"zebu/storage/datadir"
)

// This file has the reserves, and the way out of a full disk. snapshotspace.go explains the rules.
//
// The reserve is allocated at a start, after each snapshot and when the tree grows. While the
// retained snapshots are fewer than snapRetainCount or smaller than the tree, it includes the
// difference, unless they are compressed.

const (
	// startSpace is for the copy of the last batch at a start, and for the first writes after it.
	startSpace = 16 << 20
	// keysStartSpace is what opening the etcd keys, and writing to them, needs besides.
	keysStartSpace = 48 << 20
)

// startSpace returns the part of the reserve that is for the next start.
func (s *snapshotter) startSpace() int64 {
	if s.history.Keys == nil {
		return startSpace
	}
	return startSpace + keysStartSpace
}

// fullReserve returns the size of a reserve on a disk with ample space. In dataDir, it includes the
// snapshots that must be written before a purge can remove the current log. Each replaces a
// retained one, so it needs more than one only while those are fewer or smaller.
func (s *snapshotter) fullReserve(d *env.Disk) int64 {
	if d != s.env.DataDisk {
		return startSpace
	}
	size, c := s.size.Load(), &s.env.Config.Snapshot
	if c.Compression == "" { // otherwise several fit into that size
		size += max(0, int64(c.Retain)*size-s.history.Store.RetainedSnapshotBytes(c.Retain))
	}
	return s.startSpace() + size + snapshotSlack
}

// keysSyncSpace returns how much of startSpace the sync of the keys before a snapshot needs now.
func (s *snapshotter) keysSyncSpace() int64 {
	if s.history.Keys == nil || s.freeOn(s.env.DataDisk) >= keysStartSpace {
		return 0
	}
	return s.startSpace() / 2 // the rest still starts a small key space
}

// takeReserves fills the reserves at a start, and warns of those that stay too small for the next.
func (s *snapshotter) takeReserves() {
	data, logs := s.env.DataDisk, s.env.LogDisk
	errs := map[*env.Disk]error{data: s.probe(data, s.keysSpace())}
	if logs != data {
		s.fillDataReserve(0) // both may have the same quota
		errs[logs] = s.probe(logs, 0)
	}
	s.fillReserve(0)
	for d, err := range errs {
		if s.freeOn(d) < 0 {
			err = errors.New("the file system reports no capacity")
		}
		if d.Reserve.Size() < startSpace/2 && runtime.GOOS == "linux" {
			s.env.Log.Warn("no disk space is reserved: if the disk fills, you must free space "+
				"before the server can restart", zap.String("dir", d.Dir),
				zap.Error(cmp.Or(err, errors.New("not enough free space"))))
		}
	}
}

// probe looks for a quota that leaves little more than a reserve. That is what a server finds after
// it has stopped at a quota, because the stop has freed only the reserve. Like a reserve, the probe
// takes at most half of the space beyond spared.
func (s *snapshotter) probe(d *env.Disk, spared int64) error {
	return d.Probe(max(0, min(s.fullReserve(d)+startSpace, (s.freeOn(d)-spared)/2)))
}

// lendReserve frees the parts of the reserve that are for a snapshot and for the keys, which are
// synced before it. It returns the size before.
func (s *snapshotter) lendReserve() (before int64) {
	before = s.env.DataDisk.Reserve.Size()
	s.resizeReserve(s.env.DataDisk, min(before, s.startSpace()-s.keysSyncSpace()))
	return before
}

// fillReserve makes the reserves as large as they should be. before is the result of lendReserve,
// or 0.
func (s *snapshotter) fillReserve(before int64) {
	s.fillDataReserve(before)
	s.fillLogReserve()
	s.measureSpace()
}

// fillDataReserve fills the reserve in dataDir. Beyond the size before, it takes at most half of
// the space, so that the server can go on writing.
func (s *snapshotter) fillDataReserve(before int64) {
	d := s.env.DataDisk
	held := d.Reserve.Size()
	total := held + s.freeOn(d)
	affordable := max(held, (total-s.keysSpace())/2)
	if total > before+snapshotSlack {
		affordable = max(affordable, before)
	}
	s.reservedFor.Store(s.size.Load())
	s.resizeReserve(d, min(affordable, s.fullReserve(d)))
}

// growReserve fills the reserve if the tree has outgrown it, which may be long before a snapshot is
// due. An empty reserve stays so, because the leader's snapshot may be using its space.
func (s *snapshotter) growReserve() {
	before := s.reservedFor.Load()
	hasGrown := s.size.Load() > before+max(before/8, snapshotSlack)
	if hasGrown && s.env.DataDisk.Reserve.Size() > 0 && s.mu.TryLock() {
		defer s.mu.Unlock()
		s.fillDataReserve(0)
	}
}

// fillLogReserve reserves the space for a start in dataLogDir, which may be on another disk.
func (s *snapshotter) fillLogReserve() {
	d := s.env.LogDisk
	if d == s.env.DataDisk {
		return
	}
	held := d.Reserve.Size()
	affordable := max(held, (held+s.freeOn(d))/2)
	s.resizeReserve(d, min(affordable, startSpace))
}

func (s *snapshotter) resizeReserve(d *env.Disk, size int64) {
	err := d.Reserve.Resize(d.Dir, size)
	if err == nil || errors.Is(err, vfs.ErrCannotReserve) { // takeReserves has reported that
		return
	}
	d.NoteFailure(err, size-d.Reserve.Size())
	s.env.Log.Warn("cannot reserve disk space", zap.String("dir", d.Dir), zap.Error(err))
}

// rootBlocks follows the advice to free space.
const rootBlocks = ". That space must show as available in df: ext4 first refills the blocks for " +
	"root, which 'tune2fs -m' can reduce"

// stop frees the reserves of a server that has ended with err. If a write has failed for space, it
// also purges, and adds to err how to go on.
func (s *snapshotter) stop(err error) error {
	disks := slices.Compact([]*env.Disk{s.env.DataDisk, s.env.LogDisk})
	var held []int64
	for _, d := range disks {
		held = append(held, d.Reserve.Size())
		d.Reserve.Release()
	}
	if !vfs.IsDiskFull(err) {
		return err
	}
	cfg := s.env.Config
	advice := "restart the server, which frees space by taking snapshots and purging old files"
	if cfg.Snapshot.PurgeInterval > 0 {
		s.purgeOnce()
	} else {
		advice = "run '" + datadir.PurgeCommand(cfg) + "' and start the server again; if that " +
			"removes nothing, repeat it after a few writes. Set autopurge.purgeInterval to prevent this"
	}
	for i, d := range disks {
		if problem := s.reserveProblem(d, held[i]); problem != "" {
			s.env.Log.Warn(problem, zap.String("dir", d.Dir))
			advice += fmt.Sprintf(". But %s, so you may have to free %d MiB on the disk of %s "+
				"first, or raise its quota"+rootBlocks, problem, s.fullReserve(d)>>20, d.Dir)
		}
	}
	return fmt.Errorf("%w (no acknowledged write is lost: %s)", err, advice)
}

// reserveProblem says why a freed reserve of held bytes may not serve the next start, or returns
// "". It tries to take the space, because Btrfs shows freed space only later.
func (s *snapshotter) reserveProblem(d *env.Disk, held int64) string {
	defer d.Reserve.Release()
	fits := func(size int64) bool { return d.Reserve.Resize(d.Dir, size) == nil }
	switch {
	case held == 0:
		return "the server had no reserved disk space"
	case !fits(held / 2):
		return "the reserved space cannot be used (another process took it, or the file system " +
			"reserves it for root)"
	case !fits(s.fullReserve(d) - startSpace/2):
		return "the reserved disk space was too small"
	}
	return ""
}

// explainFullStart adds how to go on to the error of a start that has failed for space.
func explainFullStart(cfg *conf.Config, err error) error {
	if !vfs.IsDiskFull(err) {
		return err
	}
	return fmt.Errorf("%w (run '%s' and start the server again; if that removes nothing, free "+
		"some space on that disk, or raise its quota"+rootBlocks+")", err, datadir.PurgeCommand(cfg))
}
