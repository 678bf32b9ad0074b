package storage

import (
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
}

const maxZxid proto.Zxid = math.MaxInt64

// initializeName is a file in LogDir. An operator creates it to declare that an empty database is
// new. Restore removes it.
const initializeName = "initialize"

// Restore loads the newest valid snapshot into b and calls apply for every later transaction in the
// logs, in order. txn is the whole transaction, and body is the part after its header. hdr, txn and
// body are valid only during the call.
//
// Restore refuses an incomplete history: a gap in the zxids, damage anywhere except at the end of
// the last log, or logs without a snapshot (unless TrustEmpty is set).
//
// When Restore returns, the restored state is durable and incomplete writes of a crash have been
// removed. So the server can serve this state. The log continues after LastZxid in a new file, as
// ZooKeeper's does.
func (s *Store) Restore(
	b Builder, apply func(hdr *proto.TxnHeader, txn, body []byte) error,
) (Restored, error) {
	var res Restored
	if err := s.checkComplete(); err != nil {
		return res, fmt.Errorf("restore: %w", err)
	}
	if err := s.finishReplace(); err != nil {
		return res, fmt.Errorf("restore: %w", err)
	}
	snap, ok, invalid, err := s.newestValid(maxZxid)
	if err != nil {
		return res, fmt.Errorf("restore: %w", err)
	}
	logs, err := list(s.opt.FS, s.logDir, logPrefix)
	if err != nil {
		return res, fmt.Errorf("restore: %w", err)
	}
	trusted, err := s.consumeInitialize()
	if err != nil {
		return res, fmt.Errorf("restore: %w", err)
	}
	if logs, err = s.dropEmptyLog(logs); err != nil {
		return res, fmt.Errorf("restore: %w", err)
	}
	if ok && len(logs) == 0 {
		if snap, err = s.correctName(snap); err != nil {
			return res, fmt.Errorf("restore: %w", err)
		}
	}
	if ok {
		if res.FuzzyUntil, err = s.loadSnapshot(snap, b); err != nil {
			return res, fmt.Errorf("restore: %w", err)
		}
		if _, err = s.setLastSnapshot(snap.zxid, snap.path); err != nil {
			return res, fmt.Errorf("restore: %w", err)
		}
		if err = s.syncFile(snap.path); err != nil {
			return res, fmt.Errorf("restore: %w", err)
		}
		res.HasSnapshot, res.SnapshotZxid, res.LastZxid = true, snap.zxid, snap.zxid
	} else if err := s.withoutSnapshot(&res, logs, invalid, trusted); err != nil {
		return res, fmt.Errorf("restore: %w", err)
	}
	if err := s.replay(&res, logs, invalid, newReadAhead(b), apply); err != nil {
		return res, fmt.Errorf("restore: %w", err)
	}
	if err := s.checkSkippedSnapshots(invalid, res.LastZxid, maxZxid); err != nil {
		return res, fmt.Errorf("restore: %w", err)
	}
	return res, s.log.reset(res.LastZxid)
}

// withoutSnapshot handles a directory without a valid snapshot. It decides whether the server is
// new or has lost its snapshots.
func (s *Store) withoutSnapshot(
	res *Restored, logs []dataFile, invalid []invalidSnapshot, trusted bool,
) error {
	lost := len(logs) > 0
	for _, f := range invalid {
		lost = lost || f.zxid > 0 // an empty snapshot.0 remains if the first start has crashed
	}
	switch {
	case lost && !s.opt.TrustEmpty && len(invalid) > 0:
		return &snapshotError{
			fmt.Sprintf("%s contains no valid snapshot; the newest is %s",
				s.snapDir, filepath.Base(invalid[0].path)),
			invalid[0].err,
			"restore an older one (set snapshot.trust.empty=true only if the logs contain the " +
				"first transaction)",
		}
	case lost && !s.opt.TrustEmpty:
		return fmt.Errorf("%s contains transaction logs, but %s contains no snapshot: restore "+
			"the snapshots or correct dataDir (set snapshot.trust.empty=true only if the logs "+
			"contain the first transaction)",
			s.logDir, s.snapDir)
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

// dropEmptyLog removes the last log if a crash has left it without a header.
func (s *Store) dropEmptyLog(logs []dataFile) ([]dataFile, error) {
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
	s.opt.Log.Warn("removing an empty transaction log", zap.String("file", last.path))
	if err := s.opt.FS.Remove(last.path); err != nil {
		return nil, err
	}
	return logs[:len(logs)-1], s.syncDir(s.logDir)
}

// replay applies the transactions after res.LastZxid.
func (s *Store) replay(
	res *Restored, logs []dataFile, invalid []invalidSnapshot, ahead *readAhead,
	apply func(hdr *proto.TxnHeader, txn, body []byte) error,
) error {
	known := res.HasSnapshot || res.Empty
	logs = logsFrom(logs, res.LastZxid+1)
	var tail Tail
	for i, df := range logs {
		err := s.eachRecord(logs, i, func(rec *bufferedRecord) error {
			z := rec.Header.Zxid
			if known && z <= res.LastZxid && res.Txns == 0 {
				return nil // the snapshot contains it
			}
			if err := s.checkSkippedSnapshots(invalid, res.LastZxid, z); err != nil {
				return err
			}
			if known && !Follows(res.LastZxid, z) {
				return gapError(df.path, rec.Offset, res.LastZxid, z)
			}
			ahead.before(rec)
			if err := apply(&rec.Header, rec.Txn, rec.Body); err != nil {
				return fmt.Errorf("%s at offset %d: apply %v: %w", df.path, rec.Offset, z, err)
			}
			known = true
			res.LastZxid = z
			res.Txns++
			return nil
		}, &tail)
		if err != nil {
			return err
		}
		if tail.Torn != "" && i < len(logs)-1 {
			// After a crash, ZooKeeper continues in a new file and leaves the incomplete record.
			// The zxid of the next record shows whether that was the case here.
			s.opt.Log.Info("a transaction log that is not the last ends with an incomplete record",
				zap.String("file", df.path), zap.Int64("offset", tail.Offset),
				zap.String("reason", tail.Torn))
		}
	}
	if len(logs) == 0 {
		return nil
	}
	return s.makeDurable(logs[len(logs)-1], tail)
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
			return &snapshotError{
				fmt.Sprintf("%s is invalid, and without it the history ends at %v", df.path, last),
				df.err,
				"restore an undamaged copy, or remove it together with all logs that begin after " +
					"it, and lose the later transactions",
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
