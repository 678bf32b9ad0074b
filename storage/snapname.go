package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// CheckSnapshotName checks the zxid in the name of a snapshot against its contents. tail is the end
// of the snapshot, and newest the greatest zxid of a node.
//
// The contents may be newer than the name if the logs contain the transactions in between, because
// ZooKeeper writes snapshots while it applies transactions.
func CheckSnapshotName(fsys vfs.FS, name string, tail SnapshotTail, newest proto.Zxid) error {
	df, ok := parseName(name, snapshotPrefix)
	if !ok {
		return fmt.Errorf("%s: a snapshot's name is snapshot.<zxid in hexadecimal>", name)
	}
	if err := checkNameNotTooHigh(df, tail); err != nil {
		return err
	}
	newest = max(newest, tail.LastZxid)
	if newest <= df.zxid {
		return nil
	}
	logs, err := list(fsys, filepath.Dir(name), logPrefix)
	if err != nil || (len(logs) == 0 && !tail.HasLastZxid) {
		return err // the logs may be in another directory
	}
	reached := false
	stopAtNewest := func(rec *bufferedRecord) error {
		reached = rec.Header.Zxid >= newest
		if reached {
			return errStop
		}
		return nil
	}
	for _, log := range logsFrom(logs, newest) {
		err = errors.Join(err, eachRecord(fsys, log.path, math.MaxInt32, stopAtNewest, nil))
	}
	if err != nil || reached {
		return err
	}
	return fmt.Errorf("%s: the name is wrong: the snapshot contains the state at %v, so it "+
		"should be %s (unless ZooKeeper wrote it during other writes and dataLogDir has the logs "+
		"since %v)",
		name, newest, snapshotName(newest, df.compression), df.zxid)
}

// checkNameNotTooHigh returns an error if a snapshot is older than its name says. Otherwise the
// transactions in between would be skipped when the logs are replayed. Snapshots at <epoch, 0> are
// excluded: a leader that has not proposed anything yet uses that name.
func checkNameNotTooHigh(df dataFile, tail SnapshotTail) error {
	if !tail.HasLastZxid || tail.LastZxid >= df.zxid || df.zxid.Counter() == 0 {
		return nil
	}
	return &CorruptError{df.path, 0,
		fmt.Sprintf("the name is wrong: the snapshot contains the state at %v, so it should be %s",
			tail.LastZxid, snapshotName(tail.LastZxid, df.compression))}
}

// correctName renames a snapshot if its state is newer than its name says and there are no logs,
// for example after a backup was restored. Otherwise the server would reuse zxids that nodes in the
// snapshot already have.
func (s *Store) correctName(df dataFile) (dataFile, error) {
	r, err := OpenSnapshot(s.opt.FS, df.path)
	if err != nil {
		return df, err
	}
	tail, err := newSnapReader(r, false).file(NopBuilder{})
	if err := errors.Join(err, r.Close()); err != nil {
		return df, fmt.Errorf("%s: %w", df.path, err)
	}
	if !tail.HasLastZxid || tail.LastZxid <= df.zxid {
		return df, nil
	}
	right := dataFile{zxid: tail.LastZxid, compression: df.compression}
	right.path = filepath.Join(s.snapDir, snapshotName(right.zxid, right.compression))
	if _, err := s.opt.FS.Stat(right.path); !errors.Is(err, fs.ErrNotExist) {
		return df, err
	}
	if err := s.opt.FS.Rename(df.path, right.path); errors.Is(err, vfs.ErrReadOnly) {
		return df, nil
	} else if err != nil {
		return df, err
	}
	s.opt.Log.Warn("renamed a snapshot whose name had the wrong zxid",
		zap.String("from", df.path), zap.String("to", right.path))
	return right, s.syncDir(s.snapDir)
}
