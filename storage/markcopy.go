package storage

import (
	"errors"
	"io/fs"

	"zebu/proto"
)

// This file changes the copy of the mark, which must never be above the mark on the disk.
// The caller of each method holds the mark's mutex.

// raiseCopy writes z to the copy, if there is one. The mark must be durable up to z.
// The copy needs no sync, because one that lags causes no refusal.
func (m *mark) raiseCopy(z proto.Zxid) error {
	f, err := m.opt.FS.OpenWrite(m.loggedCopy)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = f.WriteAt(appendMark(nil, z), 0)
	return errors.Join(err, f.Truncate(markSize), f.Close())
}

// emptyCopyAbove empties the copy of the mark durably, unless it is known not to be above z.
// The file stays, because it still shows that there is a mark.
func (m *mark) emptyCopyAbove(z proto.Zxid) error {
	b, err := contentsOf(m.opt.FS, m.loggedCopy)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	// A copy that looks empty may not be durably so, if an earlier process ended before its sync.
	if copied, ok := parseMark(b); ok && copied <= z {
		return nil
	}
	f, err := m.opt.FS.OpenWrite(m.loggedCopy)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(0), f.Sync(), f.Close())
}
