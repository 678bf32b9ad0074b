package storage

import (
	"cmp"
	"fmt"
	"path/filepath"

	"go.uber.org/zap"
)

// PurgeFiles does the same as [Store.Purge]. It can be used while a server has the directories
// open. It takes no lock, because servers no longer write to old files.
func PurgeFiles(opt Options, keep int) error {
	if opt.Log == nil {
		opt.Log = zap.NewNop()
	}
	s := &Store{
		opt:     opt,
		snapDir: filepath.Join(opt.DataDir, versionDir),
		logDir:  filepath.Join(cmp.Or(opt.LogDir, opt.DataDir), versionDir),
	}
	for _, dir := range []string{s.snapDir, s.logDir} {
		if _, err := opt.FS.Stat(dir); err != nil {
			return fmt.Errorf("purge: %w", err)
		}
	}
	if err := s.checkComplete(); err != nil {
		return fmt.Errorf("purge: %w", err)
	}
	return s.Purge(keep, Period{})
}
