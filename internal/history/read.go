package history

import (
	"errors"
	"io"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
)

// Read returns all that a stopped server has logged, for commands that make something new of it.
// The store must use a [vfs.ReadOnly] file system. Damaged logs are an error, and so are keys that
// do not belong to them. The caller must close Recovered.Keys.
//
// The Store of the keys has all etcd transactions of the logs, also those that may not have been
// committed. Changes that its Storage lacks are only in memory, as batches that have not been taken.
// The keys of a member can be ahead of its replica.
func (h *History) Read() (*Recovered, error) {
	r := &recovery{h: h, keepFiles: true}
	if err := r.read(); err != nil {
		r.Keys = nil
		return nil, errors.Join(err, r.closeUnused())
	}
	return &r.Recovered, nil
}

func (r *recovery) read() error {
	if r.h.Keys != nil {
		r.openCurrent()
	}
	if err := r.readLog(); err != nil {
		return err
	}
	if err := r.readEpochs(); err != nil || r.h.Keys == nil {
		return err
	}
	p, err := r.match()
	if err != nil {
		return err
	}
	if p.from != nil {
		r.Keys = p.from.space
	} else {
		r.Keys = &KeySpace{Storage: noStorage{}}
		if r.Keys.Store, err = mvcc.Open(r.Keys.Storage, r.h.Keys.Options); err != nil {
			return err
		}
	}
	store := r.Keys.Store
	err = r.catchUp(store, func(t replica.EtcdTxn) error {
		_, err := store.Apply(t.Zxid, t.Record)
		return err
	})
	if err != nil {
		return err
	}
	r.Replica.AttachEtcd(store)
	return errors.Join(r.Replica.ConfirmEtcd(r.Replica.EtcdWaiting()), r.closeUnused())
}

// noStorage is an empty [Storage] that cannot be written.
type noStorage struct{}

func (noStorage) View() mvcc.View                     { return new(mvcc.Memory).View() }
func (noStorage) Commit(*mvcc.Batch) error            { return ErrNoKeys }
func (noStorage) Import(io.Reader) (mvcc.Meta, error) { return mvcc.Meta{}, ErrNoKeys }
func (noStorage) Sync() (proto.Zxid, error)           { return 0, ErrNoKeys }
func (noStorage) Close() error                        { return nil }
