package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// This file reads the mark at a start. mark.go writes it.

// foundMark is what the files of the mark say. There can be two after the logs have been moved.
type foundMark struct {
	zxid   proto.Zxid // the history must reach it; 0 if no file is valid
	isLost bool       // a file is damaged, or there is none although there has been one
	isOld  bool       // the mark is below its copy, so the logs are those of an earlier time
}

// readMark returns the mark, if it counts. hasFiles says whether there is any log or snapshot.
// An error says nothing about the contents of the mark.
func (s *Store) readMark(hasFiles bool) (foundMark, error) {
	if m := &s.log.mark; m.f != nil { // a running server restores again after a truncation
		return foundMark{zxid: m.written()}, nil
	}
	if err := s.checkEpochs(); err != nil || s.epochs.renewed {
		return foundMark{}, err
	}
	isGivenUp := !hasFiles && s.epochs.hasAccepted && !s.epochs.hasCurrent
	if isGivenUp {
		return foundMark{}, s.log.mark.remove()
	}
	return s.readMarkFiles()
}

func (s *Store) readMarkFiles() (foundMark, error) {
	m := &s.log.mark
	paths := []string{m.path}
	if m.leftBehind != "" {
		paths = append(paths, m.leftBehind)
	}
	var found foundMark
	exists := false
	for _, path := range paths {
		b, err := s.read(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil && !vfs.IsUnreadable(err) {
			return found, err
		}
		exists = true
		if z, ok := parseMark(b); ok {
			found.zxid = max(found.zxid, z)
		} else {
			found.isLost = true
		}
	}
	b, err := s.read(m.loggedCopy)
	if errors.Is(err, fs.ErrNotExist) {
		return found, nil
	}
	if err != nil && !vfs.IsUnreadable(err) {
		return found, err
	}
	found.isLost = found.isLost || !exists
	if copied, ok := parseMark(b); ok && !found.isLost {
		found.isOld = found.zxid < copied
	}
	return found, nil
}

// checkHistoryEnd returns an error unless a history that ends at last is known to reach its
// mark.
func (s *Store) checkHistoryEnd(last proto.Zxid, found foundMark) error {
	last = max(last, 0)
	if last < found.zxid {
		return &historyError{
			problem: fmt.Sprintf("the history in %s ends at %v, but it was durable up to %v: the "+
				"end of the last log is damaged, or files are missing", s.logDir, last, found.zxid),
			hint: "restore undamaged copies of the logs and snapshots, or correct dataLogDir, or " +
				"save a copy of the directory, remove " + s.markFiles() + ", and lose the later " +
				"transactions",
		}
	}
	if found.isOld {
		return &historyError{
			problem: fmt.Sprintf("the logs in %s are older than the files in %s, as after their "+
				"volume was rolled back, or mounted over newer logs", s.logDir, s.snapDir),
			hint: "restore the newer logs with their " + markName + ", or save a copy of the " +
				"directories, remove " + s.markFiles() + ", and lose the later transactions",
		}
	}
	if found.isLost {
		return &historyError{
			problem: fmt.Sprintf("%s is damaged or missing, so this server cannot know whether "+
				"its history, which ends at %v, is complete", s.log.mark.path, last),
			hint: "check dataLogDir and its volume, and if you have moved the logs, move that " +
				"file too; otherwise remove " + s.markFiles() + ", which loses transactions only " +
				"if the end of the logs is damaged or missing too",
		}
	}
	return nil
}

// markFiles names what an operator removes to accept a history as it is.
func (s *Store) markFiles() string {
	dirs := s.snapDir
	if s.logDir != s.snapDir {
		dirs += " and " + s.logDir
	}
	return fmt.Sprintf("%s and %s from %s", markName, filepath.Base(s.log.mark.loggedCopy), dirs)
}
