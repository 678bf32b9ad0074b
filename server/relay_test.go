package server

import (
	"context"
	"fmt"
	"net"
	"testing"

	"zebu/internal/sys/sock"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
)

// startRelay returns a port whose connections it forwards to another one. It calls before with all
// data of both directions, which waits until that returns.
func startRelay(t *testing.T, to int, before func(data []byte)) (port int) {
	port = memnet.Ports(t, 1)
	l := must.Get(sock.Listen(t.Context(), new(net.ListenConfig), fmt.Sprint("127.0.0.1:", port)))(t)
	context.AfterFunc(t.Context(), func() { _ = l.Close() })
	forward := func(from, to net.Conn) {
		defer to.Close()
		for buf := make([]byte, 64<<10); ; {
			n, err := from.Read(buf)
			before(buf[:n])
			if err != nil {
				return
			}
			_, _ = to.Write(buf[:n]) // the other direction notices the end
		}
	}
	go func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			far, err := memnet.Dial(t.Context(), fmt.Sprint("127.0.0.1:", to))
			if err != nil {
				_ = near.Close()
				continue
			}
			go forward(near, far)
			go forward(far, near)
		}
	}()
	return port
}
