package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
)

// replaceMarkerPrefix is the prefix of a file in DataDir that BeginReplace writes. The rest of its
// name is the zxid of the snapshot that replaces the history. The file contains the names of the
// old snapshots and logs, one per line.
const replaceMarkerPrefix = filenames.Replacing

// BeginReplace records that a snapshot at z is about to replace the history. The caller then writes
// the snapshot and calls [Store.EndReplace].
//
// If EndReplace is interrupted or never called, the next [Store.Restore] completes it, provided
// that the snapshot exists. Otherwise the transactions after z would seem to continue the old logs,
// although the old logs may lack transactions before z. If z is followed by a new epoch, the zxids
// do not show that gap.
//
// Only the files that exist now are recorded. If ZooKeeper uses the directory before the next
// Restore, the files that it writes are kept.
//
// The files of an incomplete history are renamed at once, because the snapshot may have the name of
// one of them.
//
// Only the goroutine that appends to the log may call BeginReplace.
func (s *Store) BeginReplace(z proto.Zxid) error {
	s.generation.Add(1)
	var incomplete *IncompleteError
	err := s.checkComplete()
	if errors.As(err, &incomplete) {
		err = s.renameCorrupt(prefixFor(incomplete.Reason))
	}
	if err == nil {
		err = s.log.mark.Lower(z)
	}
	if err != nil {
		return fmt.Errorf("replace the history: %w", err)
	}
	paths, err := s.filesExcept(filepath.Join(s.snapDir, snapshotName(z, s.opt.Compression)))
	if err != nil {
		return fmt.Errorf("replace the history: %w", err)
	}
	var names strings.Builder
	for _, f := range paths {
		names.WriteString(filepath.Base(f) + "\n")
	}
	suffix := strings.TrimPrefix(snapshotName(z, CompressNone), snapshotPrefix)
	marker := replaceMarkerPrefix + suffix
	if err := s.replaceFile(filepath.Join(s.snapDir, marker), []byte(names.String())); err != nil {
		return fmt.Errorf("replace the history: %w", err)
	}
	return nil
}

// filesExcept returns the paths of all logs and snapshots except keep. The logs come first: a crash
// while the files are being renamed must not leave old snapshots that lead into logs with a gap.
func (s *Store) filesExcept(keep string) (paths []string, err error) {
	logs, err := list(s.opt.FS, s.logDir, logPrefix)
	if err != nil {
		return nil, err
	}
	snaps, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
	if err != nil {
		return nil, err
	}
	for _, f := range append(logs, snaps...) {
		if f.path != keep {
			paths = append(paths, f.path)
		}
	}
	return paths, nil
}

// finishReplace completes replacements that a crash has interrupted.
func (s *Store) finishReplace() error {
	markers, err := list(s.opt.FS, s.snapDir, replaceMarkerPrefix)
	if err != nil {
		return err
	}
	for _, marker := range markers {
		snap, ok, invalid, err := s.newestValid(marker.zxid)
		if err != nil {
			return err
		}
		for _, bad := range invalid {
			// After an error of the file system, the snapshot may be valid at the next start.
			if bad.zxid == marker.zxid && errors.As(bad.err, new(*fs.PathError)) {
				return bad.err
			}
		}
		if !ok || snap.zxid != marker.zxid {
			continue
		}
		names, err := s.read(marker.path)
		if err != nil {
			return err
		}
		paths, err := s.filesExcept(snap.path)
		if err != nil {
			return err
		}
		old := strings.Split(string(names), "\n")
		paths = slices.DeleteFunc(paths, func(path string) bool {
			return !slices.Contains(old, filepath.Base(path))
		})
		// The process that wrote the snapshot may not have synced its name.
		if err := s.syncDir(s.snapDir); err != nil {
			return err
		}
		if err := s.renameReplaced(paths); err != nil {
			return err
		}
	}
	return s.removeMarkers(markers)
}

func (s *Store) read(path string) ([]byte, error) { return contentsOf(s.opt.FS, path) }

func contentsOf(fsys vfs.FS, path string) ([]byte, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(f)
	return b, errors.Join(err, f.Close())
}

// removeMarkers removes the files that BeginReplace has written. That must be done before the log
// continues.
func (s *Store) removeMarkers(markers []dataFile) error {
	for _, marker := range markers {
		if err := s.opt.FS.Remove(marker.path); err != nil {
			return err
		}
	}
	if len(markers) == 0 {
		return nil
	}
	return s.syncDir(s.snapDir)
}

// EndReplace removes all logs and snapshots from the history, except the snapshot at z. That
// snapshot has replaced the state to which the old files lead, so a restart must not combine them.
//
// The files are renamed to "replaced.*". A later purge removes them. The log continues after z in
// a new file.
//
// Like Restore, EndReplace may be called only by the goroutine that appends to the log. The
// snapshot at z must be durable.
func (s *Store) EndReplace(z proto.Zxid) error {
	if err := s.replaceBy(z); err != nil {
		return fmt.Errorf("rename the old history: %w", err)
	}
	return nil
}

func (s *Store) replaceBy(z proto.Zxid) error {
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	if err := s.log.reset(z); err != nil {
		return err
	}
	paths, err := s.filesExcept(filepath.Join(s.snapDir, snapshotName(z, s.opt.Compression)))
	if err != nil {
		return err
	}
	if err := s.renameReplaced(paths); err != nil {
		return err
	}
	markers, err := list(s.opt.FS, s.snapDir, replaceMarkerPrefix)
	if err != nil {
		return err
	}
	if err := s.removeMarkers(markers); err != nil {
		return err
	}
	if err := s.log.mark.Set(z, false); err != nil || !s.diverged {
		return err
	}
	s.diverged = false
	return s.markComplete()
}

// renameReplaced renames files so that they are no longer part of the history.
func (s *Store) renameReplaced(paths []string) error {
	for _, path := range paths {
		dir, name := filepath.Split(path)
		kept := filepath.Join(dir, filenames.Aside(filenames.Replaced, name))
		if err := s.opt.FS.Rename(path, kept); err != nil {
			return err
		}
		s.opt.Log.Info("renamed a file of the replaced history", zap.String("file", path))
	}
	for _, dir := range []string{s.logDir, s.snapDir} {
		if err := s.syncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// replacedFiles returns the paths of the files that snapshots and truncations have left.
func (s *Store) replacedFiles() (paths []string, err error) {
	for _, dir := range slices.Compact([]string{s.logDir, s.snapDir}) {
		names, err := s.opt.FS.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if strings.HasPrefix(name, filenames.Replaced) {
				paths = append(paths, filepath.Join(dir, name))
			}
		}
	}
	return paths, nil
}
