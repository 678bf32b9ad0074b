package badgerfiles

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"zebu/internal/sys/vfs"
)

// These patterns match the names of tables, of the logs of memtables, and of value logs.
const (
	tableFiles    = "*.sst"
	logFiles      = "*.mem"
	valueLogFiles = "*.vlog"
)

// discardFile has statistics about the value logs.
const discardFile = "DISCARD"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func manifestPath(dir string) string { return filepath.Join(dir, badger.ManifestFilename) }

// TablePath returns the path of a table.
func TablePath(dir string, id uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%06d.sst", id))
}

// LogPath returns the path of the log of a memtable.
func LogPath(dir string, id int) string { return filepath.Join(dir, fmt.Sprintf("%05d.mem", id)) }

// LogID is the inverse of [LogPath].
func LogID(path string) (id int, err error) {
	_, err = fmt.Sscanf(filepath.Base(path), "%d", &id)
	return id, err
}

// Logs returns the paths of the logs of memtables, the oldest first.
func Logs(dir string) ([]string, error) { return List(dir, logFiles) }

// SyncLogs makes all writes of an open database durable. Badger's own Sync omits memtables that
// wait to be written as tables.
func SyncLogs(dir string) error { return syncFiles(dir, logFiles, valueLogFiles) }

// RemoveRecords removes all files with records from a closed directory.
func RemoveRecords(dir string) error {
	return removeFiles(dir,
		tableFiles, logFiles, valueLogFiles, badger.ManifestFilename, discardFile)
}

// RemoveCopies removes the incomplete copies that an interrupted [Dir.Repair] has left.
func RemoveCopies(dir string) error { return removeFiles(dir, "*"+copySuffix) }

// List returns the files whose names match the patterns, in the order of their numbers.
func List(dir string, patterns ...string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var all []string
	for _, entry := range entries {
		if slices.ContainsFunc(patterns, func(pattern string) bool {
			matched, _ := filepath.Match(pattern, entry.Name()) // the patterns are constants
			return matched
		}) {
			all = append(all, filepath.Join(dir, entry.Name()))
		}
	}
	slices.SortFunc(all, func(a, b string) int {
		return cmp.Or(len(a)-len(b), strings.Compare(a, b))
	})
	return all, nil
}

// removeFiles removes files, and waits until that is on disk.
func removeFiles(dir string, patterns ...string) error {
	paths, err := List(dir, patterns...)
	if err != nil {
		return err
	}
	for _, path := range paths {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return vfs.OS.SyncDir(dir)
}

// syncFiles syncs the directory and the files that match the patterns. Badger has mapped these
// files into memory. If a file disappears meanwhile, Badger has written and synced a table with its
// contents.
func syncFiles(dir string, patterns ...string) error {
	for _, pattern := range patterns {
		paths, err := List(dir, pattern)
		if err != nil {
			return err
		}
		for _, path := range paths {
			f, err := vfs.OS.OpenWrite(path) // Windows syncs no file that is open only for reading
			if errors.Is(err, os.ErrNotExist) {
				continue
			}
			if err != nil {
				return err
			}
			if err := errors.Join(f.Sync(), f.Close()); err != nil {
				return err
			}
		}
	}
	return vfs.OS.SyncDir(dir)
}

// copySuffix is the end of a copy's name until the copy is complete.
const copySuffix = ".copy"

// rewrite replaces a file by a copy of its first size bytes.
//
// It would not be enough to sync the file itself. If an earlier sync has failed, perhaps in another
// process, Linux keeps the pages in its cache but does not write them again. They can be read, and
// the next sync succeeds, but they are lost when the machine loses power. A copy has new pages.
func rewrite(path string, size int64) error {
	return vfs.Replace(vfs.OS, vfs.Replacement{
		Path: path,
		Temp: path + copySuffix,
		Write: func(to vfs.File) error {
			from, err := os.Open(path)
			if err != nil {
				return err
			}
			defer from.Close() // before the rename, because Windows replaces no open file
			_, err = io.CopyN(to, from, size)
			return err
		},
	})
}
