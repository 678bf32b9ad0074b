package repair

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/vfs"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
	"zebu/storage/inuse"
	"zebu/storage/voting"
)

// 'zebu rejoin' empties a member. It reads none of the old files, so their state does not matter.
//
//  1. The directory "recovering" is made, without a report. From now on no server starts, no
//     recovery continues, and the next run continues here.
//  2. The old files are moved into it. Those of dataLogDir go to such a directory there.
//  3. The member gets the record that it waits for a leader's state, and its new configuration.
//  4. The directories "recovering" get their lasting name, that of dataDir last.

// emptiedName is the directory with the old files. Later ones have a number too.
const emptiedName = keptPrefix + "rejoin"

// EmptyOptions are the arguments of [Empty].
type EmptyOptions struct {
	DryRun bool
	// WriteID says that the file myid is lost, and gets the id in the configuration.
	WriteID bool
	// Configure writes the new configuration. It is nil if the old one stays.
	Configure func() error

	afterStep func() error // for tests: called after each change of the files
}

// emptying is one call of [Empty] or [Replace].
type emptying struct {
	job
	dirs  []string // each version-2; that of dataDir is the last
	locks []io.Closer
}

// Empty moves the history of a stopped member away, and returns the directories that have it then.
// There are none if there was nothing to keep. The member does not vote until it has a leader's
// state. The caller must know that a quorum serves without this member.
func Empty(cfg *conf.Config, o EmptyOptions) (kept []string, err error) {
	e := &emptying{job: job{Options: Options{afterStep: o.afterStep}, cfg: cfg}}
	if err := e.check(); err != nil {
		return nil, err
	}
	if err := e.checkConfigFiles(); err != nil {
		return nil, err
	}
	if !o.DryRun {
		defer e.unlock()
		if err := e.lock(); err != nil {
			return nil, err
		}
	}
	if o.WriteID && !o.DryRun {
		if err := e.writeID(); err != nil {
			return nil, err
		}
	}
	used, err := e.dirsToEmpty(o.Configure != nil)
	if err != nil {
		return nil, err
	}
	name := unusedName(emptiedName, used...)
	kept = keptDirs(used, name)
	switch {
	case o.DryRun:
		return kept, nil
	case len(used) == 0:
		return nil, e.awaitHistory()
	}
	return kept, e.run(used, name, func() error {
		if err := e.awaitHistory(); err != nil {
			return err
		}
		return e.configure(o.Configure)
	})
}

// keptDirs returns the path of name in each directory, that of dataDir first.
func keptDirs(dirs []string, name string) (kept []string) {
	for _, dir := range slices.Backward(dirs) {
		kept = append(kept, filepath.Join(dir, name))
	}
	return kept
}

// IsInterrupted reports whether a command has begun to move files, and has not ended.
func IsInterrupted(cfg *conf.Config) bool {
	return isPresent(filepath.Join(datadir.VersionDir(cfg.DataDir), filenames.Recovering))
}

func isPresent(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// check finds the directories, and fails if the command must not change them.
func (e *emptying) check() error {
	cfg := e.cfg
	if _, err := os.Stat(cfg.DataDir); err != nil {
		return fmt.Errorf("%w: mount dataDir, or create it for the server's user", err)
	}
	if err := inuse.Check(cfg.DataDir, cfg.DataLogDir); err != nil {
		return err
	}
	e.snapDir = datadir.VersionDir(cfg.DataDir)
	e.dirs = []string{e.snapDir}
	logDir := datadir.VersionDir(cfg.DataLogDir)
	if cfg.DataLogDir != "" && isPresent(logDir) && !vfs.SameFile(logDir, e.snapDir) {
		e.dirs = []string{logDir, e.snapDir}
	}
	for _, dir := range e.dirs {
		if err := vfs.CheckDir(filepath.Join(dir, filenames.Recovering, oldName)); err != nil {
			return err
		}
	}
	return nil
}

func (e *emptying) checkConfigFiles() error {
	for _, path := range e.configFiles() {
		if err := vfs.CheckRead(path); err != nil {
			return err
		}
	}
	return e.checkConfigLinks()
}

// Owner describes a file that belongs to the server's user. dir is dataDir or dataLogDir.
func Owner(dir string) (fs.FileInfo, error) {
	info, err := os.Stat(datadir.VersionDir(dir))
	names, _ := vfs.OS.ReadDir(datadir.VersionDir(dir))
	// An interrupted command may have made version-2, and not given it away yet.
	if err != nil || (belongsToRoot(info) && len(names) == 0) {
		return os.Stat(dir)
	}
	return info, nil
}

// NewDirsOfRoot returns the data directories that have no data and belong to root, like the mount
// point of a new disk. [Empty] cannot learn the server's user from these.
func NewDirsOfRoot(cfg *conf.Config) (dirs []string) {
	for _, dir := range slices.Compact([]string{cfg.DataDir, cfg.DataLogDir}) {
		names, _ := vfs.OS.ReadDir(datadir.VersionDir(dir))
		if owner, err := Owner(dir); err == nil && belongsToRoot(owner) && len(names) == 0 {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// lock takes the server's locks. The caller must call unlock, also after an error.
func (e *emptying) lock() error {
	for _, dir := range e.dirs {
		lock, err := lockDir(dir)
		if err != nil {
			return err
		}
		e.locks = append(e.locks, lock)
	}
	return nil
}

func (e *emptying) unlock() {
	for _, lock := range e.locks {
		_ = lock.Close() // nothing is written to it
	}
}

// lockDir takes the server's lock of a version-2, which it creates if needed.
func lockDir(dir string) (io.Closer, error) {
	owner, err := Owner(filepath.Dir(dir))
	if err != nil {
		return nil, err
	}
	if err := makeDir(dir, owner); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, filenames.Lock)
	lock, err := vfs.Guarded.Lock(path)
	if err != nil {
		return nil, fmt.Errorf("data directory %s: %w", dir, err)
	}
	if err := datadir.SetOwner(path, owner); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// makeDir makes a directory durably. If that is empty, it gives it to the owner of another file.
func makeDir(dir string, owner fs.FileInfo) error {
	if err := vfs.MkdirAll(dir, dirMode); err != nil {
		return err
	}
	names, err := vfs.OS.ReadDir(dir)
	if err != nil || len(names) > 0 {
		return err
	}
	return errors.Join(datadir.SetOwner(dir, owner), vfs.OS.SyncDir(filepath.Dir(dir)))
}

// dirsToEmpty returns those of e.dirs that get a directory with old files.
func (e *emptying) dirsToEmpty(keepsConfig bool) (used []string, err error) {
	for _, dir := range e.dirs {
		names, err := serverFiles(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		onlyRecord := slices.Equal(names, []string{filenames.Voters})
		hasHistory := len(names) > 0 && !onlyRecord
		isResumed := isPresent(filepath.Join(dir, filenames.Recovering))
		keepsServerOff := dir == e.snapDir && (keepsConfig || len(used) > 0)
		if hasHistory || isResumed || keepsServerOff {
			used = append(used, dir)
		}
	}
	return used, nil
}

// unusedName returns name, with a number if one of the directories has it already.
func unusedName(name string, dirs ...string) string {
	free := name
	isUsed := func(dir string) bool { return isPresent(filepath.Join(dir, free)) }
	for n := 2; slices.ContainsFunc(dirs, isUsed); n++ {
		free = name + "." + strconv.Itoa(n)
	}
	return free
}

// run does steps 1 to 4. fill is step 3.
func (e *emptying) run(dirs []string, name string, fill func() error) (err error) {
	defer func() {
		if err != nil && IsInterrupted(e.cfg) {
			err = fmt.Errorf("%w. The server does not start until you run the command again", err)
		}
	}()
	if err := e.keepServerOff(); err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := e.moveAway(dir); err != nil {
			return err
		}
	}
	if err := fill(); err != nil {
		return err
	}
	for _, dir := range dirs {
		err := e.rename(filepath.Join(dir, filenames.Recovering), filepath.Join(dir, name))
		if err != nil {
			return err
		}
	}
	return nil
}

// keepServerOff does step 1.
func (e *emptying) keepServerOff() error {
	owner, err := os.Stat(e.snapDir)
	if err != nil {
		return err
	}
	if err := makeDir(e.recovering(), owner); err != nil {
		return err
	}
	if err := vfs.RemoveAll(filepath.Join(e.recovering(), reportName)); err != nil {
		return err
	}
	return errors.Join(vfs.OS.SyncDir(e.recovering()), e.step())
}

// moveAway does step 2 for a version-2. It overwrites nothing that an earlier run has moved.
func (e *emptying) moveAway(dir string) error {
	owner, err := os.Stat(dir)
	if err != nil {
		return err
	}
	to := filepath.Join(dir, filenames.Recovering, oldName)
	if err := errors.Join(makeDir(filepath.Dir(to), owner), makeDir(to, owner)); err != nil {
		return err
	}
	names, err := serverFiles(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		err := vfs.Guarded.Rename(filepath.Join(dir, name), filepath.Join(to, unusedName(name, to)))
		if err != nil {
			return err
		}
		if err := e.step(); err != nil {
			return err
		}
	}
	return errors.Join(vfs.OS.SyncDir(to), vfs.OS.SyncDir(dir))
}

// awaitHistory records that the member must not vote. The record is made in another directory,
// because a store would take the lock again.
func (e *emptying) awaitHistory() (err error) {
	work, err := e.makeWorkDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, vfs.RemoveAll(work)) }()
	opt := storage.DefaultOptions(work)
	opt.FS, opt.Log = vfs.Guarded, zap.NewNop()
	store, err := storage.Open(opt)
	if err != nil {
		return err
	}
	made, _ := store.Dirs()
	err = errors.Join(voting.Save(store, replica.VotingRecord{AwaitsHistory: true}), store.Close())
	if err != nil {
		return err
	}
	if err := copyOwner(e.snapDir, work); err != nil {
		return err
	}
	return e.moveFiles(made, e.snapDir)
}

// writeID writes myid. That may let the server start, so the record of awaitHistory comes first,
// unless there is a history.
func (e *emptying) writeID() error {
	names, err := serverFiles(e.snapDir)
	if err == nil && len(names) == 0 {
		err = e.awaitHistory()
	}
	if err != nil {
		return err
	}
	path := filepath.Join(e.cfg.DataDir, "myid")
	err = vfs.Replace(vfs.Guarded, vfs.Replacement{
		Path:  path,
		Perm:  0o644,
		Write: vfs.Content(fmt.Appendf(nil, "%d\n", e.cfg.Quorum.ServerID)),
	})
	if err != nil {
		return err
	}
	return copyOwner(e.snapDir, path)
}

// configFiles returns the files that name the members. They need not exist.
func (e *emptying) configFiles() []string {
	paths := []string{e.cfg.File, e.cfg.File + ".dynamic.next"}
	if dynamic := e.cfg.Quorum.DynamicFile; dynamic != "" {
		paths = append(paths, dynamic)
	}
	if e.cfg.Etcd.Member {
		paths = append(paths, filepath.Join(e.cfg.DataDir, "myid"),
			filepath.Join(e.cfg.DataDir, datadir.EtcdClusterFile))
	}
	return paths
}

// configure keeps copies of the configuration, and calls write, which may be nil. The new files get
// the owner that zoo.cfg had, which its copy shows after an interruption too.
func (e *emptying) configure(write func() error) error {
	for _, path := range e.configFiles() {
		if err := e.keepCopy(path); err != nil {
			return err
		}
	}
	like := filepath.Join(e.recovering(), filepath.Base(e.cfg.File))
	if e.cfg.Etcd.Member {
		like = e.snapDir
	}
	owner, err := os.Stat(like)
	if err != nil {
		return err
	}
	if write != nil {
		err = write()
	}
	if err := errors.Join(err, e.step()); err != nil {
		return err
	}
	dir, name := filepath.Split(e.cfg.File)
	written := append(e.configFiles(), e.cfg.File+".bak")
	dynamic, _ := fs.Glob(os.DirFS(filepath.Clean(dir)), name+".dynamic.*")
	for _, name := range dynamic {
		written = append(written, filepath.Join(dir, name))
	}
	for _, path := range written {
		if err := errors.Join(giveAway(path, owner), giveAway(secondcopy.Path(path), owner)); err != nil {
			return err
		}
	}
	return nil
}

// giveAway changes the owner of a file if it exists and is root's.
func giveAway(path string, owner fs.FileInfo) error {
	info, err := os.Lstat(path)
	if err == nil && info.Mode().IsRegular() && belongsToRoot(info) {
		return datadir.SetOwner(path, owner)
	}
	return nil
}

// keepCopy copies a file to "recovering" with its owner, unless it cannot be read or is there.
func (e *emptying) keepCopy(path string) error {
	kept := filepath.Join(e.recovering(), filepath.Base(path))
	text, errRead := secondcopy.ReadOptional(path)
	owner, errStat := os.Stat(path)
	if isReadable := errRead == nil && errStat == nil; !isReadable || isPresent(kept) {
		return nil
	}
	tmp := filepath.Join(e.recovering(), "tmp."+filepath.Base(path))
	err := vfs.Replace(vfs.Guarded, vfs.Replacement{
		Path:  tmp,
		Perm:  0o600, // zoo.cfg may contain passwords
		Write: vfs.Content(text),
	})
	if err != nil {
		return err
	}
	if err := datadir.SetOwner(tmp, owner); err != nil {
		return err
	}
	return e.rename(tmp, kept)
}
