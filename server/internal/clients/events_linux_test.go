package clients

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
)

// block gives the kernel more than the client's buffer can take.
func (o *socketOutbox) block(t *testing.T) {
	require.NoError(t, o.raw.(*net.TCPConn).SetWriteBuffer(1<<20))
	require.NoError(t, o.client.(*net.TCPConn).SetReadBuffer(4<<10))
	for buf := make([]byte, 1<<20); must.Get(o.sock.Try(buf))(t) > 0; {
	}
}

// On a slow link, one write blocks for many seconds although the client reads all that arrives.
func TestClientReadsWhileTheKernelSends(t *testing.T) {
	o := newSocketOutbox(t)
	o.block(t)
	o.blockedAt = time.Now().Add(-2 * time.Hour)
	assert.False(t, o.hasReadNothingFor(time.Hour))
}

// A write also lasts long if the server itself is paused, or short of CPU time.
func TestClientThatHasTakenEverythingReads(t *testing.T) {
	o := newSocketOutbox(t)
	o.blockedAt = time.Now().Add(-time.Hour)
	assert.False(t, o.hasReadNothingFor(0))
	o.block(t)
	assert.True(t, o.hasReadNothingFor(0), "with a full socket")
}
