package sock

import (
	"encoding/binary"
	"syscall"

	"golang.org/x/sys/unix"
)

// Receiver reads from a TCP socket and finds out in the same system call whether the socket is
// empty afterwards.
type Receiver struct {
	control [unix.SizeofCmsghdr + 8]byte // holds the number of bytes that are left
}

// NewReceiver prepares a socket for [Receiver.Receive].
func NewReceiver(raw syscall.RawConn) *Receiver {
	// Without this option, Receive never reports an empty socket.
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.SOL_TCP, unix.TCP_INQ, 1)
	})
	return new(Receiver)
}

// Receive is like read(2). If empty is true, no input is left, and the peer has not closed the
// connection.
func (r *Receiver) Receive(fd uintptr, b []byte) (n int, empty bool, err error) {
	n, size, _, _, err := syscall.Recvmsg(int(fd), b, r.control[:], 0)
	const at = unix.SizeofCmsghdr
	return n, err == nil && size >= at+4 && binary.NativeEndian.Uint32(r.control[at:]) == 0, err
}
