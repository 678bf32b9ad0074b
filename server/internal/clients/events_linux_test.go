package clients

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/certstest"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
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

// newTLSOutbox returns an outbox whose client reads nothing after the handshake.
func newTLSOutbox(t *testing.T) *socketOutbox {
	o, root := newSocketOutbox(t), certstest.Authority(t, "root")
	config := certstest.ServerConfig(t, root, certstest.Server(t, root, "zk"))
	config.ClientAuth = tls.NoClientCert
	o.below = &belowTLS{
		Conn:       o.raw,
		writer:     o.sock.Writer,
		recordStep: o.recordStep,
		backlog:    new(backlog),
	}
	secure := tls.Server(o.below, config)
	o.nc, o.sock = framedTLS{secure, o.below}, nil
	roots := x509.NewCertPool()
	roots.AddCert(root.Cert)
	go func() { _ = tls.Client(o.client, &tls.Config{RootCAs: roots, ServerName: "zk"}).Handshake() }()
	require.NoError(t, secure.Handshake())
	return o
}

// A reader that blocks in a write would miss the pings of its client.
func TestReaderDoesNotWriteLargeTLSReplies(t *testing.T) {
	o, returned := newTLSOutbox(t), new(atomic.Bool)
	o.add(make([]byte, 1<<20), 0)
	go func() { o.flushReplies(); returned.Store(true) }()
	wait.Until(t, "the flush to return", returned.Load)
}

// The rest of the reader's own records is sent by a write that does not pass through the outbox.
func TestFrozenTLSClientIsNoticedAfterAShortWrite(t *testing.T) {
	o := newTLSOutbox(t)
	wait.Until(t, "a blocked write", func() bool {
		for !o.isSending() {
			o.add(make([]byte, maxCollected/2), 0)
			o.flushReplies()
			require.False(t, o.gone.Load())
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		return o.hasReadNothingFor(0)
	})
}
