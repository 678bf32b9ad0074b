package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// Verify reads all logs and snapshots through fsys, which may limit the rate.
// It returns the damage that [Store.Restore] would meet, and that in older files.
// The text for a damage stays the same while the log grows.
//
// It may be called while another goroutine appends to the log or purges. A truncation or a
// replacement of the history can make it report damage that does not exist, so the caller must
// confirm a result. It finds nothing before Restore, and in an incomplete history.
func (s *Store) Verify(fsys vfs.FS) (needed, old []string, err error) {
	if s.log.Last() <= 0 || s.checkComplete() != nil {
		return nil, nil, nil
	}
	v := verifier{s: s, fs: vfs.Rereading(fsys), through: s.log.Last()}
	base, err := v.snapshots()
	if err == nil {
		err = v.logs(base)
	}
	return v.needed, v.old, err
}

type verifier struct {
	s           *Store
	fs          vfs.FS
	through     proto.Zxid // later transactions may be incomplete
	needed, old []string
}

func (v *verifier) report(reason string, isNeeded bool) {
	if isNeeded {
		v.needed = append(v.needed, reason)
	} else {
		v.old = append(v.old, reason)
	}
}

// snapshots verifies the snapshots, and returns the zxid of the newest valid one.
func (v *verifier) snapshots() (base proto.Zxid, err error) {
	last, hasLast := v.s.LastSnapshot()
	snaps, err := list(v.fs, v.s.snapDir, snapshotPrefix)
	if err != nil {
		return 0, err
	}
	if hasLast && (len(snaps) == 0 || snaps[len(snaps)-1].zxid < last.Zxid) {
		v.report(last.Name+" is missing", true)
	}
	found := false
	for _, snap := range slices.Backward(snaps) {
		switch err := VerifySnapshot(v.fs, snap.path); {
		case err == nil && !found:
			base, found = snap.zxid, true
		case err == nil, errors.Is(err, fs.ErrNotExist): // it has been purged
		case errors.As(err, new(syscall.Errno)) && !vfs.IsUnreadable(err):
			return 0, err
		default:
			v.report(err.Error(), !found)
		}
	}
	return base, nil
}

// logs verifies the logs, and that they lead from the snapshot base to the end of the history.
func (v *verifier) logs(base proto.Zxid) error {
	logs, err := list(v.fs, v.s.logDir, logPrefix)
	if err != nil {
		return err
	}
	firstNeeded := len(logs) - len(logsFrom(logs, base+1))
	last, isWhole := base, true
	for i, log := range logs {
		if log.zxid > v.through {
			break
		}
		next := min(nextLog(logs, i), v.through+1)
		err := eachRecordBefore(v.fs, log.path, v.s.opt.MaxRecord, next,
			func(rec *bufferedRecord) error {
				prev := last
				last = max(last, rec.Header.Zxid)
				if last == prev || !isWhole {
					return nil
				}
				return v.s.requireFollows(prev, log.path, rec)
			}, nil)
		reason, damaged := CorruptionReason(err)
		if corrupt := new(CorruptError); errors.As(err, &corrupt) {
			reason = fmt.Sprintf("%s: no valid next transaction at offset %d", log.path,
				corrupt.Offset)
		}
		switch {
		case damaged:
			v.report(reason, i >= firstNeeded)
			isWhole = isWhole && i < firstNeeded
		case errors.Is(err, fs.ErrNotExist) && i < firstNeeded: // it has been purged
		case err != nil:
			return err
		}
	}
	if isWhole && last < v.through {
		v.report(fmt.Sprintf("the logs in %s are missing the transactions "+
			"after %v", v.s.logDir, last),
			true)
	}
	return nil
}
