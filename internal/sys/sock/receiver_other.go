//go:build unix && !linux

package sock

import "syscall"

// Receiver reads from a TCP socket.
type Receiver struct{}

// NewReceiver returns a receiver.
func NewReceiver(syscall.RawConn) *Receiver { return new(Receiver) }

// Receive is like read(2). It cannot tell whether the socket is empty afterwards.
func (*Receiver) Receive(fd uintptr, b []byte) (n int, empty bool, err error) {
	n, err = syscall.Read(int(fd), b)
	return n, false, err
}
