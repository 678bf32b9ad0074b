package znode

import (
	"strings"

	"zebu/proto"
)

const (
	// PrefetchSize is the number of nodes that [Tree.Prefetch] looks up together.
	PrefetchSize = 32
	// Prefetching costs more than it saves with fewer operations, or in a smaller tree.
	minPrefetch      = 4
	minPrefetchNodes = 2000
)

// Prefetch brings the nodes of the next n requests or transactions into the processor's cache, but
// at most PrefetchSize. operation returns the type and the body of each, which need not be valid.
//
// In a large tree, a lookup waits for memory three times in succession: for the slot of the index,
// the node, and its name. Prefetch does each of these steps for all nodes in a short loop, so that
// the processor waits for many at once.
func (t *Tree) Prefetch(n int, operation func(i int) (proto.OpCode, []byte)) {
	if n < minPrefetch || t.count < minPrefetchNodes {
		return
	}
	lookups := make([]lookup, 0, PrefetchSize)
	for i := range min(n, PrefetchSize) {
		switch op, body := operation(i); op {
		case proto.OpSetData, proto.OpDelete, proto.OpCreate, proto.OpCreate2, proto.OpGetData:
			d := proto.NewDecoder(body) // it begins with the path
			lookups = append(lookups, lookup{node: root, rest: strings.TrimPrefix(d.Str(), "/")})
		}
	}
	for len(lookups) > 0 {
		for i := range lookups {
			l := &lookups[i]
			var name string
			name, l.rest, _ = strings.Cut(l.rest, "/")
			l.hash = t.index.hash(l.node, name)
		}
		t.prefetchChildren(lookups)
		deeper := lookups[:0]
		for _, l := range lookups {
			if l.node != 0 && l.rest != "" {
				deeper = append(deeper, l)
			}
		}
		lookups = deeper
	}
}

// PrefetchTxns is like [Tree.Prefetch] for encoded transactions. txn may return nil.
func (t *Tree) PrefetchTxns(n int, txn func(i int) []byte) {
	t.Prefetch(n, func(i int) (proto.OpCode, []byte) {
		var hdr proto.TxnHeader
		d := proto.NewDecoder(txn(i))
		hdr.Decode(&d)
		return hdr.Type, d.Rest()
	})
}

// lookup is a path that Prefetch has followed up to a node.
type lookup struct {
	node uint32 // 0 if there is none
	hash uint64 // the next child's hash
	rest string // the path below that child
}

// prefetchChildren moves each lookup to its next child. It compares only hashes, so it can reach a
// wrong node. Node 0 is never used, but it can be read. The result only keeps the compiler from
// removing the reads.
//
//go:noinline
func (t *Tree) prefetchChildren(lookups []lookup) (sum uint32) {
	sum = t.index.prefetchSlots(lookups)
	for i := range lookups {
		lookups[i].node = t.index.firstWithHash(lookups[i].hash)
	}
	for i := range lookups {
		idx := lookups[i].node
		n := t.node(idx) // it can lie in three cache lines
		sum += uint32(len(n.payload)) + uint32(n.owner) + n.digest + t.gens[idx/chunkLen]
	}
	for i := range lookups {
		if p := t.node(lookups[i].node).payload; p != "" {
			sum += uint32(p[0])
		}
	}
	return sum
}

// prefetchSlots reads the slot at which each lookup starts. Its result has no meaning either.
//
//go:noinline
func (ix *index) prefetchSlots(lookups []lookup) (sum uint32) {
	for i := range lookups {
		h := lookups[i].hash
		if slots := ix.shard(h).slots; len(slots) > 0 {
			sum += uint32(slots[startPosition(slotOf(h, 0), uint32(len(slots)-1))])
		}
	}
	return sum
}

// prefetchPayloads reads the names and the data of PrefetchSize nodes from idx on, and returns the
// node after them. Data that was set at different times is scattered in memory, and a snapshot
// would wait for each.
//
//go:noinline
func (img *Image) prefetchPayloads(idx uint32) (next uint32, sum byte) {
	var payloads [PrefetchSize]string
	for i := 0; i < len(payloads) && idx != 0; i++ {
		n := img.node(idx)
		payloads[i] = n.payload
		idx, _ = img.after(n)
	}
	for _, p := range payloads {
		if p != "" {
			sum += p[0] + p[len(p)/2] + p[len(p)-1]
		}
	}
	return idx, sum
}

// firstWithHash returns the first node whose slot matches a hash, or 0.
func (ix *index) firstWithHash(h uint64) uint32 {
	slots := ix.shard(h).slots
	if len(slots) == 0 {
		return 0
	}
	want, mask := slotOf(h, 0), uint32(len(slots)-1)
	i := startPosition(want, mask)
	for slots[i] != 0 && slots[i]>>32 != want>>32 {
		i = (i + 1) & mask
	}
	return uint32(slots[i])
}
