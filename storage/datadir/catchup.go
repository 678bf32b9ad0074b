package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/storage/replicastore"
)

// Import is an imported snapshot of etcd that no server has used, and that can still take the later
// entries of etcd's log.
//
// Each entry takes one zxid. So the keys themselves say where to continue after a crash, and
// members that reach the same entry from the same snapshot have the same zxid and origin. From the
// first Apply until Complete the directory has no snapshot file, so that no server takes it for a
// history.
type Import struct {
	Keys *replicastore.OpenKeys // set by Open

	cfg   *conf.Config
	index uint64     // Raft's index of etcd's snapshot
	zxid  proto.Zxid // the zxid at that index
	keys  *replicastore.Keys
	store *storage.Store
}

// raftIndexFormat ends with a minimum number of voters, which only zebu 0.6.0 reads.
const raftIndexFormat = "%d %x %d\n"

func raftIndexPath(cfg *conf.Config) string {
	return filepath.Join(VersionDir(cfg.DataDir), filenames.RaftIndex)
}

// recordRaftIndex makes a new directory an [Import]. The snapshot has been verified.
func recordRaftIndex(cfg *conf.Config, snapshot string, z proto.Zxid) error {
	db, err := bbolt.Open(snapshot, 0, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error {
		index := tx.Bucket([]byte("meta")).Get([]byte("consistent_index"))
		if len(index) != 8 {
			return nil
		}
		text := fmt.Appendf(nil, raftIndexFormat, binary.BigEndian.Uint64(index), uint64(z), 0)
		return vfs.ReplaceFile(vfs.OS, raftIndexPath(cfg), text)
	})
}

// FindImport returns the import in the dataDir of cfg, or nil if there is none.
func FindImport(cfg *conf.Config) (*Import, error) {
	im := &Import{cfg: cfg}
	text, err := os.ReadFile(raftIndexPath(cfg))
	if errors.Is(err, fs.ErrNotExist) || im.find(filenames.Log) != nil {
		return nil, nil
	}
	if err == nil {
		_, err = fmt.Sscanf(string(text), raftIndexFormat, &im.index, &im.zxid, new(int))
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", raftIndexPath(cfg), err)
	}
	return im, nil
}

func (im *Import) find(prefix string) []string {
	names, _ := fs.Glob(os.DirFS(VersionDir(im.cfg.DataDir)), prefix+"*")
	return names
}

// ID is the same for all imports of one snapshot.
func (im *Import) ID() uint64 { return uint64(im.zxid) }

// FenceID is the member id in the alarms that fence etcd for this import. It is odd.
func (im *Import) FenceID() uint64 { return im.ID() | 1 }

// HasEntries reports whether the open keys have entries of etcd's log.
func (im *Import) HasEntries() bool { return im.Index() > im.index }

// IsComplete reports whether a server can start with the directory.
func (im *Import) IsComplete() bool { return im.find(filenames.Snapshot) != nil }

// IsUnchanged reports whether Apply has never been called on the directory.
func (im *Import) IsUnchanged() bool {
	return im.find(fmt.Sprintf("%s%x", filenames.Snapshot, im.ID())) != nil
}

// Index returns Raft's index of the last entry in the open keys.
func (im *Import) Index() uint64 { return im.index + uint64(im.Keys.Store.Applied()-im.zxid) }

// SyncedIndex returns the index at the last Sync. Another process may have the import open.
func (im *Import) SyncedIndex() (uint64, error) {
	z, err := keysOf(im.cfg).SyncedAt()
	return im.index + uint64(z-im.zxid), err
}

// Open locks the directory and loads the keys.
func (im *Import) Open(users *etcdauth.Keeper, log *zap.Logger) (err error) {
	options := StorageOptions(im.cfg, log)
	options.NoSync = false
	if im.store, err = storage.Open(options); err != nil {
		return err
	}
	opt := mvcc.Options{Quota: im.cfg.Etcd.Quota, Authority: users.Authority}
	im.keys = replicastore.BadgerKeys(im.cfg.DataDir, opt, log)
	if im.Keys, err = im.keys.OpenCurrent(); err != nil {
		return errors.Join(err, im.store.Close())
	}
	return nil
}

// HandOver unlocks the directory, and leaves the keys to the caller. They are nil if the import is
// not open.
func (im *Import) HandOver() (keys *replicastore.OpenKeys, err error) {
	if im.Keys != nil {
		keys, im.Keys, err = im.Keys, nil, im.store.Close()
	}
	return keys, err
}

// Close closes the import if it is open.
func (im *Import) Close() error {
	keys, err := im.HandOver()
	if keys != nil {
		err = errors.Join(err, keys.Close())
	}
	return err
}

// Apply applies the entries after [Import.Index].
func (im *Import) Apply(entries []mvcc.Record) error {
	if _, err := os.Stat(raftIndexPath(im.cfg)); err != nil {
		return fmt.Errorf("the import has been removed: %w", err)
	}
	for _, name := range im.find(filenames.Snapshot) {
		dir := VersionDir(im.cfg.DataDir)
		if err := errors.Join(os.Remove(filepath.Join(dir, name)), vfs.OS.SyncDir(dir)); err != nil {
			return err
		}
	}
	store := im.Keys.Store
	if err := (etcdSource{writes: entries}).replay(im.Keys, store.Applied()); err != nil {
		return err
	}
	const deletions = 1000
	store.CompactStep(deletions) // a long wait must not fill the quota
	return im.Keys.Commit()
}

// Sync makes the applied entries durable.
func (im *Import) Sync() error { return im.keys.Use(im.Keys) }

// Complete makes the state of the keys the origin of a history.
func (im *Import) Complete() error {
	if err := im.Sync(); err != nil {
		return err
	}
	rep, err := firstState(im.cfg, im.Keys.Store.Applied())
	if err == nil {
		_, err = im.store.WriteSnapshot(rep.Image())
	}
	return err
}

// Finish makes it an ordinary data directory.
func (im *Import) Finish() error {
	return errors.Join(removeIncompleteImports(im.cfg.DataDir), os.Remove(raftIndexPath(im.cfg)))
}
