package storage

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
)

// A member's lineage is a line and its checksum, in the file ensemble.EPOCH. The file is renamed
// with each accepted epoch, which costs an election no further fsync. ZooKeeper and older releases
// do not rename it, so its name shows whether another program has continued the history.

// Lineage returns the text of [Store.SetLineage], or "" if there is none, or if another program has
// entered the epoch current since. The error for a corrupt file is a [CorruptError].
func (s *Store) Lineage(current proto.Epoch) (string, error) {
	paths, epoch, err := s.lineageFiles()
	if err != nil || len(paths) == 0 || epoch < current {
		return "", err
	}
	content, err := s.read(paths[0])
	if err != nil && !vfs.IsUnreadable(err) {
		return "", err
	}
	if text, _, _ := strings.Cut(string(content), "\n"); string(content) == withChecksum(text) {
		return text, nil
	}
	return "", &CorruptError{paths[0], 0, "it is unreadable, or its checksum is wrong"}
}

func withChecksum(text string) string {
	return fmt.Sprintf("%s\n%08x\n", text, crc32.ChecksumIEEE([]byte(text)))
}

// SetLineage stores a line that says who may continue the history, or removes it if text is "". If
// it returns nil, that is durable.
func (s *Store) SetLineage(text string) error {
	old, epoch, err := s.lineageFiles()
	if err != nil || (text == "" && len(old) == 0) {
		return err
	}
	if text != "" {
		accepted, err := s.AcceptedEpoch()
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		path := s.lineagePath(max(epoch, accepted))
		if len(old) > 0 && old[0] == path {
			old = old[1:]
		}
		if content, _ := s.read(path); string(content) != withChecksum(text) {
			if err := vfs.ReplaceFile(s.opt.FS, path, []byte(withChecksum(text))); err != nil {
				return err
			}
		}
	}
	if len(old) == 0 {
		return nil
	}
	return errors.Join(s.removeAll(old), s.opt.FS.SyncDir(s.snapDir))
}

// renewLineage keeps the lineage valid in the epoch e. The caller must sync the directory.
func (s *Store) renewLineage(e proto.Epoch) error {
	paths, epoch, err := s.lineageFiles()
	if err != nil || len(paths) == 0 || epoch >= e {
		return err
	}
	return s.opt.FS.Rename(paths[0], s.lineagePath(e))
}

func (s *Store) lineagePath(e proto.Epoch) string {
	return filepath.Join(s.snapDir, fmt.Sprint(filenames.Ensemble, int64(e)))
}

// lineageFiles returns the paths of the files, and the epoch of the first, which is the newest.
// There are several only after a crash.
func (s *Store) lineageFiles() (paths []string, newest proto.Epoch, err error) {
	names, err := s.opt.FS.ReadDir(s.snapDir)
	for _, name := range names {
		digits, isLineage := strings.CutPrefix(name, filenames.Ensemble)
		n, err := strconv.ParseUint(digits, 10, 63)
		if !isLineage || err != nil {
			continue
		}
		paths = append(paths, filepath.Join(s.snapDir, name))
		if last := len(paths) - 1; proto.Epoch(n) >= newest {
			paths[0], paths[last], newest = paths[last], paths[0], proto.Epoch(n)
		}
	}
	return paths, newest, err
}
