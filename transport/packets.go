package transport

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"

	"zebu/proto"
)

const (
	// readChunk is the smallest size of a read buffer.
	readChunk = 64 << 10
	// minFree is the least free space in a chunk. With less, a new chunk is allocated.
	minFree = 4 << 10
	// maxIDs limits the identities in a packet.
	maxIDs = 4096
	// maxFirstPacket limits the size of the first packet of a link, with which a server introduces
	// itself.
	maxFirstPacket = 1 << 20
	// packetHead is the size of a packet up to and including the length of its data.
	packetHead = 16
)

// packetReader splits a stream into packets. They follow each other without a length in front
// (docs/protocol/zab.md#packets). Packets point into the chunks that they were read into, so no
// byte of a chunk is written twice.
type packetReader struct {
	r       io.Reader
	max     int    // limit on the size of a packet
	snaps   bool   // a snapshot follows each SNAP
	chunk   []byte // bytes read but not split yet, followed by free space
	started bool   // the first packet has arrived
}

// next waits for a packet and returns all complete packets. If snaps is set, it stops after a SNAP,
// because a snapshot follows. The caller must then call stream and resume before it calls next
// again.
func (p *packetReader) next() ([]proto.QuorumPacket, error) {
	for {
		count, need, err := p.countComplete()
		if count > 0 {
			return p.decode(count) // the next call finds an error behind these again
		}
		if err == nil {
			err = p.fill(need)
		}
		if err != nil {
			return nil, err
		}
	}
}

// countComplete returns how many packets next can return. need and err are those of measurePacket
// for the packet behind them.
func (p *packetReader) countComplete() (count, need int, err error) {
	for rest := p.chunk; ; {
		limit := p.max
		if !p.started && count == 0 {
			limit = min(limit, maxFirstPacket)
		}
		size, need, err := measurePacket(rest, limit)
		if size == 0 {
			return count, need, err
		}
		count++
		if p.snaps && packetType(rest) == proto.PacketSnap {
			return count, 0, nil
		}
		rest = rest[size:]
	}
}

// decode takes count complete packets from the chunk.
func (p *packetReader) decode(count int) ([]proto.QuorumPacket, error) {
	batch := make([]proto.QuorumPacket, count)
	d := proto.NewDecoder(p.chunk)
	for i := range batch {
		batch[i].Decode(&d)
		if d.Err() != nil {
			return nil, fmt.Errorf("%v: %w", batch[i].Type, d.Err())
		}
	}
	p.chunk, p.started = p.chunk[d.Offset():], true
	return batch, nil
}

// fill reads at least one byte. need is the least size of the next packet. The buffer grows with
// the bytes received rather than with need, which may be wrong.
func (p *packetReader) fill(need int) error {
	if cap(p.chunk)-len(p.chunk) < minFree {
		size := max(readChunk, min(need, 4*len(p.chunk))+minFree)
		p.chunk = append(make([]byte, 0, size), p.chunk...)
	}
	n, err := p.r.Read(p.chunk[len(p.chunk):cap(p.chunk)])
	p.chunk = p.chunk[:len(p.chunk)+n]
	if n > 0 {
		return nil
	}
	if err == io.EOF && len(p.chunk) > 0 {
		err = io.ErrUnexpectedEOF
	}
	return err
}

// stream returns a reader for the bytes after a SNAP. The caller must read no further than the end
// of the snapshot.
func (p *packetReader) stream() *streamReader {
	s := &streamReader{packets: p}
	s.br = bufio.NewReaderSize(s, readChunk)
	return s
}

// streamReader reads first what the packetReader has buffered, and then from its connection.
type streamReader struct {
	packets *packetReader
	br      *bufio.Reader
}

// Read implements [io.Reader] for br.
func (s *streamReader) Read(b []byte) (int, error) {
	p := s.packets
	if len(p.chunk) == 0 {
		return p.r.Read(b)
	}
	n := copy(b, p.chunk)
	p.chunk = p.chunk[n:]
	return n, nil
}

// resume gives the bytes that br has buffered, but not returned, back to the packetReader.
func (s *streamReader) resume() {
	p := s.packets
	buffered, _ := s.br.Peek(s.br.Buffered()) // returns all buffered bytes
	chunk := make([]byte, 0, max(readChunk, len(buffered)+len(p.chunk)))
	chunk = append(chunk, buffered...)
	p.chunk = append(chunk, p.chunk...)
}

func packetType(b []byte) proto.PacketType { return proto.PacketType(binary.BigEndian.Uint32(b)) }

// measurePacket returns the size of the packet at the start of b. If size is 0, need is the number
// of bytes needed to continue. A packet of more than limit bytes or of an unknown type is an error.
func measurePacket(b []byte, limit int) (size, need int, err error) {
	if len(b) < packetHead {
		return 0, packetHead, nil
	}
	kind := packetType(b)
	if !kind.Known() {
		return 0, 0, fmt.Errorf("not a quorum packet: %v", kind)
	}
	c := cursor{b: b, at: packetHead - 4, limit: limit}
	data := c.length()
	c.at += data
	ids := c.length()
	if ids > maxIDs {
		c.fail(ids)
	}
	for i := 0; i < 2*ids && c.more(); i++ { // each id has a scheme and a name
		n := c.length()
		c.at += n
	}
	switch {
	case c.err != nil:
		return 0, 0, fmt.Errorf("%v: %w", kind, c.err)
	case c.need > 0:
		return 0, c.need, nil
	case c.at > len(b):
		return 0, c.at, nil
	}
	return c.at, 0, nil
}

// cursor moves over fields that start with their length.
type cursor struct {
	b         []byte
	at, limit int
	need      int // bytes needed, if b is too short
	err       error
}

func (c *cursor) more() bool { return c.need == 0 && c.err == nil }

func (c *cursor) fail(n int) {
	c.err = fmt.Errorf("length %d at byte %d: %w", n, c.at, proto.ErrLength)
}

// length reads a length. The length of null counts as 0.
func (c *cursor) length() int {
	if !c.more() {
		return 0
	}
	if c.at+4 > len(c.b) {
		c.need = c.at + 4
		return 0
	}
	n := int(int32(binary.BigEndian.Uint32(c.b[c.at:])))
	if n < -1 || n > c.limit-c.at-4 {
		c.fail(n)
		return 0
	}
	c.at += 4
	return max(n, 0)
}
