package clients

import (
	"encoding/binary"
	"net"
	"runtime"
	"slices"

	"zebu/replica"
)

// replyHeaderSize is the size of a frame's length and its reply header.
const replyHeaderSize = 4 + 16

// sharedReply is a frame in an outbox whose large part is not copied into it.
type sharedReply struct {
	start int // of the frame in outbox.out
	part  *replica.SharedPart
	size  int // what the part counts in outbox.pendingBytes
}

// sharedSize returns the size of a part, or 0 for nil.
func sharedSize(part *replica.SharedPart) int {
	if part == nil {
		return 0
	}
	return len(part.Bytes())
}

// addShared records that the frame at start lacks a part, unless that is nil. The caller holds
// o.mu.
func (o *outbox) addShared(start int, part *replica.SharedPart, size int) {
	if part != nil {
		o.shared = append(o.shared, sharedReply{start, part, size})
		o.pendingBytes += size
	}
}

// sendShared writes frames with their shared parts, and returns by how much that reduces
// pendingBytes. It takes ownership of pooled, which has the frames.
func (o *outbox) sendShared(pooled []byte, shared []sharedReply) (done int, err error) {
	buf := slices.Clone(pooled) // a slow client must not keep a large buffer for a few headers
	putBuffer(pooled)
	pieces, from := make(net.Buffers, 0, 2*len(shared)+1), 0
	for _, r := range shared {
		part, length := r.part.Bytes(), buf[r.start:]
		binary.BigEndian.PutUint32(length, binary.BigEndian.Uint32(length)+uint32(len(part)))
		at := r.start + replyHeaderSize + r.part.Offset
		pieces = append(pieces, buf[from:at], part)
		from = at
		done += r.size
	}
	if from < len(buf) {
		pieces = append(pieces, buf[from:])
	}
	var sent int64
	if secure, ok := o.nc.(framedTLS); ok {
		sent, err = secure.writePieces(pieces)
	} else {
		sent, err = pieces.WriteTo(o.nc)
	}
	o.env.Metrics.ResponseBytes.Add(sent)
	runtime.KeepAlive(shared) // [sharedLists] must find the parts while they are being sent
	return done + len(buf), err
}
