//go:build amd64 || arm64

package powercut

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// disk follows the changes below a directory, and knows which of them are durable.
type disk struct {
	root    string
	top     *inode
	inodes  map[uint64]*inode
	paths   map[string]*inode // as of the last scan
	entries map[entry]*inode  // as of the last scan
	changes []*change         // of entries, the oldest first
	latest  int               // the first of the changes that the last scan has found
	last    call
	err     error // of the first scan that has failed
}

// inode is a file, a directory or a symbolic link.
type inode struct {
	path            string // the last one
	pin             int    // a descriptor, so that the inode's number is not reused
	current, synced contents
	syncsItself     bool
}

type entry struct {
	dir  *inode
	name string
}

// change sets an entry to an inode, or removes it.
type change struct {
	entry
	inode   *inode  // nil for a removal
	needs   *change // for the old name of a renamed file: the change that makes the new one
	durable bool
}

func newDisk(root string) *disk {
	d := &disk{root: root, inodes: map[uint64]*inode{}}
	d.scan()
	d.top = d.paths[root]
	d.perform(call{name: "syncfs"})
	return d
}

func (d *disk) close() {
	for _, n := range d.inodes {
		_ = unix.Close(n.pin)
	}
}

// perform takes note of a call that is about to succeed.
func (d *disk) perform(c call) {
	d.last = c
	syncs := func(n *inode) bool {
		return c.name == "syncfs" || (c.name == "fsync" && n == d.paths[c.path])
	}
	for _, n := range d.inodes {
		if syncs(n) {
			n.synced = n.current
		}
	}
	for _, change := range d.changes {
		change.durable = change.durable || syncs(change.dir)
	}
}

// scan finds what has changed since the last scan.
func (d *disk) scan() {
	before := d.entries
	d.latest = len(d.changes)
	d.paths, d.entries = map[string]*inode{}, map[entry]*inode{}
	added := map[*inode]*change{}
	err := filepath.Walk(d.root, func(path string, info fs.FileInfo, err error) error {
		var n *inode
		if err == nil {
			n, err = d.read(path, info)
		}
		if errors.Is(err, fs.ErrNotExist) { // another goroutine has removed it
			return nil
		}
		if err != nil || path == d.root {
			return err
		}
		e := entry{d.paths[filepath.Dir(path)], info.Name()}
		d.entries[e] = n
		if before[e] != n {
			added[n] = &change{entry: e, inode: n, durable: n.syncsItself}
			d.changes = append(d.changes, added[n])
		}
		return nil
	})
	d.err = cmp.Or(d.err, err)
	for e, n := range before {
		here, there := added[d.entries[e]], added[n]
		if here != nil && there != nil && before[there.entry] == here.inode {
			here.needs = there // each half of an exchange needs the other
		}
		if d.entries[e] == nil {
			renamed := added[n]
			isAtomic := renamed != nil && (renamed.dir == e.dir || n.current.mode.IsDir())
			d.changes = append(d.changes, &change{entry: e, needs: renamed, durable: isAtomic})
		}
	}
}

func (d *disk) read(path string, info fs.FileInfo) (_ *inode, err error) {
	number := info.Sys().(*syscall.Stat_t).Ino
	n := d.inodes[number]
	if n == nil {
		n = &inode{synced: contents{mode: info.Mode(), modified: info.ModTime()}}
		if n.pin, err = unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0); err != nil {
			return nil, err
		}
		d.inodes[number] = n
		// A goroutine of Badger writes and fsyncs a table, and then adds it to the manifest.
		if strings.HasSuffix(path, ".sst") && d.last.name != "" && d.last.path != path {
			n.syncsItself = true
			if manifest := d.find(filepath.Join(filepath.Dir(path), "MANIFEST")); manifest != nil {
				manifest.syncsItself = true // it sorts after the tables
			}
		}
	}
	n.path, d.paths[path] = path, n
	isUnchanged := n.current.modified.Equal(info.ModTime()) && n.current.size == info.Size()
	// The time is coarse, and does not show all writes to mapped files, such as Badger's logs.
	if !isUnchanged || path == d.last.path || strings.HasSuffix(path, ".mem") {
		n.current, err = readContents(path, info)
	}
	if n.syncsItself || !info.Mode().IsRegular() {
		n.synced = n.current
	}
	return n, err
}

func (d *disk) find(path string) *inode {
	info, err := os.Lstat(path)
	if err != nil {
		return nil
	}
	return d.inodes[info.Sys().(*syscall.Stat_t).Ino]
}

// crashes returns what a power cut can leave now, by a description of the unsynced part.
func (d *disk) crashes(isQuick bool) map[string]*image {
	all, none := func(*change) bool { return true }, func(*change) bool { return false }
	images := map[string]*image{
		"all":               d.image(all, true),
		"nothing":           d.image(none, false),
		"only the entries":  d.image(all, false),
		"only the contents": d.image(none, true),
	}
	for i, c := range d.changes {
		if c.durable {
			continue
		}
		dir, name := "the entries of "+c.dir.path, filepath.Join(c.dir.path, c.name)
		if images["only "+dir] == nil {
			images["only "+dir] = d.image(func(o *change) bool { return o.dir == c.dir }, false)
			images["all but "+dir] = d.image(func(o *change) bool { return o.dir != c.dir }, true)
		}
		name = fmt.Sprintf("change %d, of %s", i, name)
		if !isQuick || i >= d.latest {
			images["only "+name] = d.image(func(o *change) bool { return o == c }, false)
		}
		if !isQuick || (c.inode != nil && c.inode.current.mode.IsDir()) {
			images["all but "+name] = d.image(func(o *change) bool { return o != c }, true)
		}
	}
	return images
}

// image returns the files with the durable changes, and those that keeps selects.
func (d *disk) image(keeps func(*change) bool, keepsContents bool) *image {
	isKept := func(c *change) bool { return c == nil || c.durable || keeps(c) }
	images, parents := map[*inode]*image{}, map[*inode]entry{}
	of := func(n *inode) *image {
		if images[n] == nil {
			images[n] = &image{n.synced, map[string]*image{}}
			if keepsContents {
				images[n].contents = n.current
			}
		}
		return images[n]
	}
	for _, c := range d.changes {
		switch {
		case !isKept(c) || !isKept(c.needs):
		case c.inode == nil:
			delete(of(c.dir).entries, c.name)
		default:
			if old, ok := parents[c.inode]; ok && of(old.dir).entries[old.name] == of(c.inode) {
				delete(of(old.dir).entries, old.name)
			}
			if c.inode.current.mode.IsDir() { // it has only one name
				parents[c.inode] = c.entry
			}
			of(c.dir).entries[c.name] = of(c.inode)
		}
	}
	return of(d.top)
}
