package recipes

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"math"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const codeAPIError, codeThrottled = -100, -127

// refusing returns a dialer whose connections refuse each request n times with an error code.
func refusing(dial zk.Dialer, code int32, n int) zk.Dialer {
	return func(network, address string, timeout time.Duration) (net.Conn, error) {
		conn, err := dial(network, address, timeout)
		if err != nil {
			return nil, err
		}
		return &refusingConn{Conn: conn, code: code, n: n, tries: map[string]int{}}, nil
	}
}

// refusingConn replaces a refused request with a read of the root, and its response with the error.
type refusingConn struct {
	net.Conn
	code    int32
	n       int
	tries   map[string]int // by request, without its xid
	refused sync.Map       // xids
	unread  bytes.Buffer
}

func (c *refusingConn) Write(b []byte) (int, error) {
	xid, op, request := int32At(b, 4), int32At(b, 8), string(b[8:])
	if xid <= 0 || op <= 0 || op >= opSetAuth {
		return c.Conn.Write(b)
	}
	c.tries[request]++
	if c.tries[request] > c.n {
		delete(c.tries, request)
		return c.Conn.Write(b)
	}
	c.refused.Store(xid, true)
	const length, existsRoot = "\x00\x00\x00\x0e", "\x00\x00\x00\x03\x00\x00\x00\x01/\x00"
	_, err := io.WriteString(c.Conn, length+string(b[4:8])+existsRoot)
	return len(b), err
}

func (c *refusingConn) Read(b []byte) (int, error) {
	if c.unread.Len() == 0 {
		if _, err := io.CopyN(&c.unread, c.Conn, 4); err != nil {
			return 0, err
		}
		if _, err := io.CopyN(&c.unread, c.Conn, int64(int32At(c.unread.Bytes(), 0))); err != nil {
			return 0, err
		}
		frame := c.unread.Bytes()
		if _, isRefused := c.refused.LoadAndDelete(int32At(frame, 4)); isRefused {
			binary.BigEndian.PutUint32(frame[16:], uint32(c.code))
		}
	}
	return c.unread.Read(b)
}

func TestThrottledRequestIsRepeated(t *testing.T) {
	t.Parallel()
	c := clientWith(t, Options{Dial: refusing(net.DialTimeout, codeThrottled, 2)})
	_, err := c.get(testContext(t), "/")
	assert.NoError(t, err)
}

func TestRefusedRequestPausesAndEndsWithItsCaller(t *testing.T) {
	t.Parallel()
	c := clientWith(t, Options{Dial: refusing(net.DialTimeout, codeAPIError, math.MaxInt)})
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	start, tries, cleaned := time.Now(), 0, make(chan error, 1)
	_, err := callWithCleanup(ctx, c, func(conn *zk.Conn) (node, error) {
		tries++
		if tries == 4 {
			cancel()
		}
		return readNode("/")(conn)
	}, func(_ node, err error) { cleaned <- err })
	require.ErrorIs(t, err, context.Canceled)
	assert.ErrorIs(t, receive(t, cleaned, "the cleanup"), context.Canceled)
	assert.Equal(t, 4, tries)
	assert.GreaterOrEqual(t, time.Since(start), 35*time.Millisecond, "three growing pauses")
}
