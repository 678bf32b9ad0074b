package vfs

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// ErrCrashed is returned by all functions of a [Crashing] file system between a crash and the
// restart.
var ErrCrashed = errors.New("the machine has crashed")

// Crashing is a file system in memory that loses unsynced changes in a simulated crash. The choice
// function decides which ones.
//
// In a directory, a crash can undo the last changes since SyncDir, as many as the choice function
// says. In a file, it can undo all changes since the last Sync, the last ones, or any sectors. If
// it undoes the last ones, the oldest of them may remain up to a sector boundary. Directories
// themselves are never lost.
//
// Only one goroutine may use it.
type Crashing struct {
	choice func(n int) int // returns a number in [0, n)
	dirs   map[string]*crashDir
	locks  map[string]bool
	// generation counts the calls of Crash and Kill. Files that were opened before the last one
	// cannot be used any more.
	generation int
	untilCrash int // number of changes until the next crash; -1 if there will be none
	failSyncs  bool
}

type crashDir struct {
	files   map[string]*crashInode
	changes []dirChange // since the last SyncDir
}

// dirChange records which file a name referred to before a change. A rename consists of two
// changes.
type dirChange struct {
	name   string
	before *crashInode // nil if the file did not exist
	joined bool        // can only be undone together with the previous change
}

// crashInode contains the contents of a file.
type crashInode struct {
	data    []byte
	changes []fileChange // since the last Sync
	kept    []byte       // memory for the old and new data in changes
	// disk is the content of the disk after a sync has failed. Otherwise it is nil.
	disk       []byte
	unreadable bool
}

// fileChange records the old bytes (before) and the new bytes (after) at an offset. before is
// shorter than after if the change extended the file. size is the length of the file before the
// change, and resize the length after it.
type fileChange struct {
	off           int64
	before, after []byte
	size, resize  int64
}

// sector is the smallest unit that a disk writes atomically.
const sector = 512

// page is the unit in which an operating system caches and writes files.
const page = 4096

// NewCrashing returns an empty file system. choice decides which changes are lost in a crash.
func NewCrashing(choice func(n int) int) *Crashing {
	return &Crashing{
		choice:     choice,
		dirs:       map[string]*crashDir{filepath.Clean("/"): {files: map[string]*crashInode{}}},
		locks:      map[string]bool{},
		untilCrash: -1,
	}
}

// CrashAfter simulates a crash after n more changes. After that, all functions fail until Crash or
// Kill.
func (c *Crashing) CrashAfter(n int) { c.untilCrash = n }

// FailSyncs makes every Sync of a file fail, or succeed again. As on Linux, the data of a failed
// sync is then treated as synced: it can be read, a later Sync does not write it, and a crash loses
// it.
func (c *Crashing) FailSyncs(fail bool) { c.failSyncs = fail }

// Crash simulates a power failure and a restart. Unsynced changes can be lost.
func (c *Crashing) Crash() {
	c.Kill()
	var inodes []*crashInode
	for _, name := range slices.Sorted(maps.Keys(c.dirs)) {
		d := c.dirs[name]
		d.crash(c.choice)
		for _, f := range slices.Sorted(maps.Keys(d.files)) {
			inodes = append(inodes, d.files[f])
		}
	}
	for _, i := range inodes {
		i.crash(c.choice)
	}
}

// Kill simulates the end of all processes and a restart. Nothing is lost.
func (c *Crashing) Kill() {
	c.generation++
	c.untilCrash = -1
	clear(c.locks)
}

// Corrupt inverts a bit of a file. It returns false if there is no such file or offset.
func (c *Crashing) Corrupt(name string, off int64) bool {
	i := c.lookup(name)
	if i == nil || off >= int64(len(i.data)) {
		return false
	}
	i.data[off] ^= 1 << c.choice(8)
	return true
}

// Files returns the sorted names of the files in a directory. It also works between a crash and the
// restart.
func (c *Crashing) Files(dir string) []string {
	if d := c.dir(dir); d != nil {
		return slices.Sorted(maps.Keys(d.files))
	}
	return nil
}

// Length returns the length of a file in bytes. It returns 0 if the file does not exist.
func (c *Crashing) Length(name string) int {
	if i := c.lookup(name); i != nil {
		return len(i.data)
	}
	return 0
}

func (d *crashDir) crash(choice func(int) int) {
	keep := len(d.changes)
	if keep > 0 && choice(2) == 0 {
		keep = choice(keep + 1)
	}
	for keep < len(d.changes) && d.changes[keep].joined {
		keep++
	}
	for k := len(d.changes) - 1; k >= keep; k-- {
		if ch := d.changes[k]; ch.before == nil {
			delete(d.files, ch.name)
		} else {
			d.files[ch.name] = ch.before
		}
	}
	d.changes = nil
}

func (d *crashDir) set(name string, i *crashInode, joined bool) {
	d.changes = append(d.changes, dirChange{name, d.files[name], joined})
	if i == nil {
		delete(d.files, name)
	} else {
		d.files[name] = i
	}
}

// keep copies b to memory that remains valid until dropChanges.
func (i *crashInode) keep(b []byte) []byte {
	n := len(i.kept)
	i.kept = append(i.kept, b...)
	return i.kept[n:len(i.kept):len(i.kept)]
}

// dropChanges forgets the changes. They are on disk or lost.
func (i *crashInode) dropChanges() {
	clear(i.changes)
	i.changes, i.kept = i.changes[:0], i.kept[:0]
}

// failSync treats the changes as synced, although they are not on disk.
func (i *crashInode) failSync() {
	if i.disk == nil {
		cached := slices.Clone(i.data)
		i.undo()
		i.disk, i.data = i.data, cached
	}
	i.dropChanges()
}

// sync writes the changes to disk. It always writes whole pages.
func (i *crashInode) sync() {
	if i.disk != nil {
		disk := crashInode{data: i.disk}
		disk.resize(int64(len(i.data)))
		for _, ch := range i.changes {
			from := min(ch.off/page*page, int64(len(i.data)))
			to := min((ch.off+int64(len(ch.after))+page-1)/page*page, int64(len(i.data)))
			copy(disk.data[from:], i.data[from:max(from, to)])
		}
		i.disk = disk.data
	}
	i.dropChanges()
}

// undo reverts all changes since the last sync.
func (i *crashInode) undo() {
	for k := len(i.changes) - 1; k >= 0; k-- {
		ch := &i.changes[k]
		i.resize(max(ch.size, ch.off+int64(len(ch.before))))
		copy(i.data[ch.off:], ch.before)
		i.resize(ch.size)
	}
}

// crash decides for each change since the last sync whether it is lost.
func (i *crashInode) crash(choice func(int) int) {
	if i.disk != nil {
		i.data, i.disk = i.disk, nil
		i.dropChanges()
		return
	}
	if len(i.changes) == 0 {
		return
	}
	defer i.dropChanges()
	changes := i.changes
	how := choice(4)
	if how == 0 { // everything was already on disk
		return
	}
	i.undo()
	switch how {
	case 1:
	case 2:
		n := choice(len(changes) + 1)
		for k := range n {
			i.replay(&changes[k], len(changes[k].after))
		}
		if n < len(changes) && len(changes[n].after) > 0 {
			ch := &changes[n]
			to := (ch.off + int64(choice(len(ch.after)))) / sector * sector
			i.replay(ch, int(max(0, to-ch.off)))
		}
	default:
		for k := range changes {
			i.replaySectors(&changes[k], choice)
		}
	}
}

// replay repeats a change. If it is a write, replay repeats only the first n bytes.
func (i *crashInode) replay(ch *fileChange, n int) {
	if n == 0 && len(ch.after) > 0 {
		return
	}
	i.resize(max(ch.resize, ch.off+int64(n)))
	if ch.after == nil {
		i.resize(ch.resize)
	}
	copy(i.data[ch.off:], ch.after[:n])
}

// replaySectors repeats a change, except for some sectors.
func (i *crashInode) replaySectors(ch *fileChange, choice func(int) int) {
	if ch.after == nil {
		i.resize(ch.resize)
		return
	}
	i.resize(max(int64(len(i.data)), ch.off+int64(len(ch.after))))
	for at := int64(0); at < int64(len(ch.after)); {
		n := min(sector-(ch.off+at)%sector, int64(len(ch.after))-at)
		if choice(2) == 0 {
			copy(i.data[ch.off+at:], ch.after[at:at+n])
		}
		at += n
	}
}

func (i *crashInode) resize(size int64) {
	if n := size - int64(len(i.data)); n > 0 {
		i.data = append(i.data, make([]byte, n)...)
	}
	i.data = i.data[:size]
}

// write records and makes a change of the contents.
func (i *crashInode) write(b []byte, off int64) {
	size := int64(len(i.data))
	end := off + int64(len(b))
	i.resize(max(size, end))
	i.changes = append(i.changes, fileChange{
		off:    off,
		before: i.keep(i.data[off:max(off, min(size, end))]),
		after:  i.keep(b),
		size:   size,
		resize: max(size, end),
	})
	copy(i.data[off:], b)
}

// truncate records and makes a change of the length.
func (i *crashInode) truncate(to int64) {
	size := int64(len(i.data))
	ch := fileChange{off: min(size, to), size: size, resize: to}
	if to < size {
		ch.before = i.keep(i.data[to:])
	}
	i.changes = append(i.changes, ch)
	i.resize(to)
}

func pathError(op Op, name string, err error) error {
	return &fs.PathError{Op: string(op), Path: name, Err: err}
}

// change counts a change. It returns an error if the crash comes first.
func (c *Crashing) change(op Op, name string) error {
	if c.untilCrash == 0 {
		return pathError(op, name, ErrCrashed)
	}
	if c.untilCrash > 0 {
		c.untilCrash--
	}
	return nil
}

// Change counts a change of something that a test keeps outside the file system, but on the same
// machine. It returns an error if the crash comes first.
func (c *Crashing) Change(op Op, name string) error { return c.change(op, name) }

// RemoveAll removes a directory with everything in it. That is durable immediately.
func (c *Crashing) RemoveAll(name string) error {
	if err := c.change(OpRemove, name); err != nil {
		return err
	}
	maps.DeleteFunc(c.dirs, func(dir string, _ *crashDir) bool { return isWithin(dir, name) })
	return nil
}

func isWithin(dir, root string) bool {
	rest, err := filepath.Rel(root, dir)
	return err == nil && filepath.IsLocal(rest)
}

// CopyTo copies a directory with everything in it to the same path of another file system. The
// copy is durable. It replaces what was there.
func (c *Crashing) CopyTo(to *Crashing, name string) {
	maps.DeleteFunc(to.dirs, func(dir string, _ *crashDir) bool { return isWithin(dir, name) })
	for dir, d := range c.dirs {
		if !isWithin(dir, name) {
			continue
		}
		to.dirs[dir] = &crashDir{files: map[string]*crashInode{}}
		for file, i := range d.files {
			to.dirs[dir].files[file] = &crashInode{data: slices.Clone(i.data)}
		}
	}
}

func (c *Crashing) dir(name string) *crashDir { return c.dirs[filepath.Clean(name)] }

func (c *Crashing) lookup(name string) *crashInode {
	if d := c.dir(filepath.Dir(name)); d != nil {
		return d.files[filepath.Base(name)]
	}
	return nil
}

// Create implements [FS].
func (c *Crashing) Create(name string) (File, error) {
	if err := c.change(OpCreate, name); err != nil {
		return nil, err
	}
	d := c.dir(filepath.Dir(name))
	if d == nil {
		return nil, pathError(OpCreate, name, fs.ErrNotExist)
	}
	i := d.files[filepath.Base(name)]
	if i == nil {
		i = &crashInode{}
		d.set(filepath.Base(name), i, false)
	} else {
		i.truncate(0)
		i.unreadable = false
	}
	return &crashFile{fs: c, inode: i, name: name, generation: c.generation}, nil
}

// Open implements [FS].
func (c *Crashing) Open(name string) (File, error) {
	if c.untilCrash == 0 {
		return nil, pathError(OpOpen, name, ErrCrashed)
	}
	i := c.lookup(name)
	if i == nil {
		return nil, pathError(OpOpen, name, fs.ErrNotExist)
	}
	return &crashFile{fs: c, inode: i, name: name, generation: c.generation}, nil
}

// OpenWrite implements [FS].
func (c *Crashing) OpenWrite(name string) (File, error) { return c.Open(name) }

// Rename implements [FS]. Both names must be in the same directory.
func (c *Crashing) Rename(oldname, newname string) error {
	if err := c.change(OpRename, newname); err != nil {
		return err
	}
	i := c.lookup(oldname)
	if i == nil || filepath.Dir(oldname) != filepath.Dir(newname) {
		return pathError(OpRename, oldname, fs.ErrNotExist)
	}
	d := c.dir(filepath.Dir(oldname))
	d.set(filepath.Base(newname), i, false)
	d.set(filepath.Base(oldname), nil, true)
	return nil
}

// Remove implements [FS].
func (c *Crashing) Remove(name string) error {
	if err := c.change(OpRemove, name); err != nil {
		return err
	}
	if c.lookup(name) == nil {
		return pathError(OpRemove, name, fs.ErrNotExist)
	}
	c.dir(filepath.Dir(name)).set(filepath.Base(name), nil, false)
	return nil
}

// ReadDir implements [FS].
func (c *Crashing) ReadDir(name string) ([]string, error) {
	d := c.dir(name)
	switch {
	case c.untilCrash == 0:
		return nil, pathError(OpReadDir, name, ErrCrashed)
	case d == nil:
		return nil, pathError(OpReadDir, name, fs.ErrNotExist)
	}
	names := slices.Collect(maps.Keys(d.files))
	for dir, sub := range c.dirs {
		if sub != d && c.dir(filepath.Dir(dir)) == d {
			names = append(names, filepath.Base(dir))
		}
	}
	slices.Sort(names)
	return names, nil
}

// MkdirAll implements [FS]. New directories are durable immediately.
func (c *Crashing) MkdirAll(name string) error {
	if err := c.change(OpMkdirAll, name); err != nil {
		return err
	}
	for name = filepath.Clean(name); c.dirs[name] == nil; name = filepath.Dir(name) {
		c.dirs[name] = &crashDir{files: map[string]*crashInode{}}
	}
	return nil
}

// Stat implements [FS].
func (c *Crashing) Stat(name string) (fs.FileInfo, error) {
	if c.untilCrash == 0 {
		return nil, pathError(OpStat, name, ErrCrashed)
	}
	if c.dir(name) != nil {
		return crashInfo{name: filepath.Base(name), dir: true}, nil
	}
	i := c.lookup(name)
	if i == nil {
		return nil, pathError(OpStat, name, fs.ErrNotExist)
	}
	return crashInfo{name: filepath.Base(name), size: int64(len(i.data))}, nil
}

// SyncDir implements [FS].
func (c *Crashing) SyncDir(name string) error {
	if err := c.change(OpSyncDir, name); err != nil {
		return err
	}
	d := c.dir(name)
	if d == nil {
		return pathError(OpSyncDir, name, fs.ErrNotExist)
	}
	d.changes = nil
	return nil
}

// Lock implements [FS].
func (c *Crashing) Lock(name string) (io.Closer, error) {
	if c.untilCrash == 0 {
		return nil, pathError(OpLock, name, ErrCrashed)
	}
	if c.locks[name] {
		return nil, pathError(OpLock, name, ErrLocked)
	}
	c.locks[name] = true
	return crashLock{c, name, c.generation}, nil
}

type crashLock struct {
	fs         *Crashing
	name       string
	generation int
}

func (l crashLock) Close() error {
	if l.generation == l.fs.generation {
		delete(l.fs.locks, l.name)
	}
	return nil
}

type crashInfo struct {
	name string
	size int64
	dir  bool
}

func (i crashInfo) Name() string     { return i.name }
func (i crashInfo) Size() int64      { return i.size }
func (crashInfo) ModTime() time.Time { return time.Time{} }
func (i crashInfo) IsDir() bool      { return i.dir }
func (crashInfo) Sys() any           { return nil }
func (i crashInfo) Mode() fs.FileMode {
	if i.dir {
		return fs.ModeDir | 0o755
	}
	return 0o644
}

type crashFile struct {
	fs         *Crashing
	inode      *crashInode
	name       string
	generation int
	pos        int64
}

func (f *crashFile) checkOpen(op Op) error {
	if f.generation != f.fs.generation || f.fs.untilCrash == 0 {
		return pathError(op, f.name, ErrCrashed)
	}
	return nil
}

func (f *crashFile) change(op Op) error {
	if err := f.checkOpen(op); err != nil {
		return err
	}
	return f.fs.change(op, f.name)
}

func (f *crashFile) Read(b []byte) (int, error) {
	n, err := f.ReadAt(b, f.pos)
	f.pos += int64(n)
	if n > 0 && err == io.EOF {
		err = nil
	}
	return n, err
}

func (f *crashFile) ReadAt(b []byte, off int64) (int, error) {
	if err := f.checkOpen(OpRead); err != nil {
		return 0, err
	}
	if f.inode.unreadable {
		return 0, pathError(OpRead, f.name, syscall.EIO)
	}
	if off >= int64(len(f.inode.data)) {
		return 0, io.EOF
	}
	n := copy(b, f.inode.data[off:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

func (f *crashFile) Write(b []byte) (int, error) {
	n, err := f.WriteAt(b, f.pos)
	f.pos += int64(n)
	return n, err
}

func (f *crashFile) WriteAt(b []byte, off int64) (int, error) {
	if err := f.change(OpWrite); err != nil {
		return 0, err
	}
	f.inode.write(b, off)
	return len(b), nil
}

func (f *crashFile) Sync() error {
	if err := f.change(OpSync); err != nil {
		return err
	}
	if f.fs.failSyncs {
		f.inode.failSync()
		return pathError(OpSync, f.name, syscall.EIO)
	}
	f.inode.sync()
	return nil
}

func (f *crashFile) Truncate(size int64) error {
	if err := f.change(OpTruncate); err != nil {
		return err
	}
	f.inode.truncate(size)
	return nil
}

func (f *crashFile) Preallocate(size int64) error {
	if err := f.change(OpPreallocate); err != nil {
		return err
	}
	if size > int64(len(f.inode.data)) {
		f.inode.truncate(size)
	}
	return nil
}

func (f *crashFile) StartWriteback(int64, int64) {}
func (f *crashFile) AwaitWriteback(int64, int64) {}
func (f *crashFile) Name() string                { return f.name }

func (f *crashFile) Size() (int64, error) {
	if err := f.checkOpen(OpRead); err != nil {
		return 0, err
	}
	return int64(len(f.inode.data)), nil
}

func (f *crashFile) Close() error { return nil }
