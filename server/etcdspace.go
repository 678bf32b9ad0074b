package server

import (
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

// sync makes all changes durable. The caller must be the only user of the key space.
func (p *keySpace) sync() error {
	if err := p.commit(p.store.ForceTake); err != nil {
		return err
	}
	_, err := p.backend.Sync()
	return err
}
