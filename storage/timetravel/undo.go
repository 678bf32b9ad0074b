package timetravel

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/backup"
	"zebu/znode"
)

// Undo selects the deletions of one client in a range of transactions. That client is the session
// or etcd user of the first transaction in the range.
type Undo struct {
	Before, Through proto.Zxid // the range excludes Before
	Path            string     // as in a [Selection] with Below
	Literal         bool       // as in a [Selection]
	Etcd            bool
	Ephemerals      bool // include ephemeral znodes
}

// Deleted has znodes or keys, each as it was immediately before its deletion. No single state has
// these, because other clients can write between two deletions.
type Deleted struct {
	Znodes     map[string]*Znode // with their ancestors
	Keys       map[string]*DeletedKey
	Ephemerals int64 // the number of omitted znodes
}

// Znode is a znode of an earlier state.
type Znode struct {
	Data       []byte
	ACL        []proto.ACL
	Stat       proto.Stat
	Owner      proto.SessionID
	Children   []string
	IsAncestor bool // it is in [Deleted] only because of a descendant
}

// ZnodeAt returns a znode without its children, or nil.
func ZnodeAt(tree *znode.Tree, name string) *Znode {
	n := tree.Lookup(name)
	if n == nil {
		return nil
	}
	z := &Znode{Data: n.Data(), ACL: tree.ACL(n), Owner: n.Owner()}
	tree.Stat(n, &z.Stat)
	return z
}

// SelectZnode limits a restore of s to one znode and its missing ancestors.
func (s *State) SelectZnode(name string) error {
	r := undoReader{state: s, Deleted: Deleted{Znodes: map[string]*Znode{}}}
	s.Deleted = &r.Deleted
	if n := ZnodeAt(s.Tree, name); n != nil {
		return r.addZnode(name, n)
	}
	return nil
}

// DeletedKey is a key whose value stays on disk for as long as possible.
type DeletedKey struct {
	revision int64
	loaded   *mvccpb.KeyValue
}

// KeyReader reads etcd keys, also at earlier revisions.
type KeyReader interface {
	Range(*pb.RangeRequest) (*pb.RangeResponse, error)
}

// DeletedAt returns a key that a revision has deleted.
func DeletedAt(revision int64) *DeletedKey { return &DeletedKey{revision: revision - 1} }

// Read returns the key from a store that has its revision, such as that of its [State].
func (k *DeletedKey) Read(store KeyReader, name string) (*mvccpb.KeyValue, error) {
	if k.loaded != nil {
		return k.loaded, nil
	}
	found, err := store.Range(&pb.RangeRequest{Key: []byte(name), Revision: k.revision})
	if err == nil && len(found.Kvs) == 0 {
		err = errors.New("not found")
	}
	if err != nil {
		return nil, fmt.Errorf("key %q at revision %d: %w", name, k.revision, err)
	}
	return found.Kvs[0], nil
}

// undoReader collects the deletions of an [Undo].
type undoReader struct {
	Undo
	Deleted
	names   Names
	state   *State
	memory  budget
	session *proto.SessionID // nil before the first transaction, like user
	user    *string
}

// Load returns a state with the field Deleted.
func (u Undo) Load(ctx context.Context, source Source, p backup.Progress) (_ *State, err error) {
	r := &undoReader{Undo: u, names: Selection{Path: u.Path, Literal: u.Literal, Below: true}.Names()}
	r.Znodes, r.Keys = map[string]*Znode{}, map[string]*DeletedKey{}
	if d, ok := source.(*dataDir); ok {
		r.memory.limit = d.live.MaxBytes
		if source, err = r.narrow(ctx, *d); err != nil {
			return nil, err
		}
	}
	if r.state, err = source.State(ctx, backup.Target{Zxid: &u.Before}, u.Etcd, p); err != nil {
		return nil, err
	}
	apply := r.applyToZnodes
	if u.Etcd {
		apply = r.applyToKeys
	}
	if err := replay(ctx, source, u.Before, u.Through, apply); err != nil {
		return nil, errors.Join(err, r.state.Close())
	}
	r.state.Deleted = &r.Deleted
	return r.state, nil
}

// narrow returns a source whose trees have only the deleted znodes and their ancestors.
func (r *undoReader) narrow(ctx context.Context, d dataDir) (Source, error) {
	if r.Etcd {
		return &d, nil
	}
	only, memory := map[string]bool{"": true, "/": true}, r.memory
	d.live.only = only
	return &d, replay(ctx, &d, r.Before, r.Through, func(rec *storage.Record) error {
		for _, name := range r.deletedZnodes(rec) {
			for ; !only[name] && memory.add(entrySize+len(name)) == nil; name = path.Dir(name) {
				only[name] = true
			}
		}
		return memory.add(0)
	})
}

// deletedZnodes returns the selected paths that a transaction deletes.
func (r *undoReader) deletedZnodes(rec *storage.Record) (names []string) {
	if r.session == nil {
		r.session = new(rec.Header.ClientID)
	}
	if rec.Header.ClientID != *r.session {
		return nil
	}
	for _, op := range operations(rec) {
		if op.Type == proto.OpDelete {
			d := proto.NewDecoder(op.Data)
			if name := d.Str(); r.names.Has(name) {
				names = append(names, strings.Clone(name))
			}
		}
	}
	return names
}

// operations returns the operations of a transaction, or none if it has failed.
func operations(rec *storage.Record) []proto.SubTxn {
	multi := proto.MultiTxn{Txns: []proto.SubTxn{{Type: rec.Header.Type, Data: rec.Body}}}
	if rec.Header.Type == proto.OpMulti {
		multi.Decode(new(proto.NewDecoder(rec.Body)))
	}
	for _, op := range multi.Txns {
		if op.Type == proto.OpError {
			return nil
		}
	}
	return multi.Txns
}

func (r *undoReader) applyToZnodes(rec *storage.Record) error {
	for _, name := range r.deletedZnodes(rec) {
		switch n := ZnodeAt(r.state.Tree, name); {
		case n == nil: // the same multi creates it
		case n.Stat.EphemeralOwner != 0 && !r.Undo.Ephemerals:
			r.Deleted.Ephemerals++
		default:
			if err := r.addZnode(name, n); err != nil {
				return err
			}
		}
	}
	return r.state.applyToTree(rec)
}

// addZnode adds a znode and its ancestors. If a path is deleted twice, the first deletion counts.
func (r *undoReader) addZnode(name string, n *Znode) error {
	old, dir := r.Znodes[name], path.Dir(name)
	switch {
	case old != nil && (n.IsAncestor || !old.IsAncestor):
		return nil
	case old != nil:
		n.Children = old.Children
	case name != "/":
		parent := ZnodeAt(r.state.Tree, dir)
		parent.IsAncestor = true
		if err := r.addZnode(dir, parent); err != nil {
			return err
		}
		r.Znodes[dir].Children = append(r.Znodes[dir].Children, path.Base(name))
	}
	r.Znodes[name] = n
	return r.memory.add(entrySize + len(name) + len(n.Data))
}

func (r *undoReader) applyToKeys(rec *storage.Record) error {
	if rec.Header.Type != proto.OpEtcd {
		return nil
	}
	d := proto.NewDecoder(rec.Body)
	record, err := mvcc.DecodeRecord(d.Buf())
	if err != nil {
		return err
	}
	if r.user == nil {
		r.user = new(strings.Clone(record.User))
	}
	if _, ok := record.Request.(*pb.CompactionRequest); ok {
		if err := r.loadKeys(); err != nil {
			return err
		}
	}
	result, err := r.state.applyToKeys(rec)
	if _, endsLease := record.Request.(*pb.LeaseRevokeRequest); endsLease || record.User != *r.user {
		return err
	}
	for _, e := range result.Events {
		name := string(e.Kv.Key)
		if e.Type == mvccpb.DELETE && r.names.Has(name) && r.Keys[name] == nil {
			r.Keys[name] = DeletedAt(result.Revision)
		}
	}
	return err
}

// loadKeys reads the values into memory, before a compaction removes them.
func (r *undoReader) loadKeys() (err error) {
	memory := r.memory
	for name, k := range r.Keys {
		if k.loaded, err = k.Read(r.state.Keys, name); err != nil {
			return err
		}
		if err := memory.add(len(k.loaded.Value)); err != nil {
			return err
		}
	}
	return nil
}
