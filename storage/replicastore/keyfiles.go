package replicastore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
)

// The documentation of the package describes these files.
const (
	currentName = filenames.CurrentKeys
	nextName    = filenames.NextKeys
	idName      = filenames.KeysID
	begunName   = filenames.KeysBegun
	syncedName  = filenames.KeysSynced
	acceptName  = filenames.AcceptKeys
)

// Root returns the directory that contains the key spaces.
func (k *Keys) Root() string { return filepath.Join(k.Dir, filenames.Keys) }

func (k *Keys) path(name string) string { return filepath.Join(k.Root(), name) }

func (k *Keys) begunFile() string { return filepath.Join(k.Dir, begunName) }

func (k *Keys) syncedFile() string { return filepath.Join(k.Dir, syncedName) }

func (k *Keys) acceptFile() string { return filepath.Join(k.Dir, acceptName) }

// pointer is a key space, given by its directory or its id, and a zxid.
type pointer struct {
	name    string
	zxid    proto.Zxid
	hasAuth bool // authentication is enabled; only in keysSynced
}

func (s *OpenKeys) pointer(z proto.Zxid) pointer {
	return pointer{name: filepath.Base(s.Dir), zxid: z}
}

var errMalformed = errors.New("expected the name of a directory and a zxid")

func (k *Keys) readPointer(path string) (p pointer, err error) {
	text, err := k.read(path)
	if vfs.IsUnreadable(err) {
		return p, fmt.Errorf("%w: %w", err, errMalformed)
	}
	if err != nil {
		return p, err
	}
	_, err = fmt.Sscanf(text, "%s %x", &p.name, &p.zxid)
	if err != nil || filepath.Base(p.name) != p.name || !filepath.IsLocal(p.name) || p.name == "." {
		return pointer{}, fmt.Errorf("%s: %q: %w", path, text, errMalformed)
	}
	p.hasAuth = strings.HasSuffix(text, " "+authWord+"\n")
	return p, nil
}

func (k *Keys) writePointer(path string, p pointer) error {
	line := fmt.Sprintf("%s %x", p.name, uint64(p.zxid))
	if p.hasAuth {
		line += " " + authWord
	}
	return vfs.ReplaceFile(k.FS, path, []byte(line+"\n"))
}

// current reads CURRENT. The error is [ErrNoKeys] if the server has never had a key space, and a
// [KeysError] if the file is lost or damaged.
func (k *Keys) current() (pointer, error) {
	p, err := k.readPointer(k.path(currentName))
	if errors.Is(err, fs.ErrNotExist) {
		if begun, err := k.exists(k.begunFile()); err != nil {
			return p, err
		} else if !begun {
			return p, ErrNoKeys
		}
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errMalformed) {
		return p, k.lost(err)
	}
	return p, err
}

// CurrentDir returns the directory of the key space in use. The error is [ErrNoKeys] if there has
// never been one.
func (k *Keys) CurrentDir() (string, error) {
	p, err := k.current()
	if err != nil {
		return "", err
	}
	return k.path(p.name), nil
}

// SyncedAt returns the zxid up to which the key space in use is durable.
func (k *Keys) SyncedAt() (proto.Zxid, error) {
	p, err := k.current()
	return p.zxid, err
}

// synced reads keysSynced. The result has no name if the file is missing or says nothing.
func (k *Keys) synced() (pointer, error) {
	p, err := k.readPointer(k.syncedFile())
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errMalformed) {
		return pointer{}, nil
	}
	return p, err
}

// record records that s is in use and has been synced at z. CURRENT comes first: etcdBegun without
// it means that the keys are lost.
func (k *Keys) record(s *OpenKeys, z proto.Zxid) error {
	if err := k.writePointer(k.path(currentName), s.pointer(z)); err != nil {
		return err
	}
	begun, err := k.exists(k.begunFile())
	if !begun && err == nil {
		err = vfs.ReplaceFile(k.FS, k.begunFile(), nil)
	}
	if err != nil {
		return err
	}
	k.recording.Lock()
	defer k.recording.Unlock()
	enabled, err := hasAuth(s.Storage)
	if err != nil {
		return err
	}
	return k.writePointer(k.syncedFile(), pointer{s.id, z, enabled})
}

// Adopt makes the first start of a new server use the keys of another history. copyTo creates their
// directory.
func (k *Keys) Adopt(copyTo func(dir string) error) error {
	first := pointer{name: "0"}
	if err := copyTo(k.path(first.name)); err != nil {
		return err
	}
	if err := k.writePointer(k.path(currentName), first); err != nil {
		return err
	}
	return vfs.ReplaceFile(k.FS, k.acceptFile(), nil)
}

// readID returns the id of the key space in a directory, which must exist, or "" if it has none.
// An unreadable id counts as none.
func (k *Keys) readID(dir string) (string, error) {
	text, err := k.read(filepath.Join(dir, idName))
	if errors.Is(err, fs.ErrNotExist) || vfs.IsUnreadable(err) {
		_, err = k.FS.Stat(dir)
	}
	return strings.TrimSpace(text), err
}

func (k *Keys) setID(s *OpenKeys, id string) error {
	s.id = id
	return vfs.ReplaceFile(k.FS, filepath.Join(s.Dir, idName), []byte(id+"\n"))
}

// unusedDir returns a path for a key space that begins at z.
func (k *Keys) unusedDir(z proto.Zxid) (string, error) {
	first := k.path(strconv.FormatUint(uint64(z), 16))
	for dir, n := first, 1; ; dir, n = first+"."+strconv.Itoa(n), n+1 {
		if used, err := k.exists(dir); !used || err != nil {
			return dir, err
		}
	}
}

// makeDir makes an empty directory for a key space that begins at z.
func (k *Keys) makeDir(z proto.Zxid) (string, error) {
	k.naming.Lock()
	defer k.naming.Unlock()
	dir, err := k.unusedDir(z)
	if err == nil {
		err = k.FS.MkdirAll(dir)
	}
	if err != nil {
		return "", err
	}
	return dir, errors.Join(k.FS.SyncDir(k.Root()), k.FS.SyncDir(k.Dir))
}

// dirs returns the names of the directories that makeDir has made.
func (k *Keys) dirs() (dirs []string, err error) {
	names, err := k.FS.ReadDir(k.Root())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, name := range names {
		zxid, n, numbered := strings.Cut(name, ".")
		_, zxidErr := strconv.ParseUint(zxid, 16, 63)
		_, nErr := strconv.ParseUint(n, 10, 31)
		if zxidErr == nil && (!numbered || nErr == nil) {
			dirs = append(dirs, name)
		}
	}
	return dirs, err
}

// cleanUp removes what a server that starts with s no longer needs.
func (k *Keys) cleanUp(s *OpenKeys) error {
	names, err := k.dirs()
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == filepath.Base(s.Dir) {
			continue
		}
		if err := k.removeDir(k.path(name)); err != nil {
			return err
		}
	}
	return k.remove(k.acceptFile())
}

func (k *Keys) read(path string) (string, error) { return read(k.FS, path) }

func read(fsys vfs.FS, path string) (string, error) {
	f, err := vfs.Rereading(fsys).Open(path)
	if err != nil {
		return "", err
	}
	b, err := io.ReadAll(io.LimitReader(f, 256))
	return string(b), errors.Join(err, f.Close())
}

func (k *Keys) exists(path string) (bool, error) { return exists(k.FS, path) }

func (k *Keys) remove(path string) error { return remove(k.FS, path) }

func exists(fsys vfs.FS, path string) (bool, error) {
	_, err := fsys.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// remove removes a file durably, if it exists.
func remove(fsys vfs.FS, path string) error {
	if found, err := exists(fsys, path); !found || err != nil {
		return err
	}
	if err := fsys.Remove(path); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}
