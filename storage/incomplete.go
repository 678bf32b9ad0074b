package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
)

// A member whose history is damaged must not vote until it has a leader's state. While its files
// stay as they are, each start finds the damage again. But the leader's state replaces that
// evidence before it is complete. So the file "incomplete" bridges the gap:
//
//  1. [Store.SetIncomplete] writes the file. From then on [Store.Restore] refuses the history, even
//     if it is readable. The first line of the file is the reason.
//  2. [Store.BeginReplace] renames the logs and snapshots to "damaged.*". [Store.Purge] removes
//     them once it keeps only later snapshots.
//  3. [Store.SetCurrentEpoch] removes the file. The server calls it when the leader's history is
//     durable.

const divergedReason = "it differed from that of other members, and was being replaced"

// SetDiverged makes the next replacement keep the files of a history that differs from that of
// other members. Until [Store.EndReplace], the history is marked as with [Store.SetIncomplete].
// Only the goroutine that appends to the log may call SetDiverged.
func (s *Store) SetDiverged() error {
	err := s.checkComplete()
	if _, isMarked := CorruptionReason(err); isMarked {
		return nil // the earlier marker file must stay until the member enters an epoch
	}
	if err != nil {
		return err
	}
	s.diverged = true
	return s.SetIncomplete(divergedReason)
}

// prefixFor returns the prefix for the files of a history that is incomplete for a reason.
func prefixFor(reason string) string {
	if reason == divergedReason {
		return filenames.Diverged
	}
	return filenames.Damaged
}

// IncompleteError reports that the history is marked as incomplete. See [Store.SetIncomplete].
type IncompleteError struct {
	File   string // the file "incomplete"
	Reason string // what was damaged
}

// Error returns the reason.
func (e *IncompleteError) Error() string { return "the history is incomplete: " + e.Reason }

// historyError reports that the history is not complete.
type historyError struct {
	problem string
	cause   error // the damage of a file, or nil
}

func (e *historyError) Error() string { return e.problem }

func (e *historyError) Unwrap() error { return e.cause }

// CorruptionReason reports whether err, which [Store.Restore] has returned, was caused by damage,
// and returns what is damaged. A file that the disk cannot read is damaged. Other errors of the
// system, such as a lack of memory or of permission, are no damage: the contents may be intact.
func CorruptionReason(err error) (reason string, damaged bool) {
	var incomplete *IncompleteError
	var corrupt *CorruptError
	var history *historyError
	var read *fs.PathError
	switch {
	case vfs.IsUnreadable(err) && errors.As(err, &read):
		return read.Error(), true
	case errors.As(err, new(syscall.Errno)):
		return "", false
	case errors.As(err, &history):
		return history.problem, true
	case errors.As(err, &incomplete):
		return incomplete.Reason, true
	case errors.As(err, &corrupt):
		return corrupt.Error(), true
	}
	return "", false
}

// SetIncomplete marks the history as incomplete. If it returns nil, the marker file is durable.
func (s *Store) SetIncomplete(reason string) error {
	reason, _, _ = strings.Cut(strings.TrimSpace(reason), "\n")
	text := reason + "\n\n" +
		"This server does not vote until it has received the leader's state.\n" +
		"Then it removes this file.\n"
	if err := s.replaceFile(s.incompleteFile(), []byte(text)); err != nil {
		return fmt.Errorf("mark the history as incomplete: %w", err)
	}
	return nil
}

func (s *Store) incompleteFile() string { return filepath.Join(s.snapDir, filenames.Incomplete) }

// checkComplete returns an [IncompleteError] if the history is marked as incomplete.
func (s *Store) checkComplete() error {
	text, err := s.read(s.incompleteFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	reason, _, _ := strings.Cut(string(text), "\n")
	// Releases up to 0.3.0 have added steps that no longer apply.
	reason, _, _ = strings.Cut(reason, " (restore them ")
	reason, _, _ = strings.Cut(reason, " (to accept this history")
	return &IncompleteError{s.incompleteFile(), reason}
}

// markComplete removes the marker file of an incomplete history.
func (s *Store) markComplete() error {
	err := s.opt.FS.Remove(s.incompleteFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return s.opt.FS.SyncDir(s.snapDir)
}

// renameCorrupt renames all logs and snapshots of an incomplete history. It never overwrites a file
// that was renamed earlier.
//
// If the server was stopped while it installed a leader's snapshot, that snapshot is renamed too.
func (s *Store) renameCorrupt(prefix string) error {
	paths, err := s.filesExcept("")
	if err != nil {
		return err
	}
	if prefix == filenames.Diverged { // a truncation may have come before the comparison
		replaced, err := s.replacedFiles()
		if err != nil {
			return err
		}
		paths = append(paths, replaced...)
	}
	for _, path := range paths {
		kept, err := s.unusedName(prefix, path)
		if err != nil {
			return err
		}
		if err := s.opt.FS.Rename(path, kept); err != nil {
			return err
		}
		s.opt.Log.Warn("renamed a file of the "+strings.TrimSuffix(prefix, ".")+" history",
			zap.String("file", path), zap.String("as", kept))
	}
	for _, dir := range []string{s.logDir, s.snapDir} {
		if err := s.opt.FS.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// unusedName returns an unused name with a prefix, for a file that leaves the history.
func (s *Store) unusedName(prefix, path string) (string, error) {
	dir, name := filepath.Split(path)
	name = filenames.Aside(prefix, name)
	free := filepath.Join(dir, name)
	for n := 2; ; n++ {
		_, err := s.opt.FS.Stat(free)
		if errors.Is(err, fs.ErrNotExist) {
			return free, nil
		}
		if err != nil {
			return "", err
		}
		free = filepath.Join(dir, name+"."+strconv.Itoa(n))
	}
}
