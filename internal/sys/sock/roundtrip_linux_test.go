package sock

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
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

	// After more samples, the kernel's smoothed round trip is above the minimum.
	peer, err := l.Accept()
	require.NoError(t, err)
	defer peer.Close()
	for range 20 {
		for _, ends := range [][2]net.Conn{{c, peer}, {peer, c}} {
			_, err := ends[0].Write([]byte{0})
			require.NoError(t, err)
			_, err = ends[1].Read(make([]byte, 1))
			require.NoError(t, err)
		}
	}
	raw, err := c.(*net.TCPConn).SyscallConn()
	require.NoError(t, err)
	var info *unix.TCPInfo
	require.NoError(t, raw.Control(func(fd uintptr) {
		info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	}))
	require.NoError(t, err)
	assert.EqualValues(t, info.Min_rtt, MinRoundTrip(c).Microseconds(), "tcpi_min_rtt, in µs")

	require.NoError(t, c.Close())
	assert.Zero(t, MinRoundTrip(c), "after Close")
	pipe, _ := net.Pipe()
	assert.Zero(t, MinRoundTrip(pipe), "without a socket")
}

func TestSendingPause(t *testing.T) {
	assert.Greater(t, sendingPause(unix.TCPInfo{}), time.Hour, "without statistics")
	info := unix.TCPInfo{State: unix.BPF_TCP_ESTABLISHED, Last_data_sent: 5000, Last_ack_recv: 1000}
	assert.Equal(t, 5*time.Second, sendingPause(info), "the peer answers only probes")
	info.Unacked = 1
	assert.Equal(t, time.Second, sendingPause(info), "data in flight arrives")
}
