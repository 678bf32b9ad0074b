package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"

	"zebu/proto"
)

// Image is the state of the tree and the sessions at one zxid. It is the content of a
// snapshot.
type Image interface {
	Zxid() proto.Zxid
	// Digest returns the digest of the tree. It returns false if digests are disabled.
	Digest() (uint64, bool)
	NumSessions() int
	Sessions(yield func(proto.SessionID, int32) bool)
	NumACLs() int
	ACLs(yield func(int64, []proto.ACL) bool)
	// Nodes yields the nodes in pre-order: parents before their children. The path of the root is
	// "". The arguments of yield are valid only during the call.
	Nodes(yield func(path string, data []byte, aclID int64, st *proto.StatPersisted) bool)
	// Err returns an error if Nodes has ended early.
	Err() error
}

const (
	snapshotVersion = 2
	snapshotDBID    = -1
	endOfNodes      = "/"
	checksumSize    = 8 + 4 + 1     // checksum and the string "/"
	statSize        = 5*8 + 3*4 + 8 // StatPersisted
	writeChunk      = 1 << 20       // bytes that are written to the file at a time
	nodeTailSize    = 8 + statSize  // size of a node without its path and data
	minACLSize      = 4 + 4 + 4     // permissions and two empty strings
)

// chunk is a buffer for reading or writing a snapshot. It has space for writeChunk bytes and one
// more node.
type chunk [writeChunk + 64<<10]byte

// chunks contains unused buffers. Otherwise small snapshots would spend most of their time on
// allocating them.
var chunks = sync.Pool{New: func() any { return new(chunk) }}

// snapWriter collects the bytes of a snapshot in a buffer and computes their checksum.
type snapWriter struct {
	w   io.Writer
	buf []byte
	sum checksum
	err error
}

func newSnapWriter(w io.Writer) *snapWriter {
	return &snapWriter{w: w, buf: chunks.Get().(*chunk)[:0], sum: emptyChecksum}
}

// release returns the buffer to the pool.
func (s *snapWriter) release() {
	if b := s.buf[:cap(s.buf)]; len(b) == len(chunk{}) { // append has not replaced the buffer
		chunks.Put((*chunk)(b))
	}
	s.buf = nil
}

// flush writes the buffer. Then it lets other goroutines run, because the server serves clients
// while it writes a snapshot.
func (s *snapWriter) flush() {
	if s.err == nil && len(s.buf) > 0 {
		s.sum = s.sum.add(s.buf)
		_, s.err = s.w.Write(s.buf)
		runtime.Gosched()
	}
	s.buf = s.buf[:0]
}

// flushIfFull flushes the buffer if it is full. It returns false after an error.
func (s *snapWriter) flushIfFull() bool {
	if len(s.buf) >= writeChunk {
		s.flush()
	}
	return s.err == nil
}

// writeChecksum writes the checksum of everything before it.
func (s *snapWriter) writeChecksum() {
	s.flush()
	s.buf = proto.AppendInt64(s.buf, int64(s.sum))
	s.buf = proto.AppendStr(s.buf, endOfNodes)
}

// EncodeSnapshot writes the body of a snapshot: sessions, ACLs and nodes, up to the end marker
// after the last node (docs/protocol/files.md#snapshots). A quorum link transfers only the body
// after a SNAP. A file also has a header and checksums.
func EncodeSnapshot(w io.Writer, img Image) error {
	s := newSnapWriter(w)
	defer s.release()
	s.body(img)
	s.flush()
	return s.err
}

func (s *snapWriter) body(img Image) {
	n := 0
	s.buf = proto.AppendInt32(s.buf, int32(img.NumSessions()))
	img.Sessions(func(id proto.SessionID, timeout int32) bool {
		s.buf = proto.AppendInt64(s.buf, int64(id))
		s.buf = proto.AppendInt32(s.buf, timeout)
		n++
		return s.flushIfFull()
	})
	s.checkCount("sessions", img.NumSessions(), n)
	n = 0
	s.buf = proto.AppendInt32(s.buf, int32(img.NumACLs()))
	img.ACLs(func(id int64, acl []proto.ACL) bool {
		s.buf = proto.AppendInt64(s.buf, id)
		s.buf = proto.AppendInt32(s.buf, int32(len(acl)))
		for i := range acl {
			s.buf = acl[i].Append(s.buf)
		}
		n++
		return s.flushIfFull()
	})
	s.checkCount("ACLs", img.NumACLs(), n)
	img.Nodes(func(path string, data []byte, aclID int64, st *proto.StatPersisted) bool {
		s.buf = proto.AppendStr(s.buf, path)
		s.buf = proto.AppendBuf(s.buf, data)
		s.buf = proto.AppendInt64(s.buf, aclID)
		s.buf = st.Append(s.buf)
		return s.flushIfFull()
	})
	if s.err == nil {
		s.err = img.Err()
	}
	s.buf = proto.AppendStr(s.buf, endOfNodes)
}

// checkCount sets an error if the image has yielded another number of elements than it has
// announced. Such a snapshot could not be read.
func (s *snapWriter) checkCount(what string, want, got int) {
	if s.err == nil && want != got {
		s.err = fmt.Errorf("the image contains %d %s instead of %d", got, what, want)
	}
}

// SnapshotTails selects the optional parts at the end of a snapshot. All versions of zebu can read
// any combination.
//
// ZooKeeper 3.9 has a restriction. If a snapshot contains LastZxid, Digest must be equal to the
// digest.enabled setting of the server that reads it. Otherwise ZooKeeper mistakes one part for the
// other and cannot read the snapshot.
type SnapshotTails struct {
	Digest   bool // the digest of the tree, or an empty one if the image has none
	LastZxid bool // the zxid; ZooKeeper before 3.9 ignores it
}

// WriteSnapshotStream writes img as a complete uncompressed snapshot file: header, body and
// checksums (docs/protocol/files.md#snapshots).
func WriteSnapshotStream(w io.Writer, img Image, tails SnapshotTails) error {
	return writeSnapshotStream(w, img, tails, snapshotDBID)
}

func writeSnapshotStream(w io.Writer, img Image, tails SnapshotTails, dbid int64) error {
	s := newSnapWriter(w)
	defer s.release()
	h := proto.FileHeader{Magic: proto.SnapshotMagic, Version: snapshotVersion, DBID: dbid}
	s.buf = h.Append(s.buf)
	s.body(img)
	s.writeChecksum()
	if tails.Digest {
		z := img.Zxid()
		digest, ok := img.Digest()
		if !ok { // ZooKeeper also writes 0 if it has no digest; readers may expect the field
			z, digest = 0, 0
		}
		d := proto.TxnDigest{Version: proto.DigestVersion, TreeDigest: digest}
		s.buf = d.Append(proto.AppendInt64(s.buf, int64(z)))
		s.writeChecksum()
	}
	if tails.LastZxid {
		s.buf = proto.AppendInt64(s.buf, int64(img.Zxid()))
		s.writeChecksum()
	}
	s.flush()
	return s.err
}

// errChecksum reports that the checksum of a snapshot is missing or wrong.
var errChecksum = errors.New("the checksum at the end of the snapshot does not match")

// VerifySnapshotStream reads a complete uncompressed snapshot file. It checks the magic number at
// the beginning, and the last checksum, which covers the whole file. It does not decode the body.
func VerifySnapshotStream(r io.Reader) error {
	sum := emptyChecksum
	c := chunks.Get().(*chunk)
	defer chunks.Put(c)
	buf := c[:writeChunk]
	held := 0 // the last bytes that were read, now at the start of buf; they may be the checksum
	total := 0
	for {
		n, err := io.ReadAtLeast(r, buf[held:], 1)
		if total == 0 && n >= 4 && int32(binary.BigEndian.Uint32(buf)) != proto.SnapshotMagic {
			return errors.New("the file is not a snapshot")
		}
		total += n
		n += held
		held = min(n, checksumSize)
		if n > held {
			sum = sum.add(buf[:n-held])
			copy(buf, buf[n-held:n])
		}
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
	}
	if total < fileHeaderSize+checksumSize {
		return io.ErrUnexpectedEOF
	}
	hasEndMark := string(buf[8:checksumSize]) == "\x00\x00\x00\x01/"
	if !hasEndMark || binary.BigEndian.Uint64(buf) != uint64(sum) {
		return errChecksum
	}
	return nil
}
