package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/vfs"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
)

// Names in version-2.
const (
	workName   = filenames.Temporary + filenames.Recovering
	keptPrefix = filenames.BeforeRecovery
)

// Names in the directory [filenames.Recovering].
const (
	reportName = "recovery.json"
	oldName    = filenames.Version
	// The new files are in newName until all old ones have been moved, and then in movingName.
	newName    = "new"
	movingName = "moving"
)

const dirMode = 0o750

func (j *job) recovering() string { return filepath.Join(j.snapDir, filenames.Recovering) }

func keptDir(dir string, r *Report) string {
	return filepath.Join(dir, keptPrefix+strconv.FormatInt(int64(r.NewZxid.Epoch()), 10))
}

// serverFiles returns the names of the server's own files in a version-2.
func serverFiles(dir string) ([]string, error) {
	names, err := vfs.OS.ReadDir(dir)
	others := []string{filenames.Lock, filenames.Recovering, workName, "lost+found"}
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.Contains(others, name) || strings.HasPrefix(name, keptPrefix)
	}), err
}

// finish does steps 3 to 5, or what is left of them.
func (j *job) finish(r *Report) error {
	if err := vfs.RemoveAll(filepath.Join(j.snapDir, workName)); err != nil {
		return err
	}
	if err := j.exchangeFiles(r); err != nil {
		return fmt.Errorf("%w. The server does not start until you run the command again", err)
	}
	if err := j.saveConfig(r); err != nil {
		return fmt.Errorf("cannot change %s: %w: %s", j.cfg.File, err, readOnlyAdvice)
	}
	if err := j.step(); err != nil {
		return err
	}
	return j.rename(j.recovering(), keptDir(j.snapDir, r))
}

func (j *job) exchangeFiles(r *Report) error {
	waiting := filepath.Join(j.recovering(), newName)
	moving := filepath.Join(j.recovering(), movingName)
	_, err := os.Stat(waiting)
	if err == nil {
		err = j.moveOldFiles(r)
		if err == nil {
			err = j.rename(waiting, moving)
		}
	} else if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		return err
	}
	err = j.moveFiles(filenames.Dir(moving), j.snapDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return vfs.RemoveAll(moving)
}

func (j *job) moveOldFiles(r *Report) error {
	targets := map[string]string{j.logDir: keptDir(j.logDir, r)}
	targets[j.snapDir] = j.recovering() // replaces the first entry if the directories are the same
	for from, parent := range targets {
		to := filepath.Join(parent, oldName)
		if err := vfs.MkdirAll(to, dirMode); err != nil {
			return err
		}
		err := errors.Join(copyOwner(from, parent), vfs.OS.SyncDir(parent), vfs.OS.SyncDir(from))
		if err != nil {
			return err
		}
		if err := j.moveFiles(from, to); err != nil {
			return err
		}
	}
	return nil
}

// moveFiles moves the server's files durably.
func (j *job) moveFiles(from, to string) error {
	names, err := serverFiles(from)
	if err != nil {
		return err
	}
	for _, name := range names {
		err := vfs.Guarded.Rename(filepath.Join(from, name), filepath.Join(to, name))
		if err != nil {
			return err
		}
		if err := j.step(); err != nil {
			return err
		}
	}
	return errors.Join(vfs.OS.SyncDir(to), vfs.OS.SyncDir(from))
}

// rename renames a directory durably.
func (j *job) rename(from, to string) error {
	if err := vfs.Guarded.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(vfs.OS.SyncDir(filepath.Dir(to)), j.step())
}

func (j *job) step() error {
	if j.afterStep == nil {
		return nil
	}
	return j.afterStep()
}

// saveConfig changes the configuration. Its files keep their owner.
func (j *job) saveConfig(r *Report) error {
	if r.AcceptedLoss {
		return nil
	}
	owned := j.cfg.File
	if j.cfg.Etcd.Member { // its file may be damaged or missing, and has a second copy
		if _, err := secondcopy.Repair(j.cfg.File); err != nil {
			return err
		}
		owned = j.snapDir
	}
	before, err := os.Stat(owned)
	if err != nil {
		return err
	}
	if err := j.cfg.SaveAlone(r.NewZxid); err != nil {
		return err
	}
	dynamic := j.cfg.File + ".dynamic." + strconv.FormatInt(int64(r.NewZxid), 16)
	written := []string{j.cfg.File, dynamic, secondcopy.Path(j.cfg.File), secondcopy.Path(dynamic)}
	for _, path := range written {
		if err := datadir.SetOwner(path, before); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// copyOwner gives everything in dir to the owner of the file like. The command often runs as root,
// and the server as another user.
func copyOwner(like, dir string) error {
	info, err := os.Stat(like)
	if err != nil {
		return err
	}
	return datadir.SetOwner(dir, info)
}

// giveLockAway gives a lock that root has created to the owner of its version-2. Otherwise the
// server could not open it. In some containers root may not do so, and a dry run must still work.
func giveLockAway(dir string) error {
	owner, err := os.Stat(dir)
	if err != nil {
		return err
	}
	err = giveAway(filepath.Join(dir, filenames.Lock), owner)
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}
