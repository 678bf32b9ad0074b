package watch

import (
	"encoding/binary"
	"unsafe"
)

const (
	arenaChunk = 64 << 10
	// arenaLarge is the largest record that shares a chunk with others. The unused end of a chunk
	// is therefore at most a quarter of it.
	arenaLarge = arenaChunk / 4
)

// pathRef is the position of a path in an [arena].
type pathRef struct{ chunk, off uint32 }

// arena stores the bytes of all paths in a few large chunks. A record consists of the number of the
// entry that owns the path, the length of the path, and the path.
//
// New records go to the end of the current chunk. If less than half of another chunk is in use, its
// records move to the current chunk and the chunk is freed. The arena therefore takes at most three
// times the size of its records plus two chunks, and no step moves more than one chunk.
type arena struct {
	chunks  []arenaPart
	free    []uint32 // unused positions in chunks
	current uint32
	spare   []byte // a freed chunk to reuse
	owners  *chunkedArray[entry]
}

type arenaPart struct {
	buf  []byte
	live int // size of the records that are not removed
}

// put stores a path and returns its position.
func (a *arena) put(owner uint32, path string) pathRef {
	size := 4 + uvarintLen(len(path)) + len(path)
	at := pathRef{chunk: a.chunkWithSpace(size)}
	c := &a.chunks[at.chunk]
	at.off = uint32(len(c.buf))
	c.buf = binary.BigEndian.AppendUint32(c.buf, owner)
	c.buf = binary.AppendUvarint(c.buf, uint64(len(path)))
	c.buf = append(c.buf, path...)
	c.live += size
	return at
}

// chunkWithSpace returns a chunk with at least size free bytes.
func (a *arena) chunkWithSpace(size int) uint32 {
	if size > arenaLarge {
		return a.newChunk(make([]byte, 0, size))
	}
	if len(a.chunks) > 0 {
		if c := &a.chunks[a.current]; cap(c.buf)-len(c.buf) >= size {
			return a.current
		}
	}
	buf := a.spare
	a.spare = nil
	if buf == nil {
		buf = make([]byte, 0, arenaChunk)
	}
	full := a.current
	a.current = a.newChunk(buf)
	if full != a.current {
		a.reclaim(full)
	}
	return a.current
}

func (a *arena) newChunk(buf []byte) uint32 {
	if n := len(a.free); n > 0 {
		i := a.free[n-1]
		a.free = a.free[:n-1]
		a.chunks[i] = arenaPart{buf: buf}
		return i
	}
	a.chunks = append(a.chunks, arenaPart{buf: buf})
	return uint32(len(a.chunks) - 1)
}

// path returns the path at p. It aliases the arena and is valid until the next put or remove.
func (a *arena) path(p pathRef) string {
	s, _ := record(a.chunks[p.chunk].buf, p.off)
	return s
}

// record returns the path of the record at off and the end of the record.
func record(buf []byte, off uint32) (string, uint32) {
	n, w := binary.Uvarint(buf[off+4:])
	start := off + 4 + uint32(w)
	end := start + uint32(n)
	return unsafe.String(unsafe.SliceData(buf[start:end]), int(n)), end
}

// remove removes the path at p.
func (a *arena) remove(p pathRef) {
	c := &a.chunks[p.chunk]
	_, end := record(c.buf, p.off)
	c.live -= int(end - p.off)
	switch {
	case p.chunk != a.current:
		a.reclaim(p.chunk)
	case c.live == 0:
		c.buf = c.buf[:0]
	}
}

// noPath is the pathRef of an unused entry. No record in the arena has this position.
var noPath = pathRef{chunk: ^uint32(0)}

func uvarintLen(n int) int {
	size := 1
	for ; n >= 0x80; n >>= 7 {
		size++
	}
	return size
}

// reclaim frees chunk i if less than half of it is in use. It must not be the current chunk.
func (a *arena) reclaim(i uint32) {
	buf := a.chunks[i].buf
	if a.chunks[i].live*2 >= len(buf) {
		return
	}
	for off := uint32(0); int(off) < len(buf) && a.chunks[i].live > 0; {
		path, end := record(buf, off)
		owner := binary.BigEndian.Uint32(buf[off:])
		if e := a.owners.at(owner); e.pathRef == (pathRef{i, off}) {
			a.chunks[i].live -= int(end - off)
			e.pathRef = a.put(owner, path)
		}
		off = end
	}
	a.chunks[i] = arenaPart{}
	a.free = append(a.free, i)
	if cap(buf) == arenaChunk {
		a.spare = buf[:0]
	}
}
