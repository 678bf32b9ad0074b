package datadir

import (
	"errors"
	"os"
	"path/filepath"

	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
)

// Initialize removes a server's data, and creates the directories of a new one. It writes no myid
// if id is empty. The umask decides about the permissions, as for ZooKeeper's script.
func Initialize(dataDir, logDir, id string) error {
	if dataDir == "" || logDir == "" {
		return errors.New("a directory name is empty")
	}
	myid, marker := filepath.Join(dataDir, "myid"), filepath.Join(dataDir, filenames.Initialize)
	for _, dir := range []string{dataDir, logDir} {
		if err := vfs.CheckDir(dir); err != nil {
			return err
		}
	}
	for _, dir := range []string{dataDir, logDir} {
		err := errors.Join(vfs.RemoveAll(filepath.Join(dir, "myid")), vfs.RemoveAll(VersionDir(dir)))
		if err != nil {
			return err
		}
		if err := vfs.MkdirAll(VersionDir(dir), 0o777); err != nil {
			return err
		}
	}
	if id != "" {
		if err := vfs.WriteFile(myid, []byte(id+"\n"), 0o666); err != nil {
			return err
		}
	}
	if err := vfs.Guarded.Remove(marker); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return vfs.WriteFile(marker, nil, 0o666)
}
