package mvcc

import (
	"encoding/binary"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// A range without values is answered from the index. Only keys that have changed since the revision
// of the request are read from the storage. Kubernetes asks for all keys of a resource, which may
// be millions. So the selection shares the bytes of the keys with the index, and has only about a
// dozen bytes of its own for each key.

// keyRun has the selected keys of one leaf of the index.
type keyRun struct {
	keyData
	// fields has uvarints for each key: its offset plus 1, the create revision, the revision, the
	// version number and the lease. A single 0 stands for the next of [Read.versions].
	fields []byte
}

// isFromIndex reports whether a request is answered without values.
func isFromIndex(r *pb.RangeRequest) bool {
	return r.KeysOnly && r.SortTarget != pb.RangeRequest_VALUE && !isRanked(r)
}

// selectKeys is [Read.selectNext] for such a request.
func (r *Read) selectKeys(n int) {
	x := &r.walk.store.index
	var fields []byte
	r.walk.step(n, func(keys *keyData, offsets []int, entries []entry) bool {
		fields = fields[:0]
		for i := 0; i < len(entries) && r.selected < r.wanted; i++ {
			e := &entries[i]
			v, ok := x.find(e, r.walk.rev)
			if !ok {
				continue
			}
			r.selected++
			if v != e.last {
				fields, r.versions = append(fields, 0), append(r.versions, v)
				continue
			}
			fields = binary.AppendUvarint(fields, uint64(offsets[i]+1))
			for _, field := range [...]int64{e.created, v.main, e.number, int64(e.lease)} {
				fields = binary.AppendUvarint(fields, uint64(field))
			}
		}
		if len(fields) > 0 {
			r.keys = append(r.keys, keyRun{*keys, slices.Clone(fields)})
		}
		return r.selected < r.wanted
	})
}

// cursor is a place among the selected keys of a [Read]. The zero cursor is at the first key.
type cursor struct {
	keys       int // keys before it
	versions   int // elements of [Read.versions] before it
	run, field int // the position in [Read.keys]
}

// next returns the key at a cursor, and advances the cursor. It calls get unless the index had all
// that the request needs.
func (r *Read) next(
	at *cursor, get func(version) (*mvccpb.KeyValue, error),
) (*mvccpb.KeyValue, error) {
	var kv mvccpb.KeyValue
	if v, mustRead := r.advance(at, &kv); mustRead {
		return get(v)
	}
	return new(kv), nil
}

// advance moves a cursor past a key. It either returns the version to read, or fills in kv, whose
// Key it reuses.
func (r *Read) advance(at *cursor, kv *mvccpb.KeyValue) (v version, mustRead bool) {
	at.keys++
	if r.keys != nil {
		if at.field == len(r.keys[at.run].fields) {
			at.run, at.field = at.run+1, 0
		}
		run := &r.keys[at.run]
		field := func() int64 {
			n, width := binary.Uvarint(run.fields[at.field:])
			at.field += width
			return int64(n)
		}
		if offset := int(field()) - 1; offset >= 0 {
			kv.Key = run.appendKey(kv.Key[:0], offset)
			kv.CreateRevision, kv.ModRevision = field(), field()
			kv.Version, kv.Lease = field(), field()
			return version{}, false
		}
	}
	at.versions++
	return r.versions[at.versions-1], true
}

// encodeKeys returns the first n keys without values, as the field Kvs of a RangeResponse. It first
// finds out their size, so that it allocates once.
func (r *Read) encodeKeys(n int, grow func(int) error) (encoded []byte, err error) {
	var indexed mvccpb.KeyValue
	var stored []*mvccpb.KeyValue // for each of r.versions
	total := 0
	for at := (cursor{}); at.keys < n; {
		kv := &indexed
		if v, mustRead := r.advance(&at, kv); mustRead {
			if kv, err = r.get(v); err != nil {
				return nil, err
			}
			kv.Value = nil
			stored = append(stored, kv)
		}
		size := kv.Size()
		size += 1 + uvarintLen(size)
		if err := grow(size); err != nil {
			return nil, err
		}
		total += size
	}
	encoded = make([]byte, 0, total)
	filled := pauser{grow: grow}
	for at := (cursor{}); at.keys < n; {
		kv := &indexed
		if _, mustRead := r.advance(&at, kv); mustRead {
			kv = stored[at.versions-1]
		}
		size := kv.Size()
		if err := filled.add(size); err != nil {
			return nil, err
		}
		encoded = binary.AppendUvarint(append(encoded, kvsTag), uint64(size))
		encoded = encoded[:len(encoded)+size]
		if _, err := kv.MarshalToSizedBuffer(encoded); err != nil { // fills the end
			return nil, err
		}
	}
	return encoded, nil
}
