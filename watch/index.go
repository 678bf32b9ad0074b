package watch

import "math/bits"

// index finds numbered items by a 32-bit hash. It is a linear hash table: it grows by one bucket at
// a time, which splits one short chain. It never has to rehash all items at once.
type index struct {
	heads   chunkedArray[uint32] // first item of each bucket, 0 for none
	members chunkedArray[member] // by item number
	buckets uint32
	count   uint32
}

type member struct{ hash, next uint32 }

// bucket returns the bucket of a hash: its low bits, or one bit fewer if that bucket does not exist
// yet.
func (ix *index) bucket(hash uint32) uint32 {
	mask := uint32(1)<<bits.Len32(ix.buckets-1) - 1
	if b := hash & mask; b < ix.buckets {
		return b
	}
	return hash & (mask >> 1)
}

// first returns the first item with this hash, or 0 if there is none. next returns the others.
func (ix *index) first(hash uint32) uint32 {
	if ix.count == 0 {
		return 0
	}
	return ix.skip(*ix.heads.at(ix.bucket(hash)), hash)
}

// next returns the next item with the same hash as i, or 0 if there is none.
func (ix *index) next(i uint32) uint32 {
	m := ix.members.at(i)
	return ix.skip(m.next, m.hash)
}

func (ix *index) skip(i, hash uint32) uint32 {
	for i != 0 {
		m := ix.members.at(i)
		if m.hash == hash {
			break
		}
		i = m.next
	}
	return i
}

// insert adds item i, which must not be in the index.
func (ix *index) insert(i, hash uint32) {
	ix.count++
	if ix.count > ix.buckets {
		ix.grow()
	}
	ix.members.allocate(i)
	ix.members.at(i).hash = hash
	ix.push(ix.bucket(hash), i)
}

func (ix *index) push(bucket, i uint32) {
	head := ix.heads.at(bucket)
	ix.members.at(i).next = *head
	*head = i
}

// grow adds a bucket. It moves the items that belong there from the bucket that held them before.
func (ix *index) grow() {
	ix.heads.allocate(ix.buckets)
	ix.buckets++
	if ix.buckets == 1 {
		return
	}
	last := ix.buckets - 1
	source := last &^ (1 << (bits.Len32(last) - 1))
	i := *ix.heads.at(source)
	*ix.heads.at(source) = 0
	for i != 0 {
		m := ix.members.at(i)
		next := m.next
		ix.push(ix.bucket(m.hash), i)
		i = next
	}
}

// remove removes item i, which must be in the index.
func (ix *index) remove(i uint32) {
	m := ix.members.at(i)
	link := ix.heads.at(ix.bucket(m.hash))
	for *link != i {
		link = &ix.members.at(*link).next
	}
	*link = m.next
	ix.count--
}
