package znode

import "hash/maphash"

// recordTable finds the record of a path. It is a hash table with chaining through the records,
// which keep their hashes. A write hashes its path twice, where a map would do it four times.
type recordTable struct {
	seed    maphash.Seed
	buckets []*record // the length is a power of two
	count   int
}

func newRecordTable() recordTable {
	return recordTable{seed: maphash.MakeSeed(), buckets: make([]*record, 256)}
}

func (t *recordTable) hash(path string) uint64 { return maphash.String(t.seed, path) }

func (t *recordTable) bucket(hash uint64) **record {
	return &t.buckets[hash&uint64(len(t.buckets)-1)]
}

// get returns the record of a path, or nil.
func (t *recordTable) get(path string) *record {
	if t.count == 0 {
		return nil
	}
	return t.find(path, t.hash(path))
}

// find is get for a caller that has the hash.
func (t *recordTable) find(path string, hash uint64) *record {
	r := *t.bucket(hash)
	for r != nil && (r.hash != hash || r.path() != path) {
		r = r.chain
	}
	return r
}

// add adds a record whose hash is set. The table must have none with the same path.
func (t *recordTable) add(r *record) {
	if 2*t.count >= len(t.buckets) {
		t.grow()
	}
	t.link(r)
	t.count++
}

func (t *recordTable) link(r *record) {
	first := t.bucket(r.hash)
	r.chain, *first = *first, r
}

func (t *recordTable) grow() {
	old := t.buckets
	t.buckets = make([]*record, 2*len(old))
	for _, r := range old {
		for r != nil {
			next := r.chain
			t.link(r)
			r = next
		}
	}
}

// remove removes a record that the table has.
func (t *recordTable) remove(r *record) {
	at := t.bucket(r.hash)
	for *at != r {
		at = &(*at).chain
	}
	*at, r.chain = r.chain, nil
	t.count--
}
