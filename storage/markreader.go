package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// This file reads the mark at a start. mark.go writes it.

// foundMark is what the files of the mark say. There can be two after the logs have been moved.
type foundMark struct {
	path   string     // the file with the highest zxid, or the usual path if there is no file
	zxid   proto.Zxid // 0 if no file is valid
	exists bool
	damage error // why one of the files is unusable, or nil
}

// findMark reads the files of the mark. An error says nothing about their contents.
func (s *Store) findMark() (foundMark, error) {
	m := &s.log.mark
	paths := []string{m.path}
	if m.leftBehind != "" {
		paths = append(paths, m.leftBehind)
	}
	found := foundMark{path: m.path}
	for _, path := range paths {
		b, err := s.read(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil && !vfs.IsUnreadable(err) {
			return found, err
		}
		z, ok := parseMark(b)
		if !ok {
			z = 0
			found.damage = cmp.Or(err, fmt.Errorf("%s has invalid contents", path))
		}
		if !found.exists || z > found.zxid {
			found.path, found.zxid = path, z
		}
		found.exists = true
	}
	return found, nil
}

// MarkFile returns the path of the record of how far the history goes.
// An operator who gives up the end of a history removes it.
func (s *Store) MarkFile() string {
	found, _ := s.findMark() // after an error, it has the usual path
	return found.path
}

// MarkIsDamaged reports whether the record of how far the history goes is unreadable or invalid, or
// is missing although it must exist. [Store.Restore] would ignore it, and so could not notice that
// the end of the logs is lost too.
func (s *Store) MarkIsDamaged(mustExist bool) (bool, error) {
	found, err := s.findMark()
	isLost := found.damage != nil || (mustExist && !found.exists)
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
	found, err := s.findMark()
	if found.damage != nil {
		s.opt.Log.Warn("ignoring a damaged file", zap.Error(found.damage))
	}
	return found.zxid, err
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
