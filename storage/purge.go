package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/storage/filenames"
)

// MinRetain is the smallest number of snapshots that [Store.Purge] accepts
// (autopurge.snapRetainCount).
const MinRetain = 3

// Period is the least amount of log between two snapshots that the writes have caused. Either limit
// ends a period.
type Period struct {
	Txns  int
	Bytes int64
}

// Purge removes old snapshots and logs (docs/protocol/files.md#purge). keep is the number of valid
// snapshots that remain. Purge keeps the newest ones, and all logs that they need. It verifies the
// checksum of each snapshot that it counts. If there are fewer than keep valid snapshots, it
// removes nothing. It always keeps the logs that are newer than the newest snapshot.
//
// Unless p is zero, Purge also keeps the newest keep snapshots that are a period apart, and their
// logs. Snapshots after restarts and elections therefore do not shorten the history. It removes the
// other snapshots between these.
func (s *Store) Purge(keep int, p Period) error {
	if keep < MinRetain {
		return fmt.Errorf("purge: %d snapshots are too few; keep at least %d", keep, MinRetain)
	}
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	if s.checkComplete() != nil {
		return nil // the damaged files are kept
	}
	if err := s.purge(keep, p); err != nil {
		return fmt.Errorf("purge: %w", err)
	}
	return nil
}

// RetainLogsAfter makes [Store.Purge] keep the logs with the transactions after z, if needed is
// set. It replaces the previous call. It has no effect on [PurgeFiles].
func (s *Store) RetainLogsAfter(z proto.Zxid, needed bool) {
	if needed {
		s.keepAfter.Store(&z)
	} else {
		s.keepAfter.Store(nil)
	}
}

func (s *Store) purge(keep int, p Period) error {
	snaps, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
	if err != nil {
		return err
	}
	oldest := len(snaps) // index of the oldest snapshot to keep
	for kept := 0; kept < keep; {
		oldest--
		if oldest < 0 {
			return nil
		}
		if err := VerifySnapshot(s.opt.FS, snaps[oldest].path); err != nil {
			s.opt.Log.Warn("purge does not count an invalid snapshot",
				zap.String("file", snaps[oldest].path), zap.Error(err))
			continue
		}
		kept++
	}
	var between []dataFile
	if p != (Period{}) {
		oldest, between = s.extendToPeriods(snaps, oldest, keep, p)
	}
	needed := snaps[oldest].zxid
	if z := s.keepAfter.Load(); z != nil {
		// A [Cursor] needs the last snapshot up to z, and all later ones, to rule out gaps.
		for oldest > 0 && snaps[oldest].zxid > *z {
			oldest--
		}
		needed = min(snaps[oldest].zxid, *z)
	}
	logs, err := list(s.opt.FS, s.logDir, logPrefix)
	if err != nil {
		return err
	}
	// The last log that begins at or before the snapshot can continue after it.
	logs = logs[:len(logs)-len(logsFrom(logs, needed))]
	removed, err := s.removeOld(snaps[:oldest], needed)
	if err != nil {
		return err
	}
	n, err := s.removeOld(logs, needed)
	if err != nil {
		return err
	}
	if err := errors.Join(s.removeLinks(), s.removeRenamed(needed)); err != nil {
		return err
	}
	removed += n
	for _, snap := range between {
		if err := s.opt.FS.Remove(snap.path); err != nil {
			return err
		}
		removed++
	}
	if removed > 0 {
		s.opt.Log.Info("purged old snapshots and logs",
			zap.Int("files", removed), zap.Stringer("oldestSnapshot", needed))
	}
	return errors.Join(s.syncDir(s.snapDir), s.syncDir(s.logDir))
}

// extendToPeriods moves oldest, the index of the oldest snapshot to keep, back to the start of the
// last keep periods. It also returns the snapshots that it has passed and that begin no period.
func (s *Store) extendToPeriods(
	snaps []dataFile, oldest, keep int, p Period,
) (_ int, between []dataFile) {
	starts := []int{0}
	for i := 1; i < len(snaps); i++ {
		if !s.isWithinPeriod(snaps[starts[len(starts)-1]].zxid, snaps[i].zxid, p) {
			starts = append(starts, i)
		}
	}
	first := min(oldest, starts[max(0, len(starts)-keep)])
	for i := first; i < oldest; i++ {
		if !slices.Contains(starts, i) {
			between = append(between, snaps[i])
		}
	}
	return first, between
}

// isWithinPeriod reports whether the logs lead from one zxid to another without a gap, and in less
// than a period.
func (s *Store) isWithinPeriod(from, to proto.Zxid, p Period) bool {
	if from.Epoch() == to.Epoch() && int64(to-from) >= int64(p.Txns) {
		return false // without reading
	}
	return s.CursorAfter(from).Read(to, func(txn []byte) error {
		p.Txns, p.Bytes = p.Txns-1, p.Bytes-int64(len(txn))
		if p.Txns <= 0 || p.Bytes <= 0 {
			return io.EOF
		}
		return nil
	}) == nil
}

// RetainedLogBytes returns about how many bytes of logs [Store.Purge] would keep. With keep 0, it
// counts all logs. It verifies no snapshot, and files that cannot be read count as 0.
func (s *Store) RetainedLogBytes(keep int) (total int64) {
	snaps, _ := list(s.opt.FS, s.snapDir, snapshotPrefix)
	logs, _ := list(s.opt.FS, s.logDir, logPrefix)
	if keep > 0 && len(snaps) >= keep {
		logs = logsFrom(logs, snaps[len(snaps)-keep].zxid)
	}
	if len(logs) > 0 && s.log.Size() > 0 {
		logs = logs[:len(logs)-1] // most of its file may be preallocated
		total = s.log.Size()
	}
	for _, log := range logs {
		if info, err := s.opt.FS.Stat(log.path); err == nil {
			total += info.Size()
		}
	}
	return total
}

// RetainedSnapshotBytes returns the size of the newest keep snapshots. It verifies none, and files
// that cannot be read count as 0.
func (s *Store) RetainedSnapshotBytes(keep int) (total int64) {
	snaps, _ := list(s.opt.FS, s.snapDir, snapshotPrefix)
	for _, snap := range snaps[max(0, len(snaps)-keep):] {
		if info, err := s.opt.FS.Stat(snap.path); err == nil {
			total += info.Size()
		}
	}
	return total
}

// removeOld removes the files that begin before z, oldest first. Several snapshots can have the
// same zxid, compressed and uncompressed.
func (s *Store) removeOld(old []dataFile, z proto.Zxid) (n int, err error) {
	for _, df := range old {
		if df.zxid >= z {
			continue
		}
		if err := s.opt.FS.Remove(df.path); err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

// removeRenamed removes the files of replaced and damaged histories that begin before z.
func (s *Store) removeRenamed(z proto.Zxid) error {
	for _, prefix := range []string{filenames.Replaced, filenames.Damaged} {
		logs, snaps, err := s.listRenamed(prefix)
		if err == nil {
			_, err = s.removeOld(append(logs, snaps...), z)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// listRenamed returns the files with a prefix that have left the history, ordered by zxid.
func (s *Store) listRenamed(prefix string) (logs, snaps []dataFile, err error) {
	for _, dir := range slices.Compact([]string{s.logDir, s.snapDir}) {
		names, err := s.opt.FS.ReadDir(dir)
		if err != nil {
			return nil, nil, err
		}
		for _, name := range names {
			original := filenames.Original(name)
			first, ok := filenames.Zxid(original)
			df := dataFile{path: filepath.Join(dir, name), zxid: proto.Zxid(first)}
			switch {
			case !ok || !strings.HasPrefix(name, prefix):
			case strings.HasPrefix(original, logPrefix):
				logs = append(logs, df)
			default:
				snaps = append(snaps, df)
			}
		}
	}
	byZxid := func(a, b dataFile) int { return cmp.Compare(a.zxid, b.zxid) }
	slices.SortFunc(logs, byZxid)
	slices.SortFunc(snaps, byZxid)
	return logs, snaps, nil
}

// PurgeReplaced removes what earlier snapshots from a leader have replaced. [Store.Purge] does that
// only once the history has enough snapshots, which never happens if resyncs are frequent.
//
// It keeps the last state before the current history: the newest valid replaced snapshot that is
// older than the history, and the logs that continue it. It also keeps all later files, which a
// truncation or a restore may have left.
func (s *Store) PurgeReplaced() error {
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	own, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
	if len(own) == 0 || s.checkComplete() != nil {
		return err // a recovery may need any of the files
	}
	logs, snaps, err := s.listRenamed(filenames.Replaced)
	for i := len(snaps) - 1; i > 0; i-- {
		last := snaps[i]
		if last.zxid >= own[0].zxid || VerifySnapshot(s.opt.FS, last.path) != nil {
			continue
		}
		logs = logs[:len(logs)-len(logsFrom(logs, last.zxid))]
		n, err := s.removeOld(append(logs, snaps[:i]...), last.zxid)
		s.opt.Log.Info("purged files that earlier resyncs have replaced", zap.Int("files", n))
		return errors.Join(err, s.syncDir(s.snapDir), s.syncDir(s.logDir))
	}
	return err
}
