package replicastore

import (
	"crypto/rand"
	"sync"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/backend"
	"zebu/storage/filenames"
)

// BadgerKeys returns the etcd keys in a data directory on this machine. Their storages are of the
// type *[backend.Shared].
func BadgerKeys(dataDir string, opt mvcc.Options, log *zap.Logger) *Keys {
	opt.Background = func(task func()) (wait func()) {
		var done sync.WaitGroup
		done.Go(task)
		return done.Wait
	}
	return &Keys{
		FS:      vfs.OS,
		Dir:     filenames.Dir(dataDir),
		Engine:  badger{log.Named("etcd")},
		Options: opt,
	}
}

// badger is the [Engine] of a server.
type badger struct{ log *zap.Logger }

func (b badger) Open(dir string) (Storage, error) {
	db, err := backend.Open(dir, b.log)
	if err != nil {
		return nil, err
	}
	return &backend.Shared{Backend: db}, nil
}

func (badger) Inspect(dir string) (Summary, error) {
	c, err := backend.Inspect(dir)
	return Summary{Applied: c.Applied, Empty: c.Empty}, err
}

func (badger) Salvage(dir string) (mvcc.View, map[string]bool, error) {
	return backend.Salvage(dir)
}

func (badger) Remove(dir string) error { return backend.Remove(dir) }

func (badger) NewID() string { return rand.Text() }
