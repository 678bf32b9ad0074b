package clients

import "sync"

// Sizes of the buffers of a connection. An idle connection has no buffers.
const (
	busyReadBuffer = 64 << 10
	// firstReadBuffer is the size of the buffer for the handshake. It is small because many
	// connections may wait for their sessions at the same time.
	firstReadBuffer = 64
)

// buffers contains free buffers of busyReadBuffer bytes. Busy connections use them for input and
// output. It keeps up to maxFreeBuffers, somewhat more than two processors can use at a time. The
// garbage collector takes the rest. A sync.Pool would allocate a slice header for each returned
// buffer.
var buffers struct {
	mu   sync.Mutex
	free [][]byte
}

const maxFreeBuffers = 64

func getBuffer() []byte {
	buffers.mu.Lock()
	defer buffers.mu.Unlock()
	n := len(buffers.free) - 1
	if n < 0 {
		return make([]byte, 0, busyReadBuffer)
	}
	b := buffers.free[n]
	buffers.free = buffers.free[:n]
	return b
}

// putBuffer returns a buffer. It ignores buffers of another size.
func putBuffer(b []byte) {
	if cap(b) != busyReadBuffer {
		return
	}
	buffers.mu.Lock()
	defer buffers.mu.Unlock()
	if len(buffers.free) < maxFreeBuffers {
		buffers.free = append(buffers.free, b[:0])
	}
}

// listBuffers has buffers for long lists of children, as *[]byte. Without it, a client that reads
// such a list again and again would keep the garbage collector running.
var listBuffers = sync.Pool{New: func() any { return new([]byte) }}
