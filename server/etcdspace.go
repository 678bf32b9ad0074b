package server

import (
	"fmt"

	"zebu/backend"
	"zebu/mvcc"
)

// keySpace is an open key space: its directory and its keys.
type keySpace struct {
	dir     string
	backend *backend.Shared
	store   *mvcc.Store
}

func newKeySpace(dir string, b *backend.Backend) *keySpace {
	return &keySpace{dir: dir, backend: &backend.Shared{Backend: b}}
}

func (p *keySpace) close() error { return p.backend.Close() }

// closeAtStop is like close, but returns an error if Badger cannot write its last table. The next
// start then recovers the key space as after a crash. Badger keeps trying until the process ends.
// So a running server must use close, or Badger could write into a new directory of the same name.
func (p *keySpace) closeAtStop() error {
	select {
	case <-p.backend.FlushErrors(): //nolint:errcheck // Badger may have recovered since
	default:
	}
	closed := make(chan error, 1)
	go func() { closed <- p.close() }()
	select {
	case err := <-closed:
		return err
	case err := <-p.backend.FlushErrors():
		return fmt.Errorf("close etcd storage: %w", err)
	}
}

// sync makes all changes durable. The caller must be the only user of the key space.
func (p *keySpace) sync() error {
	if err := p.commit(p.store.ForceTake); err != nil {
		return err
	}
	_, err := p.backend.Sync()
	return err
}
