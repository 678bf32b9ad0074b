//go:build unix

package clients

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"syscall"

	"zebu/internal/sys/sock"
)

// setBacklog sets the length of the accept queue. It calls listen(2) again, which changes the
// length on a socket that is already listening.
func setBacklog(ln net.Listener, n int) error {
	t, ok := ln.(*net.TCPListener)
	if !ok {
		return nil
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return err
	}
	cerr := raw.Control(func(fd uintptr) {
		err = os.NewSyscallError("listen", syscall.Listen(int(fd), n))
	})
	return errors.Join(cerr, err)
}

// socket reads and writes a TCP connection. Unlike the net package, it needs a buffer only when
// there is input, and it can write without blocking. One goroutine may read while another writes.
type socket struct {
	*sock.Writer
	receiver *sock.Receiver
}

// newSocket returns nil if nc is not a plain TCP connection.
func newSocket(nc net.Conn) *socket {
	w := sock.NewWriter(nc)
	if w == nil {
		return nil
	}
	return &socket{w, sock.NewReceiver(w.Raw())}
}

// readEach passes input to handle until that returns false. handle owns the buffer, which is from
// [getBuffer]. Closing the connection waits for handle; see [outbox.interrupt].
//
// Every Read of package net first reads the socket, and waits only if that returns EAGAIN. So a
// client with one request at a time would cost two system calls for each. readEach stays inside
// one Read, and waits directly when the socket is empty.
func (s *socket) readEach(handle func([]byte) bool) (err error) {
	// If this function returns false, the goroutine waits for input, without a buffer.
	waitErr := s.Raw().Read(func(fd uintptr) (done bool) {
		for {
			buf := getBuffer()
			n, empty, readErr := s.receiver.Receive(fd, buf[:cap(buf)])
			if n > 0 {
				done = !handle(buf[:n])
				if done || empty {
					return done
				}
				continue
			}
			putBuffer(buf)
			switch {
			case errors.Is(readErr, syscall.EAGAIN):
				return false
			case !errors.Is(readErr, syscall.EINTR):
				err = cmp.Or(readErr, io.EOF)
				return true
			}
		}
	})
	return cmp.Or(err, waitErr)
}
