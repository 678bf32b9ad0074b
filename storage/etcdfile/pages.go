package etcdfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
	"math"
	"slices"
)

// These describe version 2 of bbolt's format. Its numbers have the byte order of the machine.
const (
	boltMagic   = 0xed0cdaed
	boltVersion = 2
	noFreelist  = math.MaxUint64 // bbolt finds the free pages itself, as in etcd's files

	pageSize   = 4096
	metaPages  = 2
	headerLen  = 16 // page(8) kind(2) elements(2) further pages(4)
	elementLen = 16

	branchPage = 1
	leafPage   = 2
	metaPage   = 4
	bucketFlag = 1 // the value of the element is a bucket

	// minElements is the least size of a node other than a root. bbolt panics when it deletes
	// below a branch with one child.
	minElements = 2
)

// nodeBytes is the size up to which nodes are filled. With a single page for each, values of a few
// kilobytes would leave a quarter of the file empty. bbolt splits a node when it first changes it.
const nodeBytes = 4 * pageSize

var native = binary.NativeEndian

// pageWriter writes the nodes of a bbolt database one after the other.
type pageWriter struct {
	out  io.Writer // if it is nil, the pages are only counted
	next uint64    // the number of the next page
	head []byte    // reused
}

// element is a record in a leaf, or a child of a branch.
type element struct {
	keyLen, valueLen int
	flags            uint32 // only in a leaf
	child            uint64 // only in a branch
}

func appendHeader(b []byte, page uint64, kind uint16, elements, pages int) []byte {
	b = native.AppendUint64(b, page)
	b = native.AppendUint16(b, kind)
	b = native.AppendUint16(b, uint16(elements))
	return native.AppendUint32(b, uint32(pages-1))
}

// appendBucket appends the root page of a bucket, and its sequence number, which etcd does not use.
func appendBucket(b []byte, root uint64) []byte {
	return native.AppendUint64(native.AppendUint64(b, root), 0)
}

// layout is what the first pages of a database say about the rest.
type layout struct{ root, pages uint64 }

func (l layout) size() int64 { return int64(l.pages) * pageSize }

// encode returns the meta pages.
func (l layout) encode() []byte {
	pages := make([]byte, metaPages*pageSize)
	for page := range uint64(metaPages) {
		b := appendHeader(nil, page, metaPage, 0, 1)
		b = native.AppendUint32(b, boltMagic)
		b = native.AppendUint32(b, boltVersion)
		b = native.AppendUint32(b, pageSize)
		b = native.AppendUint32(b, 0) // flags
		b = appendBucket(b, l.root)
		b = native.AppendUint64(b, noFreelist)
		b = native.AppendUint64(b, l.pages)
		b = native.AppendUint64(b, page) // the transaction
		sum := fnv.New64a()
		sum.Write(b[headerLen:])
		copy(pages[page*pageSize:], native.AppendUint64(b, sum.Sum64()))
	}
	return pages
}

var padding [pageSize]byte

// writeNode writes a node and returns its first page. data has the keys and values of the elements.
func (w *pageWriter) writeNode(kind uint16, elements []element, data []byte) (uint64, error) {
	size := headerLen + len(elements)*elementLen + len(data)
	first, pages := w.next, (size+pageSize-1)/pageSize
	w.next += uint64(pages)
	if w.out == nil {
		return first, nil
	}
	b := appendHeader(w.head[:0], first, kind, len(elements), pages)
	distance := len(elements) * elementLen // from an element to its key
	for _, e := range elements {
		if kind == leafPage {
			b = native.AppendUint32(b, e.flags)
			b = native.AppendUint32(b, uint32(distance))
			b = native.AppendUint32(b, uint32(e.keyLen))
			b = native.AppendUint32(b, uint32(e.valueLen))
		} else {
			b = native.AppendUint32(b, uint32(distance))
			b = native.AppendUint32(b, uint32(e.keyLen))
			b = native.AppendUint64(b, e.child)
		}
		distance += e.keyLen + e.valueLen - elementLen
	}
	w.head = b
	for _, part := range [][]byte{b, data, padding[:pages*pageSize-size]} {
		if _, err := w.out.Write(part); err != nil {
			return 0, err
		}
	}
	return first, nil
}

// tree builds a bucket from records that arrive in the order of their keys. It keeps only the last
// node of each level in memory.
type tree struct {
	pages    *pageWriter
	kind     uint16 // of the nodes at this level
	elements []element
	data     []byte
	parent   *tree // nil until a node of this level is written
}

func (w *pageWriter) newTree() *tree { return &tree{pages: w, kind: leafPage} }

// put adds a record.
func (t *tree) put(key, value []byte) error { return t.add(element{}, key, value) }

// putBucket finishes a bucket and adds it.
func (t *tree) putBucket(name []byte, bucket *tree) error {
	root, err := bucket.finish()
	if err != nil {
		return err
	}
	return t.add(element{flags: bucketFlag}, name, appendBucket(nil, root))
}

func (t *tree) add(e element, key, value []byte) error {
	if bytes.Compare(key, t.lastKey()) <= 0 {
		return fmt.Errorf("the key %q is empty or out of order", key)
	}
	// The element that has overfilled a node begins the next one, but only when another follows
	// it. So the last node has minElements too.
	n := len(t.elements)
	if n > minElements && headerLen+n*elementLen+len(t.data) > nodeBytes {
		if err := t.flush(n - 1); err != nil {
			return err
		}
	}
	e.keyLen, e.valueLen = len(key), len(value)
	t.elements = append(t.elements, e)
	t.data = append(append(t.data, key...), value...)
	return nil
}

func (t *tree) lastKey() []byte {
	if len(t.elements) == 0 {
		return nil
	}
	last := t.elements[len(t.elements)-1]
	end := len(t.data) - last.valueLen
	return t.data[end-last.keyLen : end]
}

// flush writes the first n elements as a node, and adds that to the level above.
func (t *tree) flush(n int) error {
	size := 0
	for _, e := range t.elements[:n] {
		size += e.keyLen + e.valueLen
	}
	page, err := t.pages.writeNode(t.kind, t.elements[:n], t.data[:size])
	if err != nil {
		return err
	}
	if t.parent == nil {
		t.parent = &tree{pages: t.pages, kind: branchPage}
	}
	err = t.parent.add(element{child: page}, t.data[:t.elements[0].keyLen], nil)
	t.elements = slices.Delete(t.elements, 0, n)
	t.data = append(t.data[:0], t.data[size:]...)
	return err
}

// finish writes the remaining nodes, and returns the page of the root.
func (t *tree) finish() (root uint64, err error) {
	if t.parent == nil {
		return t.pages.writeNode(t.kind, t.elements, t.data)
	}
	if err := t.flush(len(t.elements)); err != nil {
		return 0, err
	}
	return t.parent.finish()
}
