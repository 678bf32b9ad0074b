package recipes

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/go-zookeeper/zk"
)

// A server does not state its limit for requests. It closes the connection when it gets a larger
// one, which looks like an outage.
const (
	smallRequest = 1024 // bytes that every server accepts
	sizeProbes   = 5    // lost connections after which a size counts as too large
)

var errTooLarge = errors.New("too large")

// requestSizes has the size of the largest request of a connection.
type requestSizes struct{ current, lastClosed atomic.Int64 }

func (s *requestSizes) onSent(size int) { s.current.Store(max(s.current.Load(), int64(size))) }
func (s *requestSizes) onDisconnected() { s.lastClosed.Store(s.current.Swap(0)) }

// sendCreate is zk.Conn.Create with the client's ACL. Its error is not transient if the request is
// too large.
func (c *Client) sendCreate(p string, data []byte, flags int32) (string, error) {
	created, err := c.conn.Create(p, data, flags, c.acl)
	return created, c.explainSize(err, data, c.createSize(p, data))
}

// createSize returns the size of a request to create a node.
func (c *Client) createSize(p string, data []byte) int {
	size := 24 + len(p) + len(data) // with the header, three lengths and the flags
	for _, a := range c.acl {
		size += 12 + len(a.Scheme) + len(a.ID)
	}
	return size
}

// explainSize takes the error of a request, and replaces it if the cause is the request's size.
func (c *Client) explainSize(err error, data []byte, size int) error {
	const text = "a request of %d bytes, with %d bytes of data, is %w"
	switch {
	case errors.Is(err, zk.ErrShortBuffer):
		return fmt.Errorf(text+": the client sends at most 1.5 MiB: %w",
			size, len(data), errTooLarge, err)
	case transient(err) && size > smallRequest && c.isRefused(size):
		return fmt.Errorf(text+": the servers close the connection; check their jute.maxbuffer",
			size, len(data), errTooLarge)
	}
	return err
}

// isRefused reports whether the servers respond to small reads, but close the connection at each
// read of the given size.
func (c *Client) isRefused(size int) bool {
	const overhead = 13 // the header, the path's length and the watch flag
	padded := "/" + strings.Repeat("x", size-overhead-1)
	for closed := 0; closed < sizeProbes; {
		if c.isClosed() {
			return false
		}
		if _, _, err := c.conn.Exists("/"); transient(err) {
			continue
		}
		if _, _, err := c.conn.Exists(padded); !transient(err) {
			return false
		}
		// Otherwise this read was not sent, or another caller's request is the likely cause.
		if c.sizes.lastClosed.Load() == int64(size) {
			closed++
		}
	}
	return true
}
