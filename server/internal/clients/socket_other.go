//go:build !unix

package clients

import (
	"net"

	"zebu/internal/sys/sock"
)

// setBacklog does nothing, because the backlog cannot be changed here.
func setBacklog(net.Listener, int) error { return nil }

// socket is not used here: connections use the net package instead.
type socket struct{ *sock.Writer }

func newSocket(net.Conn) *socket { return nil }

func (*socket) readEach(func([]byte) bool) error { return net.ErrClosed }
