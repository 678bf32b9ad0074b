package keyspace

import (
	"fmt"

	"zebu/storage/backend"
	"zebu/storage/replicastore"
)

// backendOf returns the storage of open keys. In a server, that is always Badger.
func backendOf(p *replicastore.OpenKeys) *backend.Shared { return p.Storage.(*backend.Shared) }

// closeAtStop is like p.Close, but returns an error if Badger cannot write its last table. The next
// start then recovers the key space as after a crash. Badger keeps trying until the process ends.
// So a running server must use Close, or Badger could write into a new directory of the same name.
func closeAtStop(p *replicastore.OpenKeys) error {
	select {
	case <-backendOf(p).FlushErrors(): //nolint:errcheck // Badger may have recovered since
	default:
	}
	closed := make(chan error, 1)
	go func() { closed <- p.Close() }()
	select {
	case err := <-closed:
		return err
	case err := <-backendOf(p).FlushErrors():
		return fmt.Errorf("close etcd storage: %w", err)
	}
}
