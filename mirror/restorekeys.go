package mirror

// A restore of etcd keys does not use the tree of a copy, because it selects keys by any prefix,
// and checks their revisions.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/internal/data/timetravel"
)

// keyChange is a change of a key. Its path is the whole key.
type keyChange struct {
	change
	revision int64 // the key's ModRevision when it was compared; 0 if it did not exist
}

func rangeEnd(r timetravel.Range) string { return cmp.Or(r.End, "\x00") }

func (s *Saved) countKeys(names timetravel.Names) (n int64, err error) {
	for _, r := range names {
		q := pb.RangeRequest{Key: []byte(r.Key), RangeEnd: []byte(rangeEnd(r)), CountOnly: true}
		found, err := s.Keys.Range(&q)
		if err != nil {
			return 0, err
		}
		n += found.Count
	}
	return n, nil
}

// restoreKeys restores all keys. It deletes only after it has written the others.
func (m *Mirror) restoreKeys(ctx context.Context, e *etcdStore) error {
	if m.isUndo() {
		return m.restoreDeletedKeys(ctx, e)
	}
	from, to := keysAt(m.o.Source.Root), keysAt(m.o.Destination.Root)
	total, err := m.saved.countKeys(from)
	if err != nil {
		return err
	}
	m.count.total.Store(total)
	current, err := e.listKeys(ctx, to)
	if err != nil {
		return err
	}
	for _, r := range from {
		q := pb.RangeRequest{Key: []byte(r.Key), RangeEnd: []byte(rangeEnd(r)), Limit: etcdOps}
		for more := true; more; {
			page, err := m.saved.Keys.Range(&q)
			if err == nil {
				err = m.restorePage(ctx, e, page.Kvs, current)
			}
			if err != nil {
				return err
			}
			more = page.More
			if more {
				q.Key = append(bytes.Clone(page.Kvs[len(page.Kvs)-1].Key), 0)
			}
		}
	}
	var removals []keyChange
	for _, key := range slices.Sorted(maps.Keys(current)) {
		m.count.extra.Add(1)
		if kv := current[key]; m.o.Delete && kv.Lease == 0 {
			removals = append(removals, keyChange{change{kind: remove, path: key}, kv.ModRevision})
		}
	}
	return m.commitKeys(ctx, e, removals)
}

func (m *Mirror) restoreDeletedKeys(ctx context.Context, e *etcdStore) error {
	keys := m.saved.Deleted.Keys
	m.count.total.Store(int64(len(keys)))
	var page []*mvccpb.KeyValue
	size := 0
	for _, name := range slices.Sorted(maps.Keys(keys)) {
		kv, err := keys[name].Read(m.saved.Keys, name)
		if err != nil {
			return err
		}
		page, size = append(page, kv), size+len(kv.Value)
		if len(page) == etcdOps || size > batchBytes {
			if err := m.restorePage(ctx, e, page, nil); err != nil {
				return err
			}
			page, size = nil, 0
		}
	}
	return m.restorePage(ctx, e, page, nil)
}

// listKeys returns the keys of a set, without their values.
func (e *etcdStore) listKeys(
	ctx context.Context, names timetravel.Names,
) (map[string]*mvccpb.KeyValue, error) {
	all := map[string]*mvccpb.KeyValue{}
	for _, r := range names {
		o := []clientv3.OpOption{clientv3.WithKeysOnly(), clientv3.WithLimit(pageSize)}
		if r.End != r.Key+"\x00" { // a permission for one key does not cover a range
			o = append(o, clientv3.WithRange(rangeEnd(r)))
		}
		for from, more := r.Key, true; more; {
			page, err := e.get(ctx, from, o...)
			if err != nil {
				return nil, &EndError{Destination: true, Err: err}
			}
			for _, kv := range page.Kvs {
				all[string(kv.Key)], from = kv, string(kv.Key)+"\x00"
			}
			more = page.More && len(page.Kvs) > 0
		}
	}
	return all, nil
}

// restorePage restores some saved keys, and removes them from current. If that is nil, any of them
// may exist.
func (m *Mirror) restorePage(
	ctx context.Context, e *etcdStore, saved []*mvccpb.KeyValue,
	current map[string]*mvccpb.KeyValue,
) error {
	from, to := strings.TrimSuffix(m.o.Source.Root, "*"), strings.TrimSuffix(e.prefix, "*")
	var visits, existing []*visit
	for _, kv := range saved {
		m.count.visited.Add(1)
		v := &visit{path: to + string(kv.Key[len(from):]), src: &node{data: kv.Value}}
		_, exists := current[v.path]
		delete(current, v.path)
		if kv.Lease != 0 && !m.o.Ephemerals {
			m.count.ephemerals.Add(1)
			continue
		}
		m.count.bytes.Add(int64(len(kv.Value)))
		visits = append(visits, v)
		if exists || current == nil {
			existing = append(existing, v)
		}
	}
	if err := m.forEach(ctx, existing, e.readKey); err != nil {
		return err
	}
	var changes []keyChange
	for _, v := range visits {
		ch := keyChange{change: change{kind: create, path: v.path, data: v.src.data}}
		switch {
		case v.err != nil:
			m.fail(v.path, v.err)
		case v.dst == nil:
			changes = append(changes, ch)
		case bytes.Equal(v.src.data, v.dst.data):
		case v.dst.ephemeral || !m.saved.Overwrite: // a put would take the key from its lease
			m.keep(v.path)
		default:
			ch.kind, ch.revision = setData, v.dst.revision
			changes = append(changes, ch)
		}
	}
	return m.commitKeys(ctx, e, changes)
}

// readKey reads the key of a visit as its destination.
func (e *etcdStore) readKey(ctx context.Context, v *visit) error {
	r, err := e.get(ctx, v.path)
	if err == nil && len(r.Kvs) > 0 {
		kv := r.Kvs[0]
		v.dst = &node{data: kv.Value, ephemeral: kv.Lease != 0, revision: kv.ModRevision}
		v.releaseData()
	}
	return err
}

// commitKeys writes changes and counts them. In a dry run, it reports them instead.
func (m *Mirror) commitKeys(ctx context.Context, e *etcdStore, changes []keyChange) error {
	for len(changes) > 0 {
		n, size := 1, changes[0].size()
		for ; n < min(len(changes), etcdOps) && size+changes[n].size() <= batchBytes/2; n++ {
			size += changes[n].size()
		}
		if err := m.commitKeyBatch(ctx, e, changes[:n]); err != nil {
			return err
		}
		changes = changes[n:]
	}
	return nil
}

// commitKeyBatch makes changes in one transaction, or one by one if that fails.
func (m *Mirror) commitKeyBatch(ctx context.Context, e *etcdStore, batch []keyChange) (err error) {
	if !m.o.DryRun {
		err = e.writeUnchanged(ctx, batch)
	}
	switch {
	case err == nil:
		for i := range batch {
			m.countChange(&batch[i].change)
			if m.o.DryRun {
				m.reportStep(stepNames[batch[i].kind][0], batch[i].path)
			}
		}
	case !errors.As(err, new(*nodeError)):
		return err
	case len(batch) == 1:
		m.fail(batch[0].path, fmt.Errorf("destination: %w", err))
	default:
		for i := range batch {
			if err := m.commitKeyBatch(ctx, e, batch[i:i+1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeUnchanged makes changes if no key has changed since it was compared.
func (e *etcdStore) writeUnchanged(ctx context.Context, batch []keyChange) error {
	var unchanged []clientv3.Cmp
	var ops []clientv3.Op
	for _, ch := range batch {
		op := clientv3.OpPut(ch.path, string(ch.data))
		if ch.kind == remove {
			op = clientv3.OpDelete(ch.path)
		}
		ops = append(ops, op)
		revision := clientv3.ModRevision(ch.path)
		unchanged = append(unchanged, clientv3.Compare(revision, "=", ch.revision))
	}
	var r *clientv3.TxnResponse
	err := e.do(ctx, func(ctx context.Context) (err error) {
		r, err = e.c.Txn(ctx).If(unchanged...).Then(ops...).Commit()
		return err
	})
	if err != nil || r.Succeeded {
		return err
	}
	if ch := batch[0]; len(batch) == 1 { // perhaps only the reply to an earlier attempt was lost
		v := visit{path: ch.path}
		if err := e.readKey(ctx, &v); err != nil {
			return err
		}
		written := ch.kind != remove && v.dst != nil && bytes.Equal(v.dst.data, ch.data)
		if written || (ch.kind == remove && v.dst == nil) {
			return nil
		}
	}
	return &nodeError{ErrChanged}
}
