package transport

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"zebu/proto"
	"zebu/test/harness/freeport"
)

// testTimeout is how long a test waits for an event.
const testTimeout = 20 * time.Second

// shortTimeout is for timeouts that a test lets expire, but within which other steps must complete
// even on a busy machine.
const shortTimeout = time.Second

// freePort returns a free port of the loopback interface.
func freePort(t *testing.T) proto.HostPort {
	t.Helper()
	port, err := freeport.Next()
	require.NoError(t, err)
	return proto.HostPort{Host: "127.0.0.1", Port: port}
}

func hostPort(t *testing.T, a net.Addr) proto.HostPort {
	t.Helper()
	hp, err := proto.ParseHostPort(a.String())
	require.NoError(t, err)
	return hp
}

// errorLog returns a log for errors only, because many tests cause warnings.
func errorLog(t *testing.T) *zap.Logger {
	return zaptest.NewLogger(t, zaptest.Level(zap.ErrorLevel))
}

// dialRaw opens a connection without the code of this package.
func dialRaw(t *testing.T, to proto.HostPort) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", to.String())
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(testTimeout)))
	return c
}

// listenRaw listens without the code of this package, as a peer that is not zebu.
func listenRaw(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func acceptRaw(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	require.NoError(t, l.(*net.TCPListener).SetDeadline(time.Now().Add(testTimeout)))
	c, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(testTimeout)))
	return c
}

func mustWrite(t *testing.T, c net.Conn, b []byte) {
	t.Helper()
	_, err := c.Write(b)
	require.NoError(t, err)
}

// mustEnd waits until the other side has closed a connection without sending anything more.
func mustEnd(t *testing.T, c net.Conn) {
	t.Helper()
	var b [1]byte
	n, err := c.Read(b[:])
	if e, ok := err.(net.Error); n != 0 || err == nil || (ok && e.Timeout()) {
		t.Fatalf("connection still open: %d, %v", n, err)
	}
}

func readFrame(t *testing.T, c net.Conn) proto.Notification {
	t.Helper()
	var head [4]byte
	_, err := io.ReadFull(c, head[:])
	require.NoError(t, err)
	body := make([]byte, binary.BigEndian.Uint32(head[:]))
	_, err = io.ReadFull(c, body)
	require.NoError(t, err)
	var n proto.Notification
	require.NoError(t, n.Decode(body))
	return n
}

func frame(n proto.Notification) []byte { return frameOf(&n) }
