package storage

import (
	"zebu/internal/dev/mutant"
	"zebu/internal/sys/vfs"
)

// withBugs returns the file system of the store. If a test has put one of the two bugs back, the
// file system skips the syncs of new files, or those of directories.
func (s *Store) withBugs(fileNotSynced, dirNotSynced mutant.Bug) vfs.FS {
	switch {
	case mutant.On(fileNotSynced):
		return unsyncedFiles{s.opt.FS}
	case mutant.On(dirNotSynced):
		return unsyncedDirs{s.opt.FS}
	}
	return s.opt.FS
}

type unsyncedDirs struct{ vfs.FS }

func (unsyncedDirs) SyncDir(string) error { return nil }

type unsyncedFiles struct{ vfs.FS }

func (u unsyncedFiles) Create(name string) (vfs.File, error) {
	f, err := u.FS.Create(name)
	return unsyncedFile{f}, err
}

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error { return nil }
