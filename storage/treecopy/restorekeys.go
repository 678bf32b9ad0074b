package treecopy

// A restore of etcd keys does not use the tree of a copy, because it selects keys by any prefix,
// and checks their revisions.

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/storage/timetravel"
)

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
	var removals []change
	for _, key := range slices.Sorted(maps.Keys(current)) {
		m.count.extra.Add(1)
		if kv := current[key]; m.o.Delete && kv.Lease == 0 {
			removals = append(removals, change{kind: remove, path: key, revision: kv.ModRevision})
		}
	}
	return m.commit(ctx, removals)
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
		end := rangeEnd(r)
		if r.End == r.Key+"\x00" { // a permission for one key does not cover a range
			end = ""
		}
		err := e.scan(ctx, r.Key, end, nil, func(kv *mvccpb.KeyValue) { all[string(kv.Key)] = kv })
		if err != nil {
			return nil, &EndError{Destination: true, Err: err}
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
	var changes []change
	for _, v := range visits {
		ch := change{kind: create, path: v.path, data: v.src.data}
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
	return m.commit(ctx, changes)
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
