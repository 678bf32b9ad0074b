package clients

import "sync"

// Sizes of the buffers of a connection. An idle connection has no buffers.
const (
	busyReadBuffer = 64 << 10
	// firstReadBuffer is the size of the buffer for the handshake. It is small because many
	// connections may wait for their sessions at the same time.
	firstReadBuffer = 64
)

// buffers contains free buffers, which busy connections use for input and output. It holds arrays,
// because each returned slice would need an allocation for its header.
var buffers = sync.Pool{New: func() any { return new([busyReadBuffer]byte) }}

func getBuffer() []byte { return buffers.Get().(*[busyReadBuffer]byte)[:0] }

// putBuffer returns a buffer. It ignores buffers of another size.
func putBuffer(b []byte) {
	if cap(b) == busyReadBuffer {
		buffers.Put((*[busyReadBuffer]byte)(b[:busyReadBuffer]))
	}
}
