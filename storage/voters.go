package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
)

// votersName is a file in DataDir with one line. ZooKeeper ignores it.
const votersName = filenames.Voters

// Voters returns the text of [Store.SetVoters], or "" if there is none or it is unreadable.
func (s *Store) Voters() (string, error) {
	text, err := s.read(filepath.Join(s.snapDir, votersName))
	if errors.Is(err, fs.ErrNotExist) || vfs.IsUnreadable(err) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read %s: %w", votersName, err)
	}
	return strings.TrimSpace(string(text)), nil
}

// SetVoters stores a line that says which servers have written the history. If it returns nil, the
// file is durable.
func (s *Store) SetVoters(line string) error {
	err := vfs.ReplaceFile(s.opt.FS, filepath.Join(s.snapDir, votersName), []byte(line+"\n"))
	if err != nil {
		return fmt.Errorf("write %s: %w", votersName, err)
	}
	return nil
}
