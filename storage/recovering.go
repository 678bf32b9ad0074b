package storage

import (
	"errors"
	"fmt"
	"path/filepath"
)

// Names in the directories of a store.
const (
	// RecoveringName is a directory that exists while zebu recover replaces the other files.
	RecoveringName = "recovering"
	// LockName is the file that an open store has locked.
	LockName = lockName
)

// ErrRecovering reports that the files are a mixture of those before and after a recovery.
var ErrRecovering = errors.New("a recovery was interrupted: run 'zebu recover' again")

func (s *Store) checkNotRecovering() error {
	dir := filepath.Join(s.snapDir, RecoveringName)
	if _, err := s.opt.FS.Stat(dir); err == nil && !s.opt.Recovering {
		return fmt.Errorf("%s: %w", dir, ErrRecovering)
	}
	return nil
}
