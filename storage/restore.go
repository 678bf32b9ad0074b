package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"

	"go.uber.org/zap"

	"zebu/proto"
)

// Restored is the result of [Store.Restore].
type Restored struct {
	// Empty means that there are neither snapshots nor logs: the server is new. LastZxid is then 0.
	// It is -1 if the directory may have been lost, because AutoCreateDB is false and the file
	// "initialize" does not exist. In that case the server must not vote.
	Empty        bool
	HasSnapshot  bool
	SnapshotZxid proto.Zxid // 0 if no snapshot was loaded
	LastZxid     proto.Zxid // the last replayed transaction, or SnapshotZxid if there is none
	Txns         int        // number of replayed transactions
	// FuzzyUntil is the zxid up to which the digests in transactions must not be compared. The
	// snapshot may already contain effects of transactions up to it. It is equal to SnapshotZxid if
	// the snapshot is exact or has no digest.
	FuzzyUntil proto.Zxid
	// ForeignLogs says that a replayed log has no trailers, so ZooKeeper may have written it.
	ForeignLogs bool
}

const maxZxid proto.Zxid = math.MaxInt64

// initializeName is a file in LogDir. An operator creates it to declare that an empty database is
// new. Restore removes it.
const initializeName = "initialize"

// Restore loads the newest valid snapshot into b and calls apply for every later transaction in the
// logs, in order. txn is the whole transaction, and body is the part after its header. hdr, txn and
// body are valid only during the call.
//
// Restore refuses an incomplete history: a gap in the zxids, damage, an end before the mark, a lost
// mark, or logs without a snapshot (unless TrustEmpty is set).
//
// When Restore returns, the restored state is durable and incomplete writes of a crash have been
// removed. So the server can serve this state. The log continues after LastZxid in a new file, as
// ZooKeeper's does.
func (s *Store) Restore(
	b Builder, apply func(hdr *proto.TxnHeader, txn, body []byte) error,
) (Restored, error) {
	res, err := s.restore(b, apply)
	if err != nil {
		return res, fmt.Errorf("restore: %w", err)
	}
	return res, s.log.reset(res.LastZxid)
}

func (s *Store) restore(
	b Builder, apply func(hdr *proto.TxnHeader, txn, body []byte) error,
) (res Restored, err error) {
	if err := s.checkComplete(); err != nil {
		return res, err
	}
	if err := s.finishReplace(); err != nil {
		return res, err
	}
	snap, ok, invalid, err := s.newestValid(maxZxid)
	if err != nil {
		return res, err
	}
	all, err := list(s.opt.FS, s.logDir, logPrefix)
	if err != nil {
		return res, err
	}
	marked, err := s.readMark(ok || len(invalid) > 0 || len(all) > 0)
	if err != nil {
		return res, err
	}
	trusted, err := s.consumeInitialize()
	if err != nil {
		return res, err
	}
	logs, err := s.withoutEmptyLog(all)
	if err != nil {
		return res, err
	}
	if ok {
		err = s.restoreSnapshot(&res, snap, len(logs) > 0, b)
	} else {
		hadHistory := marked.zxid > 0 || marked.isLost
		err = s.withoutSnapshot(&res, logs, invalid, trusted, hadHistory)
	}
	if err != nil {
		return res, err
	}
	tail, err := s.replay(&res, logs, invalid, marked.zxid, newReadAhead(b), apply)
	if err != nil {
		return res, err
	}
	if err := s.checkSkippedSnapshots(invalid, res.LastZxid, maxZxid); err != nil {
		return res, err
	}
	// No log has been changed so far, so damaged ones stay as they are.
	if err := s.checkHistoryEnd(res.LastZxid, marked); err != nil {
		return res, err
	}
	if err := s.removeEmptyLogs(all[len(logs):]); err != nil {
		return res, err
	}
	if len(logs) > 0 {
		if err := s.makeDurable(logs[len(logs)-1], tail); err != nil {
			return res, err
		}
	}
	return res, s.markRestored(&res)
}

// markRestored sets the mark to the end of the restored history.
func (s *Store) markRestored(res *Restored) error {
	// The process that wrote the snapshot may not have synced its name.
	if s.log.mark.f == nil && res.HasSnapshot {
		if err := s.syncDir(s.snapDir); err != nil {
			return err
		}
	}
	if err := s.log.mark.set(res.LastZxid); err != nil {
		return err
	}
	return s.log.mark.removeLeftBehind()
}

// restoreSnapshot loads a valid snapshot into b, and makes it durable.
func (s *Store) restoreSnapshot(res *Restored, snap dataFile, hasLogs bool, b Builder) (err error) {
	if !hasLogs {
		if snap, err = s.correctName(snap); err != nil {
			return err
		}
	}
	if res.FuzzyUntil, err = s.loadSnapshot(snap, b); err != nil {
		return err
	}
	if _, err := s.setLastSnapshot(snap.zxid, snap.path); err != nil {
		return err
	}
	if err := s.syncFile(snap.path); err != nil {
		return err
	}
	res.HasSnapshot, res.SnapshotZxid, res.LastZxid = true, snap.zxid, snap.zxid
	return nil
}

// withoutSnapshot handles a directory without a valid snapshot. It decides whether the server is
// new or has lost its snapshots.
func (s *Store) withoutSnapshot(
	res *Restored, logs []dataFile, invalid []invalidSnapshot, trusted, marked bool,
) error {
	lost := len(logs) > 0
	for _, f := range invalid {
		lost = lost || f.zxid > 0 // an empty snapshot.0 remains if the first start has crashed
	}
	switch {
	case lost && !s.opt.TrustEmpty && len(invalid) > 0:
		return &historyError{
			fmt.Sprintf("%s contains no valid snapshot; the newest is %s",
				s.snapDir, filepath.Base(invalid[0].path)),
			invalid[0].err,
			"restore an older one (set snapshot.trust.empty=true only if the logs contain the " +
				"first transaction)",
		}
	case lost && !s.opt.TrustEmpty:
		err := &historyError{
			problem: fmt.Sprintf("%s contains transaction logs, but %s contains no snapshot",
				s.logDir, s.snapDir),
			hint: "restore the snapshots or correct dataDir (set snapshot.trust.empty=true only " +
				"if the logs contain the first transaction)",
		}
		if !marked { // no damage: ZooKeeper 3.4 leaves such files, on all members at once
			return errors.New(err.Error())
		}
		return err
	case len(logs) > 0:
		s.opt.Log.Warn("no snapshot: assuming that the logs contain the first transaction",
			zap.String("dir", s.logDir))
		return nil
	}
	res.Empty = true
	if !trusted {
		s.opt.Log.Warn("the data directory is empty and db.autocreate is false: this server does "+
			"not vote yet", zap.String("dir", s.snapDir))
		res.LastZxid = -1
	}
	return nil
}

// consumeInitialize reports whether an empty database is new. It removes the file "initialize".
func (s *Store) consumeInitialize() (bool, error) {
	path := filepath.Join(s.opt.LogDir, initializeName)
	switch err := s.opt.FS.Remove(path); {
	case errors.Is(err, fs.ErrNotExist):
		return s.opt.AutoCreateDB, nil
	case err != nil:
		return false, err
	}
	s.opt.Log.Info("found the file initialize: this server votes with an empty database",
		zap.String("file", path))
	return true, s.syncDir(s.opt.LogDir)
}

// withoutEmptyLog leaves out the last log if it has no header, as after a crash.
func (s *Store) withoutEmptyLog(logs []dataFile) ([]dataFile, error) {
	if len(logs) == 0 {
		return logs, nil
	}
	last := logs[len(logs)-1]
	r, err := OpenLog(s.opt.FS, last.path, s.opt.MaxRecord)
	if err != nil {
		return nil, err
	}
	torn := r.tail.Torn != ""
	if err := r.Close(); err != nil || !torn {
		return logs, err
	}
	return logs[:len(logs)-1], nil
}

func (s *Store) removeEmptyLogs(logs []dataFile) error {
	for _, log := range logs {
		s.opt.Log.Warn("removing an empty transaction log", zap.String("file", log.path))
		if err := errors.Join(s.opt.FS.Remove(log.path), s.syncDir(s.logDir)); err != nil {
			return err
		}
	}
	return nil
}

// replay applies the transactions after res.LastZxid. It returns the end of the last log.
func (s *Store) replay(
	res *Restored, logs []dataFile, invalid []invalidSnapshot, marked proto.Zxid, ahead *readAhead,
	apply func(hdr *proto.TxnHeader, txn, body []byte) error,
) (tail Tail, err error) {
	known := res.HasSnapshot || res.Empty
	logs = logsFrom(logs, res.LastZxid+1)
	for i, df := range logs {
		var beforeMark int64 // the mark shows that the log was synced up to this offset
		err := s.eachRecord(logs, i, func(rec *bufferedRecord) error {
			z := rec.Header.Zxid
			if rec.trailers && z <= marked {
				beforeMark = rec.Offset
			}
			if known && z <= res.LastZxid && res.Txns == 0 {
				return nil // the snapshot contains it
			}
			if err := s.checkSkippedSnapshots(invalid, res.LastZxid, z); err != nil {
				return err
			}
			if known {
				if err := s.requireFollows(res.LastZxid, df.path, rec); err != nil {
					return err
				}
				if err := s.requireLinkedSnapshot(res.LastZxid, df.path, rec); err != nil {
					return err
				}
			}
			ahead.before(rec)
			if err := apply(&rec.Header, rec.Txn, rec.Body); err != nil {
				return fmt.Errorf("%s at offset %d: apply %v: %w", df.path, rec.Offset, z, err)
			}
			known = true
			res.LastZxid = z
			res.Txns++
			res.ForeignLogs = res.ForeignLogs || !rec.trailers
			return nil
		}, &tail)
		if err != nil {
			return tail, err
		}
		// A write that a full disk has cut short leaves no trailer, and no room to copy the log.
		tail.Synced = cmp.Or(tail.Synced, beforeMark)
		if tail.Torn != "" && i < len(logs)-1 {
			// After a crash, ZooKeeper continues in a new file and leaves the incomplete record.
			// The zxid of the next record shows whether that was the case here.
			s.opt.Log.Info("a transaction log that is not the last ends with an incomplete record",
				zap.String("file", df.path), zap.Int64("offset", tail.Offset),
				zap.String("reason", tail.Torn))
		}
	}
	return tail, nil
}

// checkSkippedSnapshots returns an error if the logs go from last to next, and skip the zxid
// of an invalid snapshot. That snapshot then has the only copy of some transactions, as after a
// synchronisation. If they are the last of their epoch, the zxids in the logs show no gap.
//
// No log has the zxid of a snapshot at <epoch, 0>. ZooKeeper writes one both on a leader, whose
// logs are complete, and on a learner that was far behind. So it always counts as skipped.
func (s *Store) checkSkippedSnapshots(invalid []invalidSnapshot, last, next proto.Zxid) error {
	for _, df := range invalid {
		isSkipped := max(last, 0) < df.zxid && df.zxid < next
		if isSkipped && !s.opt.TrustEmpty {
			return &historyError{
				fmt.Sprintf("%s is invalid, and without it the history ends at %v", df.path, last),
				df.err,
				"restore an undamaged copy, or remove it together with all logs that begin after " +
					"it, remove " + s.markFiles() + ", and lose the later transactions",
			}
		}
	}
	return nil
}

// syncFile syncs a file, because the process that wrote it may not have done so.
func (s *Store) syncFile(path string) error {
	if s.opt.NoSync {
		return nil
	}
	f, err := s.opt.FS.OpenWrite(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// logsFrom returns the logs that can contain z or later transactions. These are the last log that
// begins at or before z, and all later ones.
func logsFrom(logs []dataFile, z proto.Zxid) []dataFile {
	first := 0
	for i, df := range logs {
		if df.zxid <= z {
			first = i
		}
	}
	return logs[first:]
}
