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
)

// If a member of an ensemble finds damage in its logs or snapshots, it cannot know what it has
// lost. Apart from a failed leader, it may be the only server that had acknowledged a certain
// write. Therefore it must not vote with the rest of its history, and it records that on disk
// first:
//
//  1. [Store.SetIncomplete] writes the file "incomplete". From then on [Store.Restore] refuses the
//     history, even if it is readable.
//  2. The damaged files keep their names until a leader has sent a snapshot. Then
//     [Store.BeginReplace] renames them to "damaged.*".
//  3. [Store.SetCurrentEpoch] removes the file "incomplete". The server calls it when the leader's
//     history is durable.
//
// The file historyEnd stays until step 2. An operator may restore files and remove "incomplete"
// instead, and the next Restore must then notice if some are still missing.

// incompleteName is the file in DataDir that marks the history as incomplete. Its first line
// contains the reason.
const incompleteName = "incomplete"

// corruptPrefix is added to the names of the logs and snapshots of an incomplete history.
// [Store.Purge] removes them once it keeps only later snapshots.
const corruptPrefix = "damaged."

// DivergedPrefix takes the place of corruptPrefix after [Store.SetDiverged]. These files may have
// acknowledged writes that no other server has, so no purge removes them.
const DivergedPrefix = "diverged."

const divergedReason = "it differed from that of other members, and was being replaced"

// SetDiverged makes the next replacement keep the files of a history that differs from that of
// other members. Until [Store.EndReplace], the history is marked as with [Store.SetIncomplete].
// Only the goroutine that appends to the log may call SetDiverged.
func (s *Store) SetDiverged() error {
	if s.checkComplete() != nil {
		return nil // the earlier marker file must stay until the member enters an epoch
	}
	s.diverged = true
	return s.SetIncomplete(divergedReason)
}

// prefixFor returns the prefix for the files of a history that is incomplete for a reason.
func prefixFor(reason string) string {
	if reason == divergedReason {
		return DivergedPrefix
	}
	return corruptPrefix
}

// IncompleteError reports that the history is marked as incomplete. See [Store.SetIncomplete].
type IncompleteError struct {
	File   string // the file "incomplete"
	Reason string // what was damaged
}

// Error returns the reason and the file.
func (e *IncompleteError) Error() string {
	return fmt.Sprintf("the history is incomplete: %s (remove %s only after you have restored "+
		"undamaged copies of all logs and snapshots)",
		e.Reason, e.File)
}

// historyError reports that the history needs an invalid snapshot, or lacks transactions.
type historyError struct {
	problem string
	cause   error  // why the snapshot is not valid, or nil
	hint    string // advice for a standalone server
}

func (e *historyError) Error() string { return e.problem + ": " + e.hint }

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

// SetIncomplete marks the history as incomplete. If it returns nil, the marker file is durable. The
// file acceptedEpoch then exists and is not less than any epoch that this server has accepted.
// SetIncomplete fails if that file cannot be read.
func (s *Store) SetIncomplete(reason string) error {
	if err := s.ensureAcceptedEpoch(); err != nil {
		return fmt.Errorf("mark the history as incomplete: %w", err)
	}
	reason, _, _ = strings.Cut(strings.TrimSpace(reason), "\n")
	text := reason + "\n\n" +
		"This server does not vote until it has received the leader's state.\n" +
		"Then it removes this file and renames its old logs and snapshots to " +
		prefixFor(reason) + "*.\n"
	if err := s.replaceFile(s.incompleteFile(), []byte(text)); err != nil {
		return fmt.Errorf("mark the history as incomplete: %w", err)
	}
	return nil
}

// ensureAcceptedEpoch ensures that the file acceptedEpoch exists and is not less than any epoch in
// which the server has been. Without the file, a server would use the epoch of its last
// transaction, which is no longer known.
func (s *Store) ensureAcceptedEpoch() error {
	accepted, err := s.AcceptedEpoch()
	missing := errors.Is(err, fs.ErrNotExist)
	if err != nil && !missing {
		return err
	}
	least, err := s.CurrentEpoch()
	if err != nil {
		least = 0 // the file is missing or also damaged
	}
	files, err := s.filesExcept("")
	if err != nil {
		return err
	}
	for _, path := range files {
		for _, prefix := range []string{logPrefix, snapshotPrefix} {
			if f, ok := parseName(path, prefix); ok {
				least = max(least, f.zxid.Epoch())
			}
		}
	}
	if !missing && accepted >= least {
		return nil
	}
	return s.SetAcceptedEpoch(max(accepted, least))
}

func (s *Store) incompleteFile() string { return filepath.Join(s.snapDir, incompleteName) }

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
	files, err := s.filesExcept("")
	if err != nil {
		return err
	}
	if prefix == DivergedPrefix { // a truncation may have come before the comparison
		replaced, err := s.replacedFiles()
		if err != nil {
			return err
		}
		files = append(files, replaced...)
	}
	for _, path := range files {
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
	free := filepath.Join(dir, prefix+name)
	for n := 2; ; n++ {
		_, err := s.opt.FS.Stat(free)
		if errors.Is(err, fs.ErrNotExist) {
			return free, nil
		}
		if err != nil {
			return "", err
		}
		free = filepath.Join(dir, prefix+name+"."+strconv.Itoa(n))
	}
}
