package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"zebu/backend"
	"zebu/internal/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage"
)

const currentName = "CURRENT"

// createdName is a file next to the key space. It remains if the key space is lost. It
// distinguishes a server that has lost its key space from a server that never had one: the latter
// has not missed any transactions.
const createdName = "etcdBegun"

// errSpaceLost reports that the key space is missing or damaged, or that it lacks transactions that
// are no longer in the log.
var errSpaceLost = errors.New("the etcd key space is incomplete")

func (e *etcd) createdFile() string { return filepath.Join(filepath.Dir(e.root), createdName) }

// wasCreated reports whether this server has ever had a key space.
func (e *etcd) wasCreated() bool {
	_, err := os.Lstat(e.createdFile())
	return err == nil
}

// setCreated records that this server has a key space.
func (e *etcd) setCreated() error {
	if e.wasCreated() {
		return nil
	}
	if err := os.WriteFile(e.createdFile(), nil, 0o640); err != nil {
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(e.root))
}

// current reads the file CURRENT. It returns the directory in use and the zxid at which it was
// synced.
func (e *etcd) current() (dir string, synced proto.Zxid, err error) {
	path := filepath.Join(e.root, currentName)
	text, err := os.ReadFile(path)
	if err != nil {
		return "", 0, err
	}
	var name string
	if _, err := fmt.Sscanf(string(text), "%s %x", &name, &synced); err != nil || filepath.Base(name) != name {
		return "", 0, fmt.Errorf("%s: %q: expected the name of a directory and a zxid", path, text)
	}
	return filepath.Join(e.root, name), synced, nil
}

// createEmpty creates an empty key space. That is correct for a server that has never had one,
// because it cannot have accepted an etcd transaction.
func (e *etcd) createEmpty(info storage.Restored) (*keySpace, error) {
	if err := backend.Remove(e.root); err != nil { // the remains of an earlier attempt
		return nil, err
	}
	p, err := e.open(filepath.Join(e.root, "0"))
	if err != nil {
		return nil, err
	}
	p.store.Advance(max(0, info.SnapshotZxid))
	if err := e.makeCurrent(p); err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

// find opens the key space that belongs to the snapshot. Normally that is the current one. If the
// current one ends before the snapshot, there are two possible reasons:
//
//   - The snapshot was received from a leader, and the server was killed before it could update the
//     file CURRENT. Then another directory contains the key space that was received with it, which
//     ends exactly at the snapshot.
//   - This server wrote the snapshot while it ran without the etcd API. Then there have been no
//     etcd transactions in between, and the current key space is complete.
func (e *etcd) find(current string, synced, snapshot proto.Zxid) (*keySpace, error) {
	p, err := e.openOld(current)
	if err == nil && p.store.Applied() < synced {
		err = fmt.Errorf("%w: %s ends at %v, but was synced at %v", errSpaceLost, current,
			p.store.Applied(), synced)
		err = errors.Join(err, p.close())
	}
	if err == nil && p.store.Applied() >= snapshot || err != nil && !errors.Is(err, errSpaceLost) {
		return p, err
	}
	dirs, _ := filepath.Glob(filepath.Join(e.root, "*"))
	for _, dir := range dirs {
		if began, ok := startZxid(dir); !ok || began > snapshot || dir == current {
			continue
		}
		if other, otherErr := e.openOld(dir); otherErr == nil && other.store.Applied() == snapshot {
			if err == nil {
				otherErr = p.close()
			}
			return other, errors.Join(otherErr, e.setCurrent(other, snapshot))
		} else if otherErr == nil {
			err = errors.Join(err, other.close())
		}
	}
	if err == nil {
		p.store.Advance(snapshot)
	}
	return p, err
}

// startZxid returns the zxid in the name of a directory that [etcd.create] has made. The key space
// in it may be newer, because more transactions can be added before it is installed.
func startZxid(dir string) (proto.Zxid, bool) {
	name, _, _ := strings.Cut(filepath.Base(dir), ".")
	z, err := strconv.ParseInt(name, 16, 64)
	return proto.Zxid(z), err == nil
}

// openOld opens an existing directory. The error wraps errSpaceLost if the directory is missing or
// damaged.
func (e *etcd) openOld(dir string) (*keySpace, error) {
	if p := e.opened; p != nil && p.dir == dir {
		e.opened = nil
		return p, nil
	}
	if _, err := os.Stat(dir); err != nil {
		return nil, fmt.Errorf("%w: %w", errSpaceLost, err)
	}
	p, err := e.open(dir)
	if errors.Is(err, mvcc.ErrDamaged) {
		return nil, fmt.Errorf("%w: %w", errSpaceLost, err)
	}
	return p, err
}

// makeCurrent writes all changes of a new key space to disk and makes it the current one.
func (e *etcd) makeCurrent(p *keySpace) error {
	if err := p.sync(); err != nil {
		return err
	}
	return e.setCurrent(p, p.store.Applied())
}

// setCurrent records in the file CURRENT that p is in use and at which zxid it was synced.
func (e *etcd) setCurrent(p *keySpace, synced proto.Zxid) error {
	text := fmt.Appendf(nil, "%s %x\n", filepath.Base(p.dir), uint64(synced))
	return vfs.ReplaceFile(vfs.OS, filepath.Join(e.root, currentName), text)
}

// removeOthers removes all directories except the current one.
func (e *etcd) removeOthers() error {
	entries, err := os.ReadDir(e.root)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if entry.IsDir() && entry.Name() != filepath.Base(e.space.dir) {
			if err := backend.Remove(filepath.Join(e.root, entry.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// create makes an empty directory for a key space that is received at zxid z.
func (e *etcd) create(z proto.Zxid) (string, error) {
	if err := os.MkdirAll(e.root, 0o750); err != nil { // the whole directory may have been lost
		return "", err
	}
	for n := 0; ; n++ {
		name := strconv.FormatUint(uint64(z), 16)
		if n > 0 {
			name += "." + strconv.Itoa(n)
		}
		dir := filepath.Join(e.root, name)
		err := os.Mkdir(dir, 0o750)
		if !errors.Is(err, os.ErrExist) {
			return dir, err
		}
	}
}

// discard closes a key space and removes its directory, in a goroutine of its own.
func (e *etcd) discard(p *keySpace) {
	e.tasks.Go(func() {
		if err := errors.Join(p.close(), backend.Remove(p.dir)); err != nil {
			e.s.log.Warn("cannot remove an old etcd key space", zap.String("dir", p.dir),
				zap.Error(err))
		}
	})
}
