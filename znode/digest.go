package znode

import (
	"encoding/binary"
	"hash/crc32"
)

// digester computes the parts of the tree digest (docs/protocol/files.md#digests).
//
// Package crc32 has fast instructions only for 64 bytes or more, in multiples of 16. The rest takes
// several times as long. So the digester pads short inputs with zeros in front.
type digester struct {
	buf [256]byte // a local array would escape to the heap
}

const (
	metaLen    = 60 // the bytes of metadata in a digest
	minFastCRC = 64
)

// prefix returns meta.prefix for a node with this path ("" for the root) and data.
func (d *digester) prefix(path string, data []byte) uint32 {
	n := len(path) + len(data)
	if n < crc32.Size || n > len(d.buf) {
		return crc32.Update(crc32.ChecksumIEEE(stringBytes(path)), crc32.IEEETable, data)
	}
	input := d.buf[len(d.buf)-n:]
	copy(input[copy(input, path):], data)
	return d.update(0, n)
}

// node returns a node's part of the tree digest.
func (d *digester) node(m *meta) uint32 {
	input := d.buf[len(d.buf)-metaLen:]
	binary.BigEndian.PutUint64(input[0:], uint64(m.czxid))
	binary.BigEndian.PutUint64(input[8:], uint64(m.mzxid))
	binary.BigEndian.PutUint64(input[16:], uint64(m.pzxid))
	binary.BigEndian.PutUint64(input[24:], uint64(m.ctime))
	binary.BigEndian.PutUint64(input[32:], uint64(m.mtime))
	binary.BigEndian.PutUint32(input[40:], uint32(m.version))
	binary.BigEndian.PutUint32(input[44:], uint32(m.cversion))
	binary.BigEndian.PutUint32(input[48:], uint32(m.aversion))
	binary.BigEndian.PutUint64(input[52:], uint64(m.owner))
	return d.update(m.prefix, metaLen)
}

// update is [crc32.Update] for the last n bytes of buf, at least four.
//
// A CRC combines its register, which is the inverted crc, with the first four bytes by XOR. update
// does that itself and starts with a register of 0, which leading zeros do not change.
func (d *digester) update(crc uint32, n int) uint32 {
	padded := d.buf[len(d.buf)-max(minFastCRC, (n+15)&^15):]
	padding, input := padded[:len(padded)-n], padded[len(padded)-n:]
	clear(padding)
	binary.LittleEndian.PutUint32(input, binary.LittleEndian.Uint32(input)^^crc)
	return crc32.Update(^uint32(0), crc32.IEEETable, padded)
}
