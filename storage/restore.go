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
	"zebu/storage/filenames"
	"zebu/storage/historyend"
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
	// Mark is the zxid up to which the history is known to have been durable, or 0.
	Mark proto.Zxid
	// SnapshotHeader is the header of the transaction SnapshotZxid, or the zero value if the logs
	// that were read lack it.
	SnapshotHeader proto.TxnHeader
}

const maxZxid proto.Zxid = math.MaxInt64

// initializeName is a file in LogDir. An operator creates it to declare that an empty database is
// new. Restore removes it.
const initializeName = filenames.Initialize

// Restore loads the newest valid snapshot into b and calls apply for every later transaction in the
// logs, in order. txn is the whole transaction, and body is the part after its header. hdr, txn and
// body are valid only during the call.
//
// Restore refuses a history that may be incomplete; see [CorruptionReason]. It has then passed on
// all that comes before the damage, the result describes that part, and the files are unchanged.
//
// When Restore returns, the restored state is durable and incomplete writes of a crash have been
// removed. So the server can serve this state. The log continues after LastZxid in a new file, as
// ZooKeeper's does.
func (s *Store) Restore(
	b Builder, apply func(hdr *proto.TxnHeader, txn, body []byte) error,
) (Restored, error) {
	return s.RestoreIf(b, apply, func() error { return nil })
}

// RestoreIf is like [Store.Restore], but also refuses a complete history if check fails after the
// last transaction.
func (s *Store) RestoreIf(
	b Builder, apply func(hdr *proto.TxnHeader, txn, body []byte) error, check func() error,
) (Restored, error) {
	res, err := s.restore(b, apply)
	if err == nil {
		err = check()
	}
	if err != nil {
		return res, fmt.Errorf("restore: %w", err)
	}
	return res, s.log.reset(res.LastZxid)
}

func (s *Store) restore(
	b Builder, apply func(hdr *proto.TxnHeader, txn, body []byte) error,
) (Restored, error) {
	r := &restoration{Store: s, builder: b, apply: apply}
	unfinished, err := r.readRecords()
	if err != nil {
		return r.Restored, err
	}
	damage := r.readHistory()
	reason, damaged := CorruptionReason(damage)
	if damage != nil && !damaged {
		return r.Restored, damage
	}
	r.facts.Corruption, r.facts.Last = reason, r.LastZxid
	r.Mark = r.facts.Mark()
	switch verdict := historyend.Judge(r.facts); verdict {
	case historyend.Complete:
		return r.Restored, r.finish()
	case historyend.Unfinished:
		return r.Restored, unfinished
	default:
		s.log.mark.SyncEvidence()
		return r.Restored, &historyError{verdict.Explain(r.facts, s.logDir), damage}
	}
}

// restoration is the state of one call of [Store.Restore].
type restoration struct {
	*Store
	Restored
	builder Builder
	apply   func(hdr *proto.TxnHeader, txn, body []byte) error

	facts     historyend.Facts
	invalid   []invalidSnapshot // the snapshots that are newer than the one in use
	logs      []dataFile
	emptyLogs []dataFile // a crash has left them without a header
	badHeader error      // why the last log cannot be opened, or nil
	tail      Tail       // the end of the last log
}

// readRecords reads what the server has recorded about its history.
func (r *restoration) readRecords() (unfinished *IncompleteError, err error) {
	if err := r.checkComplete(); errors.As(err, &unfinished) {
		r.facts.Unfinished = unfinished.Error()
	} else if err != nil {
		return nil, err
	}
	if err := r.finishReplace(); err != nil {
		return nil, err
	}
	if err := r.checkEpochs(); err != nil {
		return nil, err
	}
	// Another program that has followed a new leader may have truncated the history.
	if !r.epochs.renewed || r.log.mark.IsOpen() {
		r.facts.End, r.facts.Copy, err = r.log.mark.Read()
	}
	return unfinished, err
}

// readHistory passes on the snapshot and the logs, up to the first damage. It changes no log.
func (r *restoration) readHistory() error {
	snap, hasSnapshot, invalid, err := r.newestValid(maxZxid)
	if err != nil {
		return err
	}
	r.invalid = invalid
	if err := r.listLogs(); err != nil {
		return err
	}
	trusted, err := r.consumeInitialize()
	if err != nil {
		return err
	}
	var lostSnapshot error
	if hasSnapshot {
		err = r.restoreSnapshot(snap)
	} else {
		err = r.withoutSnapshot(trusted)
		if _, damaged := CorruptionReason(err); damaged && r.logsBeginHistory() {
			lostSnapshot, err = err, nil
		}
	}
	if err != nil {
		return err
	}
	err = cmp.Or(r.replay(), r.badHeader)
	if err == nil {
		err = r.checkSkippedSnapshots(invalid, r.LastZxid, maxZxid)
	}
	return cmp.Or(lostSnapshot, err)
}

// logsBeginHistory reports whether the logs are known to have the first transaction. Without a
// snapshot, they are then what is left of the history.
func (r *restoration) logsBeginHistory() bool {
	if len(r.logs) == 0 {
		return false
	}
	first := r.logs[0].zxid
	beganEmpty := len(r.invalid) > 0 && r.invalid[len(r.invalid)-1].zxid == 0
	return first.Counter() == 1 && (first.Epoch() <= 1 || beganEmpty)
}

// finish removes what a crash has left, and makes the history and its mark durable.
func (r *restoration) finish() error {
	for _, log := range r.emptyLogs {
		r.opt.Log.Warn("removing an empty transaction log", zap.String("file", log.path))
		if err := errors.Join(r.opt.FS.Remove(log.path), r.syncDir(r.logDir)); err != nil {
			return err
		}
	}
	if len(r.logs) > 0 {
		if err := r.makeDurable(r.logs[len(r.logs)-1], r.tail); err != nil {
			return err
		}
	}
	// The process that wrote the snapshot may not have synced its name.
	if !r.log.mark.IsOpen() && r.HasSnapshot {
		if err := r.syncDir(r.snapDir); err != nil {
			return err
		}
	}
	return r.log.mark.Set(r.LastZxid, len(r.logs) > 0)
}

// restoreSnapshot loads a valid snapshot, and makes it durable.
func (r *restoration) restoreSnapshot(snap dataFile) (err error) {
	// ZooKeeper's snapshot needs its name if the logs are only on a volume that is not mounted.
	logsMayReturn := r.facts.End.State == historyend.Missing && r.facts.Copy != historyend.Mark{}
	if len(r.logs) == 0 && r.badHeader == nil && !logsMayReturn {
		if snap, err = r.correctName(snap); err != nil {
			return err
		}
	}
	if r.FuzzyUntil, err = r.loadSnapshot(snap, r.builder); err != nil {
		return err
	}
	if _, err := r.setLastSnapshot(snap.zxid, snap.path); err != nil {
		return err
	}
	if err := r.syncFile(snap.path); err != nil {
		return err
	}
	r.HasSnapshot, r.SnapshotZxid, r.LastZxid = true, snap.zxid, snap.zxid
	return nil
}

// withoutSnapshot handles a directory without a valid snapshot. It decides whether the server is
// new or has lost its snapshots.
func (r *restoration) withoutSnapshot(trusted bool) error {
	lost := len(r.logs) > 0 || r.badHeader != nil
	for _, f := range r.invalid {
		lost = lost || f.zxid > 0 // an empty snapshot.0 remains if the first start has crashed
	}
	switch {
	case lost && !r.opt.TrustEmpty && len(r.invalid) > 0:
		problem := fmt.Sprintf("%s contains no valid snapshot; the newest is %s",
			r.snapDir, filepath.Base(r.invalid[0].path))
		return &historyError{problem, r.invalid[0].err}
	case lost && !r.opt.TrustEmpty:
		problem := fmt.Sprintf("%s contains transaction logs, but %s contains no snapshot",
			r.logDir, r.snapDir)
		if r.facts.Mark() > 0 || r.facts.End.State == historyend.Damaged || r.facts.Unfinished != "" {
			return &historyError{problem: problem}
		}
		// This is no damage: ZooKeeper 3.4 leaves such files, on all members at once.
		return errors.New(problem + ": restore the snapshots or correct dataDir (set " +
			"snapshot.trust.empty=true only if the logs contain the first transaction)")
	case len(r.logs) > 0:
		r.opt.Log.Warn("no snapshot: assuming that the logs contain the first transaction",
			zap.String("dir", r.logDir))
		return nil
	}
	r.Empty = true
	if !trusted {
		r.opt.Log.Warn("the data directory is empty and db.autocreate is false: this server does "+
			"not vote yet", zap.String("dir", r.snapDir))
		r.LastZxid = -1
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
	s.opt.Log.Info("found the initialize file: this server votes with an empty database",
		zap.String("file", path))
	return true, s.syncDir(s.opt.LogDir)
}

// listLogs finds the logs. It leaves out the last one if it has no header, as after a crash.
func (r *restoration) listLogs() (err error) {
	if r.logs, err = list(r.opt.FS, r.logDir, logPrefix); err != nil || len(r.logs) == 0 {
		return err
	}
	r.facts.HasLogs = true
	last := len(r.logs) - 1
	reader, err := OpenLog(r.opt.FS, r.logs[last].path, r.opt.MaxRecord)
	if _, damaged := CorruptionReason(err); damaged {
		r.logs, r.badHeader = r.logs[:last], err // the logs before it are still read
		return nil
	}
	if err != nil {
		return err
	}
	if reader.tail.Torn != "" {
		r.logs, r.emptyLogs = r.logs[:last], r.logs[last:]
	}
	return reader.Close()
}

// replay applies the transactions after LastZxid.
func (r *restoration) replay() error {
	ahead := &readAhead{to: r.builder}
	logs := logsFrom(r.logs, r.LastZxid+1)
	for i, df := range logs {
		var beforeMark int64 // the mark shows that the log was synced up to this offset
		var last proto.Zxid
		err := r.eachRecord(logs, i, func(rec *bufferedRecord) error {
			last = rec.Header.Zxid
			if rec.trailers && last <= r.facts.Mark() {
				beforeMark = rec.Offset
			}
			return r.replayRecord(df, rec, ahead)
		}, &r.tail)
		if err != nil {
			return err
		}
		hasTrailer := r.tail.Synced == r.tail.Offset && r.tail.Torn == ""
		r.facts.LogHasEnd = last == r.LastZxid && hasTrailer && len(r.emptyLogs) == 0
		// A write that a full disk has cut short leaves no trailer, and no room to copy the log.
		r.tail.Synced = cmp.Or(r.tail.Synced, beforeMark)
		if r.tail.Torn != "" && i < len(logs)-1 {
			// After a crash, ZooKeeper continues in a new file and leaves the incomplete record.
			// The zxid of the next record shows whether that was the case here.
			r.opt.Log.Info("a transaction log that is not the last ends with an incomplete record",
				zap.String("file", df.path), zap.Int64("offset", r.tail.Offset),
				zap.String("reason", r.tail.Torn))
		}
	}
	return nil
}

// replayRecord applies a record of a log, unless the snapshot contains it.
func (r *restoration) replayRecord(log dataFile, rec *bufferedRecord, ahead *readAhead) error {
	z, hasStart := rec.Header.Zxid, r.HasSnapshot || r.Txns > 0
	if r.HasSnapshot && r.Txns == 0 && z <= r.LastZxid {
		if z == r.LastZxid {
			r.SnapshotHeader = rec.Header
		}
		return nil
	}
	if err := r.checkSkippedSnapshots(r.invalid, r.LastZxid, z); err != nil {
		return err
	}
	if hasStart {
		if err := r.requireFollows(r.LastZxid, log.path, rec); err != nil {
			return err
		}
		if err := r.requireLinkedSnapshot(r.LastZxid, log.path, rec); err != nil {
			return err
		}
	}
	ahead.before(rec)
	if err := r.apply(&rec.Header, rec.Txn, rec.Body); err != nil {
		return fmt.Errorf("%s at offset %d: apply %v: %w", log.path, rec.Offset, z, err)
	}
	r.LastZxid = z
	r.Txns++
	r.ForeignLogs = r.ForeignLogs || !rec.trailers
	return nil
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
			problem := fmt.Sprintf("%s is invalid, and without it the history ends at %v",
				df.path, last)
			return &historyError{problem, df.err}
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
