package clients

import (
	"encoding/binary"
	"hash/maphash"
	"sync"
	"unique"
	"unsafe"
)

// listEncoder appends a list of children as a Jute vector.
type listEncoder func(dst []byte) []byte

// encodedList is one version of a list. During a rolling restart of a service, each slow reader can
// hold another version. So the list is cut into pieces, and all versions share the equal ones. The
// names determine the cuts, so that a change affects only the piece that contains it.
type encodedList struct {
	once    sync.Once
	encode  listEncoder // nil after its use, because it may hold an image of the tree
	pieces  [][]byte
	handles []unique.Handle[string] // keep the pieces available to other versions
}

// averagePiece is in bytes.
const averagePiece = 16 << 10

var (
	cutSeed     = maphash.MakeSeed()
	listBuffers = sync.Pool{New: func() any { return new([]byte) }}
)

// get returns the pieces, which must not be changed. As a method value, it keeps the list in
// [sharedLists].
func (e *encodedList) get() [][]byte {
	e.once.Do(func() {
		buf := listBuffers.Get().(*[]byte)
		defer listBuffers.Put(buf)
		*buf, e.encode = e.encode((*buf)[:0]), nil
		e.cut(*buf)
	})
	return e.pieces
}

func (e *encodedList) cut(list []byte) {
	for start, end := 0, 4; end < len(list); {
		name := list[end:][:4+binary.BigEndian.Uint32(list[end:])]
		end += len(name)
		if end == len(list) || maphash.Bytes(cutSeed, name)%averagePiece < uint64(len(name)) {
			handle := unique.Make(string(list[start:end]))
			e.handles = append(e.handles, handle)
			e.pieces = append(e.pieces, unsafe.Slice(unsafe.StringData(handle.Value()), end-start))
			start = end
		}
	}
}
