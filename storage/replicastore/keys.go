package replicastore

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
)

// Engine stores key spaces, each in a directory. A server uses Badger, the simulator its memory.
// Errors about damage wrap [mvcc.ErrDamaged].
type Engine interface {
	// Open opens a directory, which may be empty.
	Open(dir string) (Storage, error)
	// Inspect says what Open would find, and changes nothing. The directory need not exist.
	Inspect(dir string) (Summary, error)
	// Salvage reads a damaged directory that is not open. Package backend describes it.
	Salvage(dir string) (view mvcc.View, lost map[string]bool, err error)
	// Remove removes a directory that is not open, with all its files.
	Remove(dir string) error
	// NewID returns a word that no other key space has as its id.
	NewID() string
}

// Storage is an open directory of an [Engine]. Package backend describes the methods.
type Storage interface {
	mvcc.Storage
	Commit(*mvcc.Batch) error
	Import(io.Reader) (mvcc.Meta, error)
	Sync() (proto.Zxid, error)
	Close() error
}

// Summary is what recovery must know about a key space.
type Summary struct {
	Applied proto.Zxid
	Empty   bool // see [mvcc.Store.Empty]
}

// Keys are the files of the etcd API in a data directory.
type Keys struct {
	FS      vfs.FS
	Dir     string // version-2 of dataDir
	Engine  Engine
	Options mvcc.Options
	// Loaded, if it is set, is a key space that is open already. It is not opened again.
	Loaded *OpenKeys

	naming sync.Mutex // held while a directory is made, because two snapshots may arrive at once
	inUse  *OpenKeys  // the keys that the replica has, or nil

	recording sync.Mutex // held while keysSynced is written
}

// OpenKeys is an open key space.
type OpenKeys struct {
	Dir     string
	Storage Storage
	Store   *mvcc.Store
	id      string
}

// ErrNoKeys reports that a server has never had a key space.
var ErrNoKeys = errors.New("there is no etcd key space")

// ErrSyncFailed reports that a storage could not be synced. It accepts no more writes.
var ErrSyncFailed = errors.New("sync failed")

// OpenCurrent opens the key space in use, without comparing it with the logs. The error is
// [ErrNoKeys] if there has never been one.
func (k *Keys) OpenCurrent() (*OpenKeys, error) {
	dir, err := k.CurrentDir()
	if err != nil {
		return nil, err
	}
	return k.open(dir)
}

// open opens a directory that exists.
func (k *Keys) open(dir string) (*OpenKeys, error) {
	if s := k.Loaded; s != nil && s.Dir == dir {
		k.Loaded = nil
		return s, nil
	}
	id, err := k.readID(dir)
	if err != nil {
		return nil, err
	}
	return k.load(&OpenKeys{Dir: dir, id: id}, nil, nil)
}

func (k *Keys) load(
	s *OpenKeys, fill func(Storage) error, progress func(),
) (_ *OpenKeys, err error) {
	if s.Storage, err = k.Engine.Open(s.Dir); err != nil {
		return nil, err
	}
	if fill != nil {
		err = fill(s.Storage)
	}
	if err == nil {
		s.Store, err = openReporting(s.Storage, k.Options, progress)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Create makes a key space in a new directory that is named after z. fill, which may be nil, writes
// its first records. The key space has no effect before [Keys.Use].
func (k *Keys) Create(z proto.Zxid, fill func(Storage) error) (*OpenKeys, error) {
	return k.create(z, fill, nil)
}

func (k *Keys) create(z proto.Zxid, fill func(Storage) error, progress func()) (*OpenKeys, error) {
	dir, err := k.makeDir(z)
	if err != nil {
		return nil, err
	}
	s := &OpenKeys{Dir: dir}
	if err = k.setID(s, k.Engine.NewID()); err == nil {
		s, err = k.load(s, fill, progress)
	}
	if err != nil {
		return nil, errors.Join(err, k.Engine.Remove(dir))
	}
	return s, nil
}

// Use makes s durable, and the key space in use. The caller must be its only user.
func (k *Keys) Use(s *OpenKeys) error {
	if err := s.commitAll(); err != nil {
		return err
	}
	if err := k.Sync(s); err != nil {
		return err
	}
	k.inUse = s
	return k.remove(k.path(nextName))
}

// Sync makes the committed batches of the key space in use durable, and records their zxid.
func (k *Keys) Sync(s *OpenKeys) error {
	synced, err := s.Storage.Sync()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSyncFailed, err)
	}
	return k.record(s, synced)
}

// prepare brings a received key space to the zxid of its snapshot and makes it durable. From then
// on, Recover uses it if it finds that snapshot.
func (k *Keys) prepare(s *OpenKeys, tail []replica.EtcdTxn, z proto.Zxid) error {
	for _, t := range tail {
		if err := s.apply(t); err != nil {
			return err
		}
	}
	s.Store.Advance(z)
	if err := s.commitAll(); err != nil {
		return err
	}
	if _, err := s.Storage.Sync(); err != nil {
		return err
	}
	if err := k.keepKeysFromBeforeLoss(s); err != nil {
		return err
	}
	if err := k.requireKeysAt(z); err != nil {
		return err
	}
	return k.writePointer(k.path(nextName), s.pointer(z))
}

// requireKeysAt records in keysSynced that a snapshot at z needs keys up to z. NEXT does not show
// that if the directory etcd is replaced with an older copy after a crash.
func (k *Keys) requireKeysAt(z proto.Zxid) error {
	synced, err := k.synced()
	if err != nil || synced.name == "" || synced.zxid >= z {
		return err
	}
	synced.zxid = z
	return k.writePointer(k.syncedFile(), synced)
}

// Discard closes a key space that is not in use. It removes its directory, unless
// [Keys.SetDiffers] has marked it.
func (k *Keys) Discard(s *OpenKeys) error { return errors.Join(s.Close(), k.removeDir(s.Dir)) }

// Close closes the storage.
func (s *OpenKeys) Close() error { return s.Storage.Close() }

// Commit writes the collected changes. The caller must be the only user of the key space.
func (s *OpenKeys) Commit() error { return s.commit(s.Store.TakeBatch) }

// commitAll is like Commit, but also writes the zxid if nothing else has changed.
func (s *OpenKeys) commitAll() error { return s.commit(s.Store.ForceTakeBatch) }

func (s *OpenKeys) commit(take func() *mvcc.Batch) error {
	for b := take(); b != nil; b = take() {
		if err := s.Storage.Commit(b); err != nil {
			return err
		}
		s.Store.BatchCommitted(b)
	}
	return nil
}

// apply applies a transaction. It writes the changes only when there are many, because each batch
// may cost a sync. The caller commits the rest.
func (s *OpenKeys) apply(t replica.EtcdTxn) error {
	_, err := s.evaluate(t)
	return err
}

// evaluate is like apply, and also returns the result.
func (s *OpenKeys) evaluate(t replica.EtcdTxn) (mvcc.Result, error) {
	result, err := s.Store.Replay(t.Zxid, t.Record)
	if err != nil {
		return result, err
	}
	return result, s.CommitIfFull()
}

// CommitIfFull is [OpenKeys.Commit] if there are many changes.
func (s *OpenKeys) CommitIfFull() error {
	const batchChanges, batchBytes = 4096, 4 << 20
	if n, bytes := s.Store.BatchSize(); n < batchChanges && bytes < batchBytes {
		return nil
	}
	return s.Commit()
}
