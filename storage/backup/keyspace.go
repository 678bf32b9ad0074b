package backup

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/golang/snappy"
	"go.uber.org/zap"

	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/backend"
)

const tempDirPattern = "zebu-restore-*"

// Changes are written when there are this many, or this many bytes of them.
const (
	batchChanges = 4096
	batchBytes   = 1 << 20
)

// openBackend is a variable for tests.
var openBackend = backend.Open

// keyStorage is a [backend.Shared], or [noKeys].
type keyStorage interface {
	mvcc.Storage
	Import(image io.Reader) (mvcc.Meta, error)
	Commit(b *mvcc.Batch) error
	Close() error
}

// noKeys is the storage of a build without a backend. It takes only one record, because a backup
// without etcd content has only the meta record.
type noKeys struct {
	mvcc.Memory
	only    string // the key of that record
	refusal error
}

func (n *noKeys) Import(r io.Reader) (mvcc.Meta, error) { return mvcc.ReadImage(r, n.Commit) }
func (n *noKeys) Close() error                          { return nil }

func (n *noKeys) Commit(b *mvcc.Batch) error {
	for _, op := range b.Ops {
		n.only = cmp.Or(n.only, string(op.Key))
		if n.only != string(op.Key) {
			return n.refusal
		}
	}
	n.Memory.Commit(b)
	return nil
}

// keySpace is an etcd key space in a temporary directory.
type keySpace struct {
	dir     string
	backend keyStorage
	store   *mvcc.Store // nil before open
}

func newKeySpace() (*keySpace, error) {
	dir, err := vfs.MkdirTemp(tempDirPattern)
	if err != nil {
		return nil, err
	}
	b, err := openBackend(filepath.Join(dir, "etcd"), zap.NewNop())
	if errors.Is(err, errors.ErrUnsupported) {
		return &keySpace{dir: dir, backend: &noKeys{refusal: err}}, nil
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return &keySpace{dir: dir, backend: &backend.Shared{Backend: b}}, nil
}

// load reads a compressed image.
func (k *keySpace) load(r io.Reader) error {
	_, err := k.backend.Import(snappy.NewReader(r))
	return err
}

// open opens the store. It needs the users, because the log also has writes that were not
// permitted.
func (k *keySpace) open() error {
	users, err := etcdauth.New(etcdauth.Options{})
	if err != nil {
		return err
	}
	k.store, err = mvcc.Open(k.backend, mvcc.Options{Quota: -1, Authority: users.Authority})
	return err
}

func (k *keySpace) commitIfFull() error {
	if n, bytes := k.store.BatchSize(); n < batchChanges && bytes < batchBytes {
		return nil
	}
	return k.commit()
}

// commit writes all changes, and deletes the revisions that are compacted.
func (k *keySpace) commit() error {
	for {
		for b := k.store.TakeBatch(); b != nil; b = k.store.TakeBatch() {
			if err := k.backend.Commit(b); err != nil {
				return err
			}
			k.store.BatchCommitted(b)
		}
		if !k.store.Compacting() {
			return nil
		}
		k.store.CompactStep(batchChanges)
	}
}

// contents passes all committed records to c.
func (k *keySpace) contents(c mvcc.Contents) error {
	view := k.backend.View()
	defer view.Close()
	_, err := mvcc.ReadContents(view, c)
	return err
}

func (k *keySpace) close() error { return errors.Join(k.backend.Close(), os.RemoveAll(k.dir)) }
