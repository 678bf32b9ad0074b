package sim

import (
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/replicastore"
)

// keyEngine is the [replicastore.Engine] of a simulated server. It keeps the records in memory. The
// directories, and the files of package replicastore, are on the server's disk.
type keyEngine struct {
	h      *Host
	spaces map[string]*keyStorage // by directory
}

func (e keyEngine) Open(dir string) (replicastore.Storage, error) {
	if err := e.verify(dir); err != nil {
		return nil, err
	}
	if e.spaces[dir] == nil {
		e.spaces[dir] = newKeyStorage(e.h, new(mvcc.Memory))
	}
	return e.spaces[dir], nil
}

func (e keyEngine) Inspect(dir string) (replicastore.Summary, error) {
	s := e.spaces[dir]
	if s == nil {
		return replicastore.Summary{Empty: true}, nil
	}
	store, err := mvcc.Open(s, mvcc.Options{})
	if err != nil {
		return replicastore.Summary{}, err
	}
	return replicastore.Summary{Applied: store.Applied(), Empty: store.Empty()}, e.verify(dir)
}

// Salvage finds nothing, because simulated damage affects a whole key space.
func (e keyEngine) Salvage(dir string) (mvcc.View, map[string]bool, error) {
	return nil, nil, fmt.Errorf("%s: %w", dir, mvcc.ErrDamaged)
}

func (e keyEngine) Remove(dir string) error {
	if err := e.h.disk.RemoveAll(dir); err != nil {
		return err
	}
	delete(e.spaces, dir)
	return nil
}

func (e keyEngine) NewID() string { return fmt.Sprintf("%x", e.h.w.rng.Uint64()) }

// crash loses the last batches since the last sync of each key space, or some of them.
func (e keyEngine) crash() {
	for _, dir := range slices.Sorted(maps.Keys(e.spaces)) {
		s := e.spaces[dir]
		e.spaces[dir] = newKeyStorage(e.h, s.commits[e.h.w.intn(len(s.commits))])
	}
}

// keyStorage is one key space. Batches are stored completely and in order.
type keyStorage struct {
	h       *Host
	memory  *mvcc.Memory
	commits []*mvcc.Memory // the states after the last sync and after each later commit
}

func newKeyStorage(h *Host, synced *mvcc.Memory) *keyStorage {
	return &keyStorage{h: h, memory: synced.Copy(), commits: []*mvcc.Memory{synced.Copy()}}
}

func (s *keyStorage) View() mvcc.View { return s.memory.View() }

func (s *keyStorage) Commit(b *mvcc.Batch) error {
	s.memory.Commit(b)
	s.commits = append(s.commits, s.memory.Copy())
	return nil
}

func (s *keyStorage) Import(r io.Reader) (mvcc.Meta, error) {
	meta, err := mvcc.ReadImage(r, func(b *mvcc.Batch) error {
		s.memory.Commit(b)
		return nil
	})
	if err == nil {
		_, err = s.Sync()
	}
	return meta, err
}

// Sync is an operation on the disk, so the power can fail just before it.
func (s *keyStorage) Sync() (proto.Zxid, error) {
	if err := s.h.disk.Change(vfs.OpSync, filepath.Join(keysDir, "records")); err != nil {
		return 0, err
	}
	s.commits = []*mvcc.Memory{s.memory.Copy()}
	meta, err := mvcc.ReadMeta(s.View())
	return meta.Applied, err
}

func (s *keyStorage) Close() error { return nil }
