package memnet

import (
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/internal/sys/sock"
	"zebu/test/harness/must"
)

func connect(t *testing.T) (client, server net.Conn) {
	l := must.Get(sock.Listen(t.Context(), new(net.ListenConfig), "127.0.0.1:0"))(t)
	client = must.Get(Dial(t.Context(), l.Addr().String()))(t)
	server = must.Get(l.Accept())(t)
	t.Cleanup(func() { l.Close(); client.Close(); server.Close() })
	return client, server
}

func TestRealTimeUsesRealSockets(t *testing.T) {
	_, server := connect(t)
	assert.IsType(t, new(net.TCPConn), server)
}

func TestConnection(t *testing.T) {
	Test(t, func(t *testing.T) {
		client, server := connect(t)
		client.SetDeadline(time.Now().Add(time.Hour))
		_, err := client.Write(make([]byte, window+1))
		assert.ErrorIs(t, err, os.ErrDeadlineExceeded)
		client.Close()
		closed := time.Now()
		assert.Len(t, must.Get(io.ReadAll(server))(t), window)
		assert.Equal(t, Latency, time.Since(closed))

		client, server = connect(t)
		client.Write([]byte("lost"))
		Reset(server.LocalAddr().(*net.TCPAddr).Port)
		_, err = server.Read(make([]byte, 1))
		assert.ErrorIs(t, err, syscall.ECONNRESET)

		_, err = Dial(t.Context(), loopback(Ports(t, 1)).String())
		assert.ErrorIs(t, err, syscall.ECONNREFUSED)
	})
}
