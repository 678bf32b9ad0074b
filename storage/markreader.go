package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// This file reads the mark at a start. mark.go writes it.

// These stand for the zxid of a mark that has none. Of two marks, the higher one counts.
const (
	missingMark proto.Zxid = -1
	damagedMark            = maxZxid // it may have had any zxid
)

// findMark returns the mark that counts. An error says nothing about the contents of the files.
func (s *Store) findMark() (path string, z proto.Zxid, err error) {
	m := &s.log.mark
	z, err = s.markAt(m.path)
	if err != nil || m.leftBehind == "" {
		return m.path, z, err
	}
	left, err := s.markAt(m.leftBehind)
	if err == nil && left > z {
		return m.leftBehind, left, nil
	}
	return m.path, z, err
}

func (s *Store) markAt(path string) (proto.Zxid, error) {
	b, err := s.read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return missingMark, nil
	}
	if err != nil && !vfs.IsUnreadable(err) {
		return 0, err
	}
	if z, ok := parseMark(b); ok {
		return z, nil
	}
	return damagedMark, nil
}

// MarkFile returns the path of the record of how far the history goes.
// An operator who gives up the end of a history removes it.
func (s *Store) MarkFile() string {
	path, _, _ := s.findMark() // after an error, it is the usual path
	return path
}

// MarkIsDamaged reports whether the record of how far the history goes is unreadable or invalid, or
// is missing although it must exist. [Store.Restore] would ignore it, and so could not notice that
// the end of the logs is lost too.
func (s *Store) MarkIsDamaged(mustExist bool) (bool, error) {
	_, z, err := s.findMark()
	isLost := z == damagedMark || (z == missingMark && mustExist)
	if err != nil || !isLost {
		return false, err
	}
	if err := s.checkEpochs(); err != nil {
		return false, err
	}
	// A mark that is out of date would not count anyway.
	return !s.epochs.renewed, nil
}

// readMark returns the zxid that the history must reach, or 0 if there is none.
func (s *Store) readMark(hasLogs bool) (proto.Zxid, error) {
	if err := s.checkEpochs(); err != nil || s.epochs.renewed {
		return 0, err
	}
	if !hasLogs && !s.epochs.hasCurrent {
		return 0, nil
	}
	path, z, err := s.findMark()
	if err != nil || z == missingMark {
		return 0, err
	}
	if z == damagedMark {
		s.opt.Log.Warn("ignoring a damaged file", zap.String("file", path))
		return 0, nil
	}
	return z, nil
}

// shortHistory returns the error about a history that ends before its mark.
func (s *Store) shortHistory(last, marked proto.Zxid) error {
	return &historyError{
		problem: fmt.Sprintf("the history in %s ends at %v, but it was durable up to %v: the end "+
			"of the last log is damaged, or files are missing", s.logDir, max(last, 0), marked),
		hint: "restore undamaged copies of the logs and snapshots, or save a copy of the " +
			"directory, remove " + s.MarkFile() + ", and lose the later transactions",
	}
}
