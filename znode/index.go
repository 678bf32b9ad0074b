package znode

import "hash/maphash"

const (
	shardBits = 10
	minSlots  = 8
)

// index finds a node by its parent and name. It is an open-addressing hash table with 2^shardBits
// shards. Only one shard grows at a time, so with a million nodes no request waits for a rehash of
// all. The hash has a random seed, so that clients cannot choose names that collide. No result
// depends on the order of the index.
type index struct {
	seed   maphash.Seed
	shards [1 << shardBits]shard
}

// shard is one hash table. A slot holds a node number in its low 32 bits and 32 bits of the node's
// hash in its high bits. A lookup reads a node, which costs cache misses, only if these hash bits
// match. Growing the table reads no nodes. An empty slot is 0, which is not a valid node number.
// The length of slots is a power of two.
type shard struct {
	slots []uint64
	used  uint32
}

func newIndex() *index { return &index{seed: maphash.MakeSeed()} }

func (ix *index) hash(parent uint32, name string) uint64 {
	h := maphash.String(ix.seed, name) ^ uint64(parent)*0x9e3779b97f4a7c15
	h ^= h >> 32
	return h * 0xd6e8feb86659fd93
}

func (ix *index) shard(h uint64) *shard { return &ix.shards[h>>(64-shardBits)] }

// slotOf returns the slot value of node idx with hash h. It uses the low bits of h, and the shard
// number uses the high bits.
func slotOf(h uint64, idx uint32) uint64 { return h<<32 | uint64(idx) }

// startPosition returns the position at which a lookup of slot starts.
func startPosition(slot uint64, mask uint32) uint32 { return uint32(slot>>32) & mask }

// find returns the child of parent with this name, or 0 if there is none.
func (t *Tree) find(parent uint32, name string) uint32 {
	h := t.index.hash(parent, name)
	s := t.index.shard(h)
	if s.used == 0 {
		return 0
	}
	want := slotOf(h, 0)
	mask := uint32(len(s.slots) - 1)
	for i := startPosition(want, mask); ; i = (i + 1) & mask {
		slot := s.slots[i]
		if slot == 0 {
			return 0
		}
		if slot>>32 != want>>32 {
			continue
		}
		if n := t.node(uint32(slot)); n.parent == parent && n.Name() == name {
			return uint32(slot)
		}
	}
}

func (t *Tree) hashOf(idx uint32) uint64 {
	n := t.node(idx)
	return t.index.hash(n.parent, n.Name())
}

// indexAdd adds a node to the index. The node's parent and name must be set.
func (t *Tree) indexAdd(idx uint32) {
	h := t.hashOf(idx)
	s := t.index.shard(h)
	if s.used*4 >= uint32(len(s.slots))*3 {
		old := s.slots
		s.slots = make([]uint64, max(minSlots, 2*len(old)))
		for _, slot := range old {
			if slot != 0 {
				s.put(slot)
			}
		}
	}
	s.put(slotOf(h, idx))
	s.used++
}

func (s *shard) put(slot uint64) {
	mask := uint32(len(s.slots) - 1)
	i := startPosition(slot, mask)
	for s.slots[i] != 0 {
		i = (i + 1) & mask
	}
	s.slots[i] = slot
}

// indexRemove removes a node from the index. It moves later slots back if a lookup could no longer
// reach them.
func (t *Tree) indexRemove(idx uint32) {
	h := t.hashOf(idx)
	s := t.index.shard(h)
	removed := slotOf(h, idx)
	mask := uint32(len(s.slots) - 1)
	i := startPosition(removed, mask)
	for s.slots[i] != removed {
		i = (i + 1) & mask
	}
	for j := (i + 1) & mask; s.slots[j] != 0; j = (j + 1) & mask {
		if k := startPosition(s.slots[j], mask); (j-k)&mask >= (j-i)&mask {
			s.slots[i] = s.slots[j]
			i = j
		}
	}
	s.slots[i] = 0
	s.used--
}
