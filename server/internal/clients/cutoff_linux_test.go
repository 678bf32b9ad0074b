package clients

import (
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// The reader also resets the connection, but only after drainTime.
func TestKernelStopsSendingWithoutTheReader(t *testing.T) {
	o := newSocketOutbox(t)
	// The first write leaves more in the kernel than the client can receive.
	require.NoError(t, o.raw.(*net.TCPConn).SetWriteBuffer(1<<20))
	require.NoError(t, o.client.(*net.TCPConn).SetReadBuffer(4<<10))
	o.add(make([]byte, 1<<20), 0)
	o.flushOrDefer()
	o.mu.Lock()
	o.closeSoon()
	o.mu.Unlock()
	raw := must.Get(o.raw.(syscall.Conn).SyscallConn())(t)
	wait.Until(t, "the close", func() bool { return raw.Control(func(uintptr) {}) != nil })
	_, err := io.ReadAll(o.client)
	require.ErrorIs(t, err, syscall.ECONNRESET)
}
