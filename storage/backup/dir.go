package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"zebu/internal/sys/vfs"
)

const (
	lockName = "backup.lock"
	// tmpPrefix begins the name of a backup that is being written or removed.
	tmpPrefix = "tmp.backup-"
)

// backupName matches the name of a backup: its number and the time of its snapshot.
var backupName = regexp.MustCompile(`^\d{6,}-\d{8}T\d{6}Z$`)

// Name returns the name of the backup's directory.
func (m *Manifest) Name() string {
	return fmt.Sprintf("%06d-%s", m.Number, m.First.Time.UTC().Format("20060102T150405Z"))
}

// Dir is a directory with the backups of one ensemble.
type Dir struct {
	Path       string
	Backups    []*Backup // the oldest first
	Incomplete []string  // paths of backups that were interrupted or are being written

	unverified bool // for the manifest of the next backup
}

// Open reads the manifests in a directory, which must have a backup. path can also be one backup.
func Open(path string) (*Dir, error) {
	if _, err := os.Stat(filepath.Join(path, manifestName)); err == nil {
		b, err := readManifest(path)
		if err != nil {
			return nil, err
		}
		return &Dir{Path: path, Backups: []*Backup{b}}, nil
	}
	d, err := readDir(path)
	switch {
	case err != nil:
		return nil, err
	case len(d.Backups) > 0:
		return d, nil
	case len(d.Incomplete) > 0:
		return nil, fmt.Errorf("%s: the only backup was interrupted, or is still being written",
			path)
	}
	return nil, fmt.Errorf("%s contains no backup", path)
}

func readDir(path string) (*Dir, error) {
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	d, other := &Dir{Path: path}, ""
	for _, e := range entries {
		switch name := e.Name(); {
		case backupName.MatchString(name):
			b, err := readManifest(filepath.Join(path, name))
			if isGone(filepath.Join(path, name)) {
				continue
			}
			if errors.Is(err, ErrCorrupt) {
				err = fmt.Errorf("%w; move %s away to use the other backups", err, name)
			}
			if err != nil {
				return nil, err
			}
			d.Backups = append(d.Backups, b)
		case strings.HasPrefix(name, tmpPrefix):
			d.Incomplete = append(d.Incomplete, filepath.Join(path, name))
		case name != lockName && name != "lost+found" && name[0] != '.':
			other = name
		}
	}
	if len(d.Backups) == 0 && other != "" {
		return nil, fmt.Errorf("%s is not a directory of zebu backup: it contains %q", path, other)
	}
	slices.SortStableFunc(d.Backups, func(a, b *Backup) int {
		return cmp.Compare(a.Number, b.Number)
	})
	for _, b := range d.Backups {
		if first := d.Backups[0]; b.Series != first.Series {
			return nil, fmt.Errorf("%s and %s were written to different directories, and may "+
				"belong to different ensembles: move one of them away", first.Path, b.Path)
		}
	}
	return d, nil
}

// isGone reports whether a job has removed a backup since its directory was listed.
func isGone(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, os.ErrNotExist)
}

// lockDir creates a directory for backups if necessary, and locks it.
func lockDir(path string) (io.Closer, error) {
	if err := vfs.MkdirAllDurably(vfs.Guarded, path, dirMode); err != nil {
		return nil, err
	}
	name := filepath.Join(path, lockName)
	if _, err := os.Stat(name); err != nil {
		if _, err := readDir(path); err != nil { // leave no file in a wrong directory
			return nil, err
		}
		if err := createEmptyFile(name); err != nil {
			return nil, err
		}
	}
	lock, err := vfs.Guarded.Lock(name)
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("%w to %s", ErrLocked, path)
	}
	return lock, err
}

// newest returns the backup with the newest snapshot, or nil if there is none.
func (d *Dir) newest() *Backup {
	if len(d.Backups) == 0 {
		return nil
	}
	return d.Backups[len(d.Backups)-1]
}

// removeOld removes all but the newest keep backups. If keep is 0, it keeps all.
func (d *Dir) removeOld(keep int) error {
	for ; keep > 0 && len(d.Backups) > keep; d.Backups = d.Backups[1:] {
		b := d.Backups[0]
		tmp := filepath.Join(d.Path, tmpPrefix+b.Name())
		if err := vfs.Guarded.Rename(b.Path, tmp); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := vfs.OS.SyncDir(d.Path); err != nil {
			return err
		}
		if err := vfs.RemoveAll(tmp); err != nil {
			return err
		}
	}
	return nil
}
