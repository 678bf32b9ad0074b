package storage

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"unsafe"

	"zebu/proto"
)

// Builder receives the contents of a snapshot: first the sessions, then the ACLs, then the nodes in
// pre-order, then possibly the digest, and finally Finish. Strings, slices and st are valid only
// during the call and must be cloned to be kept. If a method returns an error, the decoding stops
// and returns that error.
type Builder interface {
	AddSession(id proto.SessionID, timeout int32) error
	AddACL(id int64, acl []proto.ACL) error
	AddNode(path string, data []byte, aclID int64, st *proto.StatPersisted) error
	// SetDigest passes the digest that the tree has at z. If z is after the zxid of the snapshot,
	// the snapshot is fuzzy: it already contains some effects of the transactions in between, which
	// will be replayed on it.
	SetDigest(z proto.Zxid, version int32, digest uint64)
	// Finish ends the snapshot. z is its zxid.
	Finish(z proto.Zxid) error
	// PrefetchTxns gets the next n transactions that [Store.Restore] will replay. They have not
	// been verified, and may be any bytes. In a large tree, preparing for them saves most of the
	// time that lookups wait for memory.
	PrefetchTxns(n int, txn func(i int) []byte)
}

// SnapshotTail is the part of a snapshot file after the body.
type SnapshotTail struct {
	HasDigest     bool
	DigestZxid    proto.Zxid // 0 if the writer had no digest
	DigestVersion int32
	Digest        uint64
	HasLastZxid   bool
	LastZxid      proto.Zxid
}

// DecodeSnapshot reads the body of a snapshot, as [EncodeSnapshot] has written it, into b. It does
// not call SetDigest or Finish. If r is a *bufio.Reader, it reads nothing after the body. From any
// other reader it may read more.
func DecodeSnapshot(r io.Reader, b Builder) error {
	return newSnapReader(r, false).body(b)
}

// ReadSnapshotStream reads a complete uncompressed snapshot file into b: header, body and
// checksums. It verifies the checksums. It does not call SetDigest or Finish. If it returns an
// error, b must not be used. An error is possible even after the last node.
func ReadSnapshotStream(r io.Reader, b Builder) (SnapshotTail, error) {
	return newSnapReader(r, true).file(b)
}

// snapReader decodes a snapshot in the buffer of a bufio.Reader, without copying it.
type snapReader struct {
	r     *bufio.Reader
	big   []byte // used for data that is larger than the buffer
	used  int    // size of the last Peek, to be discarded before the next one
	check bool   // verify the checksums
	sum   checksum
	acl   []proto.ACL
	stat  proto.StatPersisted
	nodes int
}

func newSnapReader(r io.Reader, check bool) *snapReader {
	br, ok := r.(*bufio.Reader)
	if !ok {
		br = bufio.NewReaderSize(r, readChunk)
	}
	return &snapReader{r: br, check: check, sum: emptyChecksum}
}

// next consumes the next n bytes and returns them. They are valid until the next call.
func (s *snapReader) next(n int) ([]byte, error) {
	if s.used > 0 {
		_, _ = s.r.Discard(s.used) // cannot fail after Peek
		s.used = 0
	}
	var b []byte
	var err error
	if n <= s.r.Size() {
		b, err = s.r.Peek(n)
		s.used = len(b)
	} else {
		s.big, err = readFull(s.r, s.big[:0], n)
		b = s.big
	}
	if err != nil {
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return nil, err
	}
	if s.check {
		s.sum = s.sum.add(b)
	}
	return b, nil
}

// done discards the bytes that next has returned, so that r continues directly after them.
func (s *snapReader) done() {
	_, _ = s.r.Discard(s.used) // cannot fail after Peek
	s.used = 0
}

func (s *snapReader) int32() (int32, error) {
	b, err := s.next(4)
	if err != nil {
		return 0, err
	}
	d := proto.NewDecoder(b)
	return d.Int32(), nil
}

func (s *snapReader) int64() (int64, error) {
	b, err := s.next(8)
	if err != nil {
		return 0, err
	}
	d := proto.NewDecoder(b)
	return d.Int64(), nil
}

// count reads the length of a list.
func (s *snapReader) count(what string) (int, error) {
	n, err := s.int32()
	if err == nil && n < 0 {
		err = fmt.Errorf("invalid number %d of %s", n, what)
	}
	return int(n), err
}

func (s *snapReader) body(b Builder) error {
	n, err := s.count("sessions")
	for ; n > 0 && err == nil; n-- {
		err = s.session(b)
	}
	if err != nil {
		return fmt.Errorf("sessions: %w", err)
	}
	n, err = s.count("ACLs")
	for ; n > 0 && err == nil; n-- {
		err = s.acls(b)
	}
	if err != nil {
		return fmt.Errorf("ACLs: %w", err)
	}
	for more := true; more; {
		if more, err = s.node(b); err != nil {
			return fmt.Errorf("node %d: %w", s.nodes, err)
		}
	}
	s.done()
	return nil
}

func (s *snapReader) session(b Builder) error {
	raw, err := s.next(12)
	if err != nil {
		return err
	}
	d := proto.NewDecoder(raw)
	return b.AddSession(proto.SessionID(d.Int64()), d.Int32())
}

// acls reads an entry of the ACL map. It copies the strings, because there are few ACLs.
func (s *snapReader) acls(b Builder) error {
	id, err := s.int64()
	if err != nil {
		return err
	}
	n, err := s.int32()
	if err != nil {
		return err
	}
	switch {
	case n < 0:
		return b.AddACL(id, nil)
	case n == 0:
		return b.AddACL(id, []proto.ACL{})
	}
	s.acl = s.acl[:0]
	for range n {
		var a proto.ACL
		if a.Perms, err = s.int32(); err != nil {
			return err
		}
		if a.ID.Scheme, err = s.string(); err != nil {
			return err
		}
		if a.ID.ID, err = s.string(); err != nil {
			return err
		}
		s.acl = append(s.acl, a)
	}
	return b.AddACL(id, s.acl)
}

func (s *snapReader) string() (string, error) {
	n, err := s.int32()
	if err != nil || n == -1 {
		return "", err
	}
	if n < 0 {
		return "", proto.ErrLength
	}
	b, err := s.next(int(n))
	return string(b), err
}

// node reads a node. It returns false at the end marker after the last node. It peeks at the path
// and the length of the data first, and then at the whole node. So path and data can both refer to
// the buffer.
func (s *snapReader) node(b Builder) (more bool, err error) {
	s.done()
	pathLen, err := s.lengthAt(0)
	if err != nil {
		return false, err
	}
	if pathLen < 0 {
		return false, proto.ErrLength
	}
	if pathLen == len(endOfNodes) { // no path has this length, because that of the root is ""
		raw, err := s.next(4 + pathLen)
		if err == nil && string(raw[4:]) != endOfNodes {
			err = fmt.Errorf("invalid path %q", raw[4:])
		}
		return false, err
	}
	skip := 4 + pathLen
	var path string
	if skip+4 > s.r.Size() {
		if path, err = s.string(); err != nil {
			return false, err
		}
		s.done()
		skip = 0
	}
	dataLen, err := s.lengthAt(skip)
	if err != nil {
		return false, err
	}
	if dataLen < -1 {
		return false, proto.ErrLength
	}
	raw, err := s.next(skip + 4 + max(dataLen, 0) + nodeTailSize)
	if err != nil {
		return false, err
	}
	if skip > 4 {
		path = unsafe.String(&raw[4], pathLen)
	}
	d := proto.NewDecoder(raw[skip:])
	data := d.Buf()
	aclID := d.Int64()
	s.stat.Decode(&d)
	if err := d.Err(); err != nil {
		return false, err
	}
	s.nodes++
	return true, b.AddNode(path, data, aclID, &s.stat)
}

// lengthAt returns the integer at an offset from the current position. It does not consume
// anything.
func (s *snapReader) lengthAt(off int) (int, error) {
	b, err := s.r.Peek(off + 4)
	if err != nil {
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return 0, err
	}
	d := proto.NewDecoder(b[off:])
	return int(d.Int32()), nil
}

// file reads a complete snapshot file.
func (s *snapReader) file(b Builder) (SnapshotTail, error) {
	var tail SnapshotTail
	raw, err := s.next(fileHeaderSize)
	if err != nil {
		return tail, err
	}
	var h proto.FileHeader
	d := proto.NewDecoder(raw)
	h.Decode(&d)
	if h.Magic != proto.SnapshotMagic {
		return tail, fmt.Errorf("%#x is not the magic number of a snapshot", uint32(h.Magic))
	}
	if h.Version != snapshotVersion {
		return tail, fmt.Errorf("unknown format version %d", h.Version)
	}
	if err := s.body(b); err != nil {
		return tail, err
	}
	if err := s.readChecksum(); err != nil {
		return tail, err
	}
	return tail, s.readTail(&tail)
}

// readTail reads the optional parts after the first checksum: a digest, a zxid, both or neither.
// Each is followed by a checksum. If there is only one part, only the number of remaining bytes
// shows which one it is.
func (s *snapReader) readTail(t *SnapshotTail) error {
	left, err := s.r.Peek(8 + checksumSize + 1)
	if err != nil && err != io.EOF {
		return err
	}
	if len(left) == 0 {
		return nil
	}
	if len(left) != 8+checksumSize {
		t.HasDigest = true
		if err := s.digest(t); err != nil {
			return err
		}
		if _, err := s.r.Peek(1); err == io.EOF {
			return nil
		}
	}
	t.HasLastZxid = true
	z, err := s.int64()
	if err != nil {
		return err
	}
	t.LastZxid = proto.Zxid(z)
	return s.readChecksum()
}

func (s *snapReader) digest(t *SnapshotTail) error {
	raw, err := s.next(12)
	if err != nil {
		return err
	}
	d := proto.NewDecoder(raw)
	t.DigestZxid, t.DigestVersion = proto.Zxid(d.Int64()), d.Int32()
	if t.DigestVersion < 2 { // older versions write hexadecimal digits
		str, err := s.string()
		if err != nil {
			return err
		}
		if t.Digest, err = strconv.ParseUint(str, 16, 64); str != "" && err != nil {
			return fmt.Errorf("invalid digest %q", str)
		}
		return s.readChecksum()
	}
	n, err := s.int64()
	if err != nil {
		return err
	}
	t.Digest = uint64(n)
	return s.readChecksum()
}

// readChecksum reads a checksum. It compares it, unless the file has been verified before.
func (s *snapReader) readChecksum() error {
	want := s.sum
	raw, err := s.next(checksumSize)
	if err != nil {
		return err
	}
	d := proto.NewDecoder(raw)
	got, marker := d.Int64(), d.Str()
	if marker != endOfNodes || (s.check && got != int64(want)) {
		return errChecksum
	}
	s.done()
	return nil
}

// NopBuilder is a [Builder] that ignores everything.
type NopBuilder struct{}

// AddSession does nothing.
func (NopBuilder) AddSession(proto.SessionID, int32) error { return nil }

// AddACL does nothing.
func (NopBuilder) AddACL(int64, []proto.ACL) error { return nil }

// AddNode does nothing.
func (NopBuilder) AddNode(string, []byte, int64, *proto.StatPersisted) error { return nil }

// SetDigest does nothing.
func (NopBuilder) SetDigest(proto.Zxid, int32, uint64) {}

// Finish does nothing.
func (NopBuilder) Finish(proto.Zxid) error { return nil }

// PrefetchTxns does nothing.
func (NopBuilder) PrefetchTxns(int, func(int) []byte) {}

var _ Builder = NopBuilder{}
