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
func (x *index) bucket(hash uint32) uint32 {
	mask := uint32(1)<<bits.Len32(x.buckets-1) - 1
	if b := hash & mask; b < x.buckets {
		return b
	}
	return hash & (mask >> 1)
}

// first returns the first item with this hash, or 0 if there is none. next returns the others.
func (x *index) first(hash uint32) uint32 {
	if x.count == 0 {
		return 0
	}
	return x.skip(*x.heads.at(x.bucket(hash)), hash)
}

// next returns the next item with the same hash as i, or 0 if there is none.
func (x *index) next(i uint32) uint32 {
	m := x.members.at(i)
	return x.skip(m.next, m.hash)
}

func (x *index) skip(i, hash uint32) uint32 {
	for i != 0 {
		m := x.members.at(i)
		if m.hash == hash {
			break
		}
		i = m.next
	}
	return i
}

// insert adds item i, which must not be in the index.
func (x *index) insert(i, hash uint32) {
	x.count++
	if x.count > x.buckets {
		x.grow()
	}
	x.members.allocate(i)
	x.members.at(i).hash = hash
	x.push(x.bucket(hash), i)
}

func (x *index) push(bucket, i uint32) {
	head := x.heads.at(bucket)
	x.members.at(i).next = *head
	*head = i
}

// grow adds a bucket. It moves the items that belong there from the bucket that held them before.
func (x *index) grow() {
	x.heads.allocate(x.buckets)
	x.buckets++
	if x.buckets == 1 {
		return
	}
	last := x.buckets - 1
	source := last &^ (1 << (bits.Len32(last) - 1))
	i := *x.heads.at(source)
	*x.heads.at(source) = 0
	for i != 0 {
		m := x.members.at(i)
		next := m.next
		x.push(x.bucket(m.hash), i)
		i = next
	}
}

// remove removes item i, which must be in the index.
func (x *index) remove(i uint32) {
	m := x.members.at(i)
	link := x.heads.at(x.bucket(m.hash))
	for *link != i {
		link = &x.members.at(*link).next
	}
	*link = m.next
	x.count--
}
