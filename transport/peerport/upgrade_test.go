package peerport

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/quorum"
	"zebu/test/harness/must"
)

// HTTP proxies open a tunnel only after a valid WebSocket handshake, and some send a key of their
// own.
func TestResponseToUpgrade(t *testing.T) {
	const exampleOfRFC6455 = "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
	for _, state := range []State{{Members: members(t)}, {Callers: make(chan<- quorum.PeerAddr)}} {
		p, addr := serve(t, nil, state)
		defer p.Election.Listen().Close()
		for _, key := range []string{exampleOfRFC6455, ""} {
			c := must.Get(net.Dial("tcp", quorumAddress(addr)))(t)
			defer c.Close()
			fmt.Fprintf(c, "GET /zebu/election HTTP/1.1\r\nHost: a\r\nZebu-Cluster: 1\r\n%s\r\n", key)
			r := must.Get(http.ReadResponse(bufio.NewReader(c), nil))(t)
			require.Equal(t, http.StatusSwitchingProtocols, r.StatusCode)
			assert.Equal(t, "Upgrade", r.Header.Get("Connection"))
			assert.Equal(t, "websocket", r.Header.Get("Upgrade"))
			if key != "" {
				assert.Equal(t, "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=", r.Header.Get("Sec-WebSocket-Accept"))
			}
		}
	}
}

func TestRequestForUpgrade(t *testing.T) {
	headers := make(chan http.Header, 1)
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		headers <- r.Header
		if c, _, err := http.NewResponseController(w).Hijack(); assert.NoError(t, err) {
			io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nContent-Length: 0\r\n\r\n")
			c.Close()
		}
	}))
	defer member.Close()
	addr := addrOf(t, member.URL)
	c, err := New(1, nil, zap.NewNop()).Quorum.Dial(t.Context(), "tcp", quorumAddress(addr))
	require.NoError(t, err, "without the headers in the response")
	c.Close()
	h := <-headers
	assert.Equal(t, "Upgrade", h.Get("Connection"))
	assert.Equal(t, "websocket", h.Get("Upgrade"))
	assert.Equal(t, "13", h.Get("Sec-WebSocket-Version"))
	assert.Len(t, must.Get(base64.StdEncoding.DecodeString(h.Get("Sec-WebSocket-Key")))(t), 16)

	_, _ = AskCluster(t.Context(), nil, addr)
	assert.Empty(t, (<-headers).Get("Upgrade"), "in an ordinary request")
}
