package keyspace

import (
	"fmt"

	"zebu/backend"
	"zebu/internal/data/persist"
	"zebu/mvcc"
)

// KeySpace is an open key space in Badger.
type KeySpace struct {
	*persist.KeySpace
	backend *backend.Shared // its Storage
	store   *mvcc.Store     // its Store
}

// newKeySpace returns nil if p is nil.
func newKeySpace(p *persist.KeySpace) *KeySpace {
	if p == nil {
		return nil
	}
	return &KeySpace{KeySpace: p, backend: p.Storage.(*backend.Shared), store: p.Store}
}

// closeAtStop is like Close, but returns an error if Badger cannot write its last table. The next
// start then recovers the key space as after a crash. Badger keeps trying until the process ends.
// So a running server must use Close, or Badger could write into a new directory of the same name.
func (p *KeySpace) closeAtStop() error {
	select {
	case <-p.backend.FlushErrors(): //nolint:errcheck // Badger may have recovered since
	default:
	}
	closed := make(chan error, 1)
	go func() { closed <- p.Close() }()
	select {
	case err := <-closed:
		return err
	case err := <-p.backend.FlushErrors():
		return fmt.Errorf("close etcd storage: %w", err)
	}
}
