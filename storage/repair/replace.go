package repair

import (
	"errors"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
)

// restoredName is the directory with the files that a restore has replaced.
const restoredName = keptPrefix + "restore"

// ReplaceOptions are the arguments of [Replace].
type ReplaceOptions struct {
	DryRun bool
	// Write makes the new version-2 in an empty directory. A dry run does not call it.
	Write func(dir string) error

	afterStep func() error // for tests: called after each change of the files
}

// Replace gives a stopped server another history, and returns the directories that have the old
// one then. It writes the new files first, so a failure of that changes nothing. Then it takes the
// steps of [Empty], and moves the new files into place as step 3.
func Replace(cfg *conf.Config, o ReplaceOptions) (kept []string, err error) {
	e := &emptying{job: job{Options: Options{afterStep: o.afterStep}, cfg: cfg}}
	if err := e.check(); err != nil {
		return nil, err
	}
	if !o.DryRun {
		defer e.unlock()
		if err := e.lock(); err != nil {
			return nil, err
		}
	}
	used, err := e.dirsToEmpty(true)
	if err != nil {
		return nil, err
	}
	name := unusedName(restoredName, used...)
	if o.DryRun {
		return keptDirs(used, name), nil
	}
	work, err := e.makeWorkDir()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, vfs.RemoveAll(work)) }()
	if err := o.Write(work); err != nil {
		return nil, err
	}
	if err := copyOwner(e.snapDir, work); err != nil {
		return nil, err
	}
	moveIn := func() error { return e.moveFiles(filenames.Dir(work), e.snapDir) }
	return keptDirs(used, name), e.run(used, name, moveIn)
}
