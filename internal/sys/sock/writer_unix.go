//go:build unix

package sock

import (
	"errors"
	"net"
	"syscall"
)

// Writer writes to one connection without waiting. Only one goroutine may use it at a time. Others
// may read from the connection meanwhile.
type Writer struct {
	raw  syscall.RawConn
	buf  []byte
	n    int
	err  error
	step func(fd uintptr) bool // created once, because a closure for each call would be allocated
}

// NewWriter returns a writer for c, or nil if c is not a plain TCP connection.
func NewWriter(c net.Conn) *Writer {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return nil
	}
	w := &Writer{raw: raw}
	w.step = w.write
	return w
}

// Raw returns the raw connection.
func (w *Writer) Raw() syscall.RawConn { return w.raw }

func (w *Writer) write(fd uintptr) bool {
	for {
		w.n, w.err = syscall.Write(int(fd), w.buf)
		if !errors.Is(w.err, syscall.EINTR) {
			return true
		}
	}
}

// Try makes one system call and returns the number of bytes written. It returns 0 and no error if
// the socket's buffer is full.
func (w *Writer) Try(b []byte) (int, error) {
	w.buf = b
	err := w.raw.Write(w.step)
	w.buf = nil
	if err != nil {
		return 0, err
	}
	if errors.Is(w.err, syscall.EAGAIN) {
		return 0, nil
	}
	return max(w.n, 0), w.err
}
