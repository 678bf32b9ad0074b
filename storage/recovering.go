package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"zebu/storage/filenames"
)

// ErrRecovering reports that the files are a mixture of those before and after a recovery.
var ErrRecovering = errors.New("a recovery was interrupted: run that command again, which was " +
	"'zebu recover', 'zebu rejoin' or 'zebu restore --replace'")

func (s *Store) checkNotRecovering() error {
	dir := filepath.Join(s.snapDir, filenames.Recovering)
	_, err := s.opt.FS.Stat(dir)
	if s.opt.Recovering || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("%s: %w", dir, ErrRecovering)
}
