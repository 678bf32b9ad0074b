package replicastore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
)

// The files of a [plainEngine].
const (
	recordsName = "records" // an image of the key space
	corruptName = "corrupt" // if it exists, it has a key whose first value is corrupt
)

// plainEngine is an [Engine] that is fast enough for thousands of starts, and whose calls can fail.
type plainEngine struct {
	name   string
	ids    int
	isOpen map[string]bool
	fail   func(call, path string) error
}

// newPlainServer returns a server with a [plainEngine], which does not wait for the disk. kind is
// "standalone", "alone" or "member".
func newPlainServer(t *testing.T, kind string) *server {
	s := newServer(t, kind != "standalone")
	s.alone = kind == "alone"
	s.engine = &plainEngine{
		name:   filepath.Base(filepath.Dir(s.dataDir)),
		isOpen: map[string]bool{},
		fail:   func(_, _ string) error { return nil },
	}
	s.fs = vfs.NewFaulty(unsyncedFS{vfs.OS}, func(op vfs.Op, name string) *vfs.Fault {
		if err := s.engine.fail(string(op), name); err != nil {
			return &vfs.Fault{Err: err}
		}
		return nil
	})
	return s
}

// failAll makes all calls of the engine and of its file system fail during f.
func (e *plainEngine) failAll(f func()) {
	before := e.fail
	defer func() { e.fail = before }()
	e.fail = func(_, _ string) error { return assert.AnError }
	f()
}

func (e *plainEngine) read(dir string) (*mvcc.Memory, error) {
	m := new(mvcc.Memory)
	image, err := os.ReadFile(filepath.Join(dir, recordsName))
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err == nil {
		_, err = (&plainStorage{Memory: m, engine: e}).load(bytes.NewReader(image))
	}
	return m, err
}

func (e *plainEngine) readIntact(dir string) (*plainStorage, error) {
	if err := e.fail("open keys", dir); err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(dir, corruptName)); err == nil {
		return nil, mvcc.ErrDamaged
	}
	m, err := e.read(dir)
	return &plainStorage{m, e, dir}, err
}

func (e *plainEngine) Open(dir string) (Storage, error) {
	s, err := e.readIntact(dir)
	if err == nil && e.isOpen[dir] {
		err = fmt.Errorf("%s is open already", dir)
	}
	if err != nil {
		return nil, err
	}
	e.isOpen[dir] = true
	return s, nil
}

func (e *plainEngine) Inspect(dir string) (Summary, error) {
	s, err := e.readIntact(dir)
	if err != nil {
		return Summary{}, err
	}
	store, err := mvcc.Open(s.Memory, mvcc.Options{})
	if err != nil {
		return Summary{}, err
	}
	return Summary{store.Applied(), store.Empty()}, nil
}

func (e *plainEngine) Salvage(dir string) (mvcc.View, map[string]bool, error) {
	m, err := e.read(dir)
	if err = errors.Join(err, e.fail("salvage", dir)); err != nil {
		return nil, nil, err
	}
	key, _ := os.ReadFile(filepath.Join(dir, corruptName)) // without it, no value is lost
	lost := map[string]bool{}
	err = m.View().Scan([]byte("k"), []byte("l"), func(change, value []byte) error {
		var kv mvccpb.KeyValue
		err := kv.Unmarshal(value)
		if len(lost) == 0 && bytes.Equal(kv.Key, key) {
			lost[string(change[1:])] = true
		}
		return err
	})
	return (&plainStorage{m, e, dir}).View(), lost, err
}

func (e *plainEngine) Remove(dir string) error {
	if err := e.fail("remove keys", dir); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}

func (e *plainEngine) NewID() string {
	e.ids++
	return fmt.Sprint(e.name, "-", e.ids)
}

type plainStorage struct {
	*mvcc.Memory
	engine *plainEngine
	dir    string
}

func (s *plainStorage) View() mvcc.View {
	return mvcc.UncheckedView{Records: plainView{s.Memory.View(), s}}
}

func (s *plainStorage) Commit(b *mvcc.Batch) error {
	if err := s.engine.fail("commit", s.dir); err != nil {
		return err
	}
	s.Memory.Commit(b)
	return nil
}

func (s *plainStorage) Import(r io.Reader) (mvcc.Meta, error) { return mvcc.ReadImage(r, s.Commit) }

func (s *plainStorage) load(r io.Reader) (mvcc.Meta, error) {
	return mvcc.ReadImage(r, func(b *mvcc.Batch) error {
		s.Memory.Commit(b)
		return nil
	})
}

func (s *plainStorage) Sync() (proto.Zxid, error) {
	if err := s.engine.fail("sync keys", s.dir); err != nil {
		return 0, err
	}
	return s.save()
}

func (s *plainStorage) Close() error {
	delete(s.engine.isOpen, s.dir)
	_, err := s.save()
	return err
}

func (s *plainStorage) save() (proto.Zxid, error) {
	var image bytes.Buffer
	meta, err := mvcc.ReadMeta(s.Memory.View())
	err = errors.Join(err, mvcc.WriteImage(&image, s.Memory.View()))
	path := filepath.Join(s.dir, recordsName)
	return meta.Applied, errors.Join(err, os.WriteFile(path, image.Bytes(), 0o600))
}

type plainView struct {
	mvcc.View
	storage *plainStorage
}

func (v plainView) Get(key []byte, use func([]byte) error) (bool, error) {
	if err := v.storage.engine.fail("get", v.storage.dir); err != nil {
		return false, err
	}
	return v.View.Get(key, use)
}

// unsyncedFS is a file system without fsync.
type unsyncedFS struct{ vfs.FS }

func (unsyncedFS) SyncDir(string) error { return nil }

func (u unsyncedFS) Create(name string) (vfs.File, error) {
	f, err := u.FS.Create(name)
	return unsyncedFile{f}, err
}

func (u unsyncedFS) OpenWrite(name string) (vfs.File, error) {
	f, err := u.FS.OpenWrite(name)
	return unsyncedFile{f}, err
}

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error { return nil }
