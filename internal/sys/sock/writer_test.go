//go:build unix

package sock

import (
	"bytes"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWriter(t *testing.T) {
	near, far := connectedPair(t)
	w := NewWriter(near)
	part := bytes.Repeat([]byte("x"), 1<<20)
	sent := 0
	for { // until the socket's buffer is full
		n, err := w.Try(part)
		require.NoError(t, err)
		sent += n
		if n == 0 {
			break
		}
	}
	require.NotZero(t, sent, "nothing was written")
	_, err := io.ReadFull(far, make([]byte, sent))
	require.NoError(t, err, "%d bytes were said to be written", sent)
	near.Close()
	_, err = w.Try(part)
	assert.Error(t, err, "no error of a connection that is closed")
	assert.Nil(t, NewWriter(struct{ net.Conn }{far}), "a writer for what is not plain TCP")
}

func connectedPair(t *testing.T) (near, far net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	far, err = net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { far.Close() })
	near, err = l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { near.Close() })
	return near, far
}
