package sock

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMinRoundTrip(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	start := time.Now()
	c, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	handshake := time.Since(start)

	got := MinRoundTrip(c)
	assert.Positive(t, got, "after the TCP handshake")
	assert.LessOrEqual(t, got, handshake+time.Millisecond, "after the TCP handshake")
	assert.Equal(t, got, MinRoundTrip(tls.Client(c, nil)), "through TLS")

	require.NoError(t, c.Close())
	assert.Zero(t, MinRoundTrip(c), "after Close")
	pipe, _ := net.Pipe()
	assert.Zero(t, MinRoundTrip(pipe), "without a socket")
}
