package server

import (
	"bufio"
	"errors"
	"io/fs"

	"zebu/internal/history"
	"zebu/proto"
	"zebu/storage"
)

// These functions forward to package history, for callers that do not use it yet.

func (e *etcd) wasCreated() bool {
	_, err := e.keys.CurrentDir()
	return !errors.Is(err, history.ErrNoKeys)
}

func (e *etcd) setCreated() error { return nil }

func (e *etcd) current() (dir string, synced proto.Zxid, err error) {
	if dir, err = e.keys.CurrentDir(); errors.Is(err, history.ErrNoKeys) {
		err = fs.ErrNotExist
	}
	return dir, 0, err
}

func (e *etcd) create(z proto.Zxid) (string, error) {
	p, err := e.keys.Create(z, nil)
	if err != nil {
		return "", err
	}
	return p.Dir, p.Close()
}

func (e *etcd) open(dir string) (*keySpace, error) {
	p, err := e.keys.Open(dir)
	return newKeySpace(p), err
}

func (e *etcd) makeCurrent(p *keySpace) error { return e.keys.Use(p.KeySpace) }

func (p *keySpace) close() error { return p.Close() }

func (e *etcd) receive(r *bufio.Reader, z proto.Zxid) (*keySpace, error) {
	p, err := e.keys.Receive(r, z)
	return newKeySpace(p), err
}

func readEpochs(store *storage.Store, _ string, last proto.Epoch) (accepted, current proto.Epoch, err error) {
	return history.Epochs(store, last)
}
