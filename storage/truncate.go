package storage

import (
	"errors"
	"fmt"
	"path/filepath"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
)

// ErrCannotTruncate is returned by [Store.Truncate] if the history on disk cannot be truncated at
// the requested zxid. Nothing has been changed.
var ErrCannotTruncate = errors.New("the history on disk cannot be truncated there")

// truncation describes what a truncation changes.
type truncation struct {
	snapshots []dataFile // the snapshots to remove
	logs      []dataFile // the logs to remove
	file      *dataFile  // the log to shorten
	at        int64      // its new length
	last      proto.Zxid // the new end of the history
	keep      bool       // what is removed stays in files "replaced.*"
}

// Truncate removes all transactions after z. A leader requests that if this server has logged
// transactions that were never committed (docs/protocol/files.md#truncation).
//
// It also removes the snapshots that contain later transactions, because Restore would load them. A
// valid snapshot at or before z must remain, and logs without a gap from there up to z. Otherwise
// Truncate changes nothing and returns [ErrCannotTruncate]. The log continues after z in a new
// file. The caller must also restore the tree in memory again.
//
// The transactions may have been committed, if the ensemble was restored without this server. That
// shows only later, when the members compare their trees. So Truncate leaves what it removes in
// files "replaced.*", as [Store.EndReplace] does.
//
// After any other error the log accepts no more transactions. If the server crashes during
// Truncate, the history ends somewhere between z and its previous end. The leader then truncates it
// again.
func (s *Store) Truncate(z proto.Zxid) error { return s.truncateBy(s.planTruncation, z) }

// TruncateTail is [Store.Truncate] for a caller that has the state at z in memory. Nothing is
// restored afterwards, so it usually reads only the logs from z on.
func (s *Store) TruncateTail(z proto.Zxid) error { return s.truncateBy(s.planTail, z) }

func (s *Store) truncateBy(plan func(proto.Zxid) (truncation, error), z proto.Zxid) error {
	s.generation.Add(1)
	if s.log.err != nil {
		return s.log.err
	}
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	c, err := plan(z)
	if reason, damaged := CorruptionReason(err); damaged { // in a file that Restore does not read
		err = fmt.Errorf("%s: %w", reason, ErrCannotTruncate)
	}
	if err == nil {
		err = s.log.finish()
		if err == nil {
			err = s.truncate(c)
		}
		if err == nil {
			err = s.log.reset(z)
		}
		s.log.err = err
	}
	if err != nil {
		return fmt.Errorf("truncate to %v: %w", z, err)
	}
	return nil
}

// planTruncation determines what must be removed. It checks that the rest of the history leads to
// z.
func (s *Store) planTruncation(z proto.Zxid) (truncation, error) {
	c := truncation{keep: true}
	snaps, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
	if err != nil {
		return c, err
	}
	for _, df := range snaps {
		if df.zxid > z {
			c.snapshots = append(c.snapshots, df)
		}
	}
	base, ok, invalid, err := s.newestValid(z)
	if err != nil {
		return c, err
	}
	if !ok && !s.opt.TrustEmpty {
		return c, fmt.Errorf("no valid snapshot at or before that zxid: %w", ErrCannotTruncate)
	}
	return s.planLogs(c, z, truncationBase{base.zxid, ok, invalid})
}

// planTail is planTruncation without the check of the earlier history, if no snapshot is removed
// and a log has the transaction z.
func (s *Store) planTail(z proto.Zxid) (truncation, error) {
	snaps, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
	if err != nil {
		return truncation{}, err
	}
	keepsSnapshots := len(snaps) > 0 && snaps[len(snaps)-1].zxid <= z
	if keepsSnapshots && z.Counter() != 0 {
		c, err := s.planLogs(truncation{}, z, truncationBase{zxid: z - 1, exists: true})
		if !errors.Is(err, ErrCannotTruncate) {
			return c, err
		}
	}
	return s.planTruncation(z)
}

// truncationBase is the state from which the logs must lead to the zxid of a truncation.
type truncationBase struct {
	zxid    proto.Zxid
	exists  bool
	invalid []invalidSnapshot // the later snapshots that cannot be used
}

// planLogs adds to c what must be removed from the logs.
func (s *Store) planLogs(c truncation, z proto.Zxid, base truncationBase) (truncation, error) {
	logs, err := list(s.opt.FS, s.logDir, logPrefix)
	if err != nil {
		return c, err
	}
	last, known := base.zxid, base.exists
	logs = logsFrom(logs, base.zxid+1)
	for i, df := range logs {
		at := int64(fileHeaderSize)
		err := s.eachRecord(logs, i, func(rec *bufferedRecord) error {
			next := rec.Header.Zxid
			if next > z {
				return errStop
			}
			at = rec.Offset + int64(frameSize+len(rec.Txn)+eorSize)
			if known && next <= base.zxid {
				return nil
			}
			if err := s.checkSkippedSnapshots(base.invalid, last, next); err != nil {
				return err
			}
			if known {
				if err := s.requireFollows(last, df.path, rec); err != nil {
					return err
				}
			}
			last, known = next, true
			return nil
		}, nil)
		if err != nil {
			return c, err
		}
		if df.zxid > z && at == fileHeaderSize {
			c.logs = append(c.logs, df)
		} else {
			c.file, c.at = &df, at
		}
	}
	// A leader that has not proposed anything yet is at <epoch, 0>. That is the end of the previous
	// epoch.
	if last != z && (z.Counter() != 0 || last > z) {
		return c, fmt.Errorf("the last transaction at or before it is %v: %w",
			last, ErrCannotTruncate)
	}
	c.last = last
	return c, nil
}

// truncate removes files, starting at the end of the history. Each step is durable before the next
// one starts. Therefore a crash leaves a shorter history without a gap.
func (s *Store) truncate(c truncation) error {
	if err := s.log.mark.Lower(c.last); err != nil {
		return err
	}
	remove := s.opt.FS.Remove
	if c.keep {
		remove = s.setAside
	}
	for i := len(c.snapshots) - 1; i >= 0; i-- {
		if err := remove(c.snapshots[i].path); err != nil {
			return err
		}
	}
	if err := s.syncDir(s.snapDir); err != nil {
		return err
	}
	for i := len(c.logs) - 1; i >= 0; i-- {
		if err := remove(c.logs[i].path); err != nil {
			return err
		}
		if err := s.syncDir(s.logDir); err != nil {
			return err
		}
	}
	if c.file == nil {
		return nil
	}
	if c.keep {
		// A server with a full disk must be able to join.
		if err := s.copyAside(c.file.path, c.last); err != nil {
			s.opt.Log.Warn("cannot keep a copy of the truncated transactions", zap.Error(err))
		}
	}
	return s.truncateLog(c.file.path, c.at)
}

// setAside removes a file from the history, and keeps it under another name.
func (s *Store) setAside(path string) error {
	kept, err := s.unusedName(filenames.Replaced, path)
	if err != nil {
		return err
	}
	return s.opt.FS.Rename(path, kept)
}

// copyAside copies the transactions of a log that follow z to a log outside of the history. The
// copy is not synced, because no start needs it, and the leader waits for this server.
func (s *Store) copyAside(log string, z proto.Zxid) error {
	var f vfs.File
	var b Batch
	at := int64(fileHeaderSize)
	err := eachRecord(s.opt.FS, log, s.opt.MaxRecord, func(rec *bufferedRecord) (err error) {
		if rec.Header.Zxid <= z {
			return nil
		}
		if f == nil {
			if f, err = s.createAside(rec.Header.Zxid); err != nil {
				return err
			}
		}
		b.Reset()
		b.Add(rec.Header.Zxid, rec.Txn)
		n, err := f.WriteAt(b.seal(), at)
		at += int64(n)
		return err
	}, nil)
	if f != nil {
		err = errors.Join(err, f.Close())
	}
	return err
}

func (s *Store) createAside(first proto.Zxid) (vfs.File, error) {
	name, err := s.unusedName(filenames.Replaced, filepath.Join(s.logDir, logName(first)))
	if err != nil {
		return nil, err
	}
	f, err := s.opt.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return f, writeLogHeader(f, false)
}
