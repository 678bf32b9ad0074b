package mvcc

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// keyList is a sorted list of keys without a pointer for each. The prefix that all keys share is
// stored once. The zero keyList is empty.
type keyList struct {
	keyData
	offsets []int // of each key's suffix in data, in the order of the keys
	size    int   // the sum of the lengths of the whole keys
	unused  int   // bytes of data that belong to removed keys
}

// keyData has the bytes of keys: the prefix, and then suffixes, each with its length before it.
// These bytes are never overwritten. So a copy of a keyData can be read while the list changes.
type keyData struct {
	data      []byte
	prefixLen int
}

func (d *keyData) prefix() []byte { return d.data[:d.prefixLen] }

func (d *keyData) suffix(offset int) []byte {
	if n := int(d.data[offset]); n < 0x80 {
		return d.data[offset+1 : offset+1+n]
	}
	n, width := binary.Uvarint(d.data[offset:])
	return d.data[offset+width:][:n]
}

// appendKey appends the key whose suffix is at an offset.
func (d *keyData) appendKey(b []byte, offset int) []byte {
	suffix := d.suffix(offset)
	b = slices.Grow(b, d.prefixLen+len(suffix))
	return append(append(b, d.prefix()...), suffix...)
}

func (l *keyList) len() int { return len(l.offsets) }

// key returns a copy of the i-th key.
func (l *keyList) key(i int) []byte { return l.appendKey(nil, l.offsets[i]) }

// search returns the number of keys that are less than key, and whether the list has that key.
func (l *keyList) search(key []byte) (i int, found bool) {
	suffix, shares := bytes.CutPrefix(key, l.prefix())
	if !shares {
		if bytes.Compare(key, l.prefix()) < 0 {
			return 0, false
		}
		return l.len(), false
	}
	for end := l.len(); i < end; {
		middle := (i + end) / 2
		switch order := bytes.Compare(l.suffix(l.offsets[middle]), suffix); {
		case order < 0:
			i = middle + 1
		case order > 0:
			end = middle
		default:
			return middle, true
		}
	}
	return i, false
}

// insert adds a key at position i, which must keep the list sorted.
func (l *keyList) insert(i int, key []byte) {
	if !bytes.HasPrefix(key, l.prefix()) {
		*l = l.copyWithPrefix(0, l.len(), key[:commonPrefixLen(key, l.prefix())])
	}
	suffix := key[l.prefixLen:]
	l.offsets = insertAt(l.offsets, i, len(l.data))
	l.data = reserve(l.data, uvarintLen(len(suffix))+len(suffix))
	l.data = append(binary.AppendUvarint(l.data, uint64(len(suffix))), suffix...)
	l.size += len(key)
}

// remove removes the i-th key.
func (l *keyList) remove(i int) {
	n := len(l.suffix(l.offsets[i]))
	l.offsets = slices.Delete(l.offsets, i, i+1)
	l.size -= l.prefixLen + n
	l.unused += uvarintLen(n) + n
	if l.unused > len(l.data)/3 || l.len() == 0 {
		*l = l.slice(0, l.len())
	}
}

// slice returns a new list with the keys from position from up to to.
func (l *keyList) slice(from, to int) keyList {
	if from == to {
		return keyList{}
	}
	first := l.key(from)
	shared := commonPrefixLen(l.suffix(l.offsets[from]), l.suffix(l.offsets[to-1]))
	return l.copyWithPrefix(from, to, first[:l.prefixLen+shared])
}

// copyWithPrefix is like slice. All those keys must begin with prefix.
func (l *keyList) copyWithPrefix(from, to int, prefix []byte) keyList {
	size := len(prefix)
	for _, offset := range l.offsets[from:to] {
		n := l.prefixLen + len(l.suffix(offset)) - len(prefix)
		size += uvarintLen(n) + n
	}
	copied := keyList{
		keyData: keyData{append(reserve([]byte{}, size), prefix...), len(prefix)},
		offsets: reserve([]int{}, to-from),
	}
	var key []byte
	for i, offset := range l.offsets[from:to] {
		key = l.appendKey(key[:0], offset)
		copied.insert(i, key)
	}
	return copied
}

// extend appends the keys of another list, which must all be greater.
func (l *keyList) extend(other *keyList) {
	var key []byte
	for _, offset := range other.offsets {
		key = other.appendKey(key[:0], offset)
		l.insert(l.len(), key)
	}
}

func commonPrefixLen(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

func uvarintLen(n int) (width int) {
	for width = 1; n >= 0x80; n >>= 7 {
		width++
	}
	return width
}

// reserve returns s with space for n more elements. It adds only a quarter to a full slice. append
// would double it, and the index would take half as much memory again.
func reserve[T any](s []T, n int) []T {
	if len(s)+n <= cap(s) {
		return s
	}
	return append(slices.Grow([]T(nil), len(s)+len(s)/4+n), s...)
}

func insertAt[T any](s []T, i int, element T) []T {
	s = reserve(s, 1)[:len(s)+1]
	copy(s[i+1:], s[i:])
	s[i] = element
	return s
}

// removeAt removes an element, and frees the memory of a slice that is mostly unused.
func removeAt[T any](s []T, i int) []T {
	s = slices.Delete(s, i, i+1)
	if len(s) < cap(s)/2 {
		return slices.Clone(s)
	}
	return s
}
