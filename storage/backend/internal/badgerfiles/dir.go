package badgerfiles

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// Synced says which writes of a directory are known to be on disk.
type Synced struct {
	Known   bool   // if it is false, the first write may have any version
	Base    uint64 // the version before the first write
	Version uint64 // the version of the last write
}

// Dir is what [Inspect] has found in a closed directory.
//
// Each write of Badger has a version, one greater than that of the write before. Badger syncs a
// table before it uses it, and turns memtables into tables in their order. So the tables have the
// first writes, up to their highest version. The memtables' logs have the writes after that, and
// any part of these logs may be missing on disk.
type Dir struct {
	path        string
	fresh       bool // there is nothing in it
	interrupted bool // see ReadManifest
	tables      TableSet
	logs        logScanner
}

// Inspect reads and verifies a closed directory, and changes nothing. The error wraps
// mvcc.ErrDamaged if something is missing that was synced.
func Inspect(dir string, synced Synced) (*Dir, error) {
	tables, interrupted, err := ReadManifest(dir)
	fresh := errors.Is(err, os.ErrNotExist)
	if err != nil && !fresh {
		return nil, err
	}
	if fresh {
		left, err := List(dir, tableFiles, logFiles)
		if err != nil {
			return nil, err
		}
		if len(left) > 0 || synced.Version > 0 {
			return nil, fmt.Errorf("%w: the file %s is missing", mvcc.ErrDamaged,
				badger.ManifestFilename)
		}
	}
	version, err := checkTables(dir, tables)
	if err != nil {
		return nil, err
	}
	logs := logScanner{last: max(version, synced.Base), known: synced.Known || version > 0}
	if err := logs.all(dir); err != nil {
		return nil, err
	}
	if logs.last < synced.Version {
		return nil, fmt.Errorf("%w: the last write is %d, but write %d was synced", mvcc.ErrDamaged,
			logs.last, synced.Version)
	}
	return &Dir{path: dir, fresh: fresh, interrupted: interrupted, tables: tables, logs: logs}, nil
}

// Remains returns the intact tables of a directory that [Inspect] refuses, and the writes that
// follow them in its logs. It ignores MANIFEST. So records may be missing, and deleted ones may
// be back: the caller needs its own proof that they are a state. Only [Dir.Entries] may be called.
func Remains(dir string) (*Dir, error) {
	paths, err := List(dir, tableFiles)
	if err != nil {
		return nil, err
	}
	d := &Dir{path: dir, tables: TableSet{}}
	for _, path := range paths {
		var id uint64
		if _, err := fmt.Sscanf(filepath.Base(path), "%d", &id); err != nil {
			continue
		}
		version, err := checkTables(dir, TableSet{id: nil})
		if errors.Is(err, mvcc.ErrDamaged) || vfs.IsUnreadable(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		d.tables[id] = nil
		d.logs.last, d.logs.known = max(d.logs.last, version), true
	}
	if err := d.logs.all(dir); err != nil && !vfs.IsUnreadable(err) {
		return nil, err
	}
	return d, nil
}

// Repair changes the files so that Badger finds all writes up to some point without a gap. It can
// be interrupted at any point, and repeated after another [Inspect].
func (d *Dir) Repair(log *zap.Logger) error {
	if err := d.logs.repair(log); err != nil {
		return err
	}
	// zebu uses neither encryption keys nor value logs, but Badger fails if their files are damaged.
	// It makes new ones.
	err := removeFiles(d.path, badger.KeyRegistryFileName, valueLogFiles, discardFile)
	if err != nil {
		return err
	}
	if d.interrupted {
		log.Info("etcd storage: deleting an incomplete manifest update",
			zap.String("dir", d.path))
	}
	if !d.fresh {
		if err := writeManifest(d.path, d.tables); err != nil {
			return err
		}
	}
	// Without this, a removed log could come back. Its writes would be mistaken for the new writes
	// with the same versions.
	return vfs.OS.SyncDir(d.path)
}
