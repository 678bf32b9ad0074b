package gateway_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// postRaw sends a request over HTTP/1, and returns the connection with the unread response.
func (s *server) postRaw(t *testing.T, path, body string) net.Conn {
	conn := must.Get(s.connect(t.Context(), ""))(t)
	t.Cleanup(func() { conn.Close() })
	must.Get(fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s",
		path, len(body), body))(t)
	return conn
}

// OpenStack's client etcd3gw parses each chunk alone.
func TestEachJSONMessageIsOneChunk(t *testing.T) { synctest.Test(t, testEachJSONMessageIsOneChunk) }

func testEachJSONMessageIsOneChunk(t *testing.T) {
	const size = 600 << 10
	value := strings.Repeat("v", size)
	s := startInside(t, newNode(t, gatewaytest.Options{}), gateway.Options{})
	must.Get(s.client(t).Put(testContext(t), "e/1", value))(t)
	for path, body := range map[string]string{
		"/v3/watch":            `{"create_request": {"key": "ZS8x", "start_revision": 1}}`,
		"/v3/election/observe": `{"name": "ZQ=="}`,
	} {
		response := textproto.NewReader(bufio.NewReader(s.postRaw(t, path, body)))
		assert.Equal(t, "HTTP/1.1 200 OK", must.Get(response.ReadLine())(t))
		must.Get(response.ReadMIMEHeader())(t)
		for chunk := []byte(nil); len(chunk) < size; {
			length := must.Get(strconv.ParseInt(must.Get(response.ReadLine())(t), 16, 64))(t)
			require.Positive(t, length, "%s has ended without a large message", path)
			chunk = make([]byte, length+int64(len("\r\n")))
			must.Get(io.ReadFull(response.R, chunk))(t)
			require.True(t, string(chunk) == "\n\r\n" || json.Valid(chunk),
				"%s: a chunk of %d bytes is not a message", path, length)
		}
	}
}

// Another request waits for the memory of a large message, while its reader is slow or stalls.
func TestOnlyAStalledJSONReaderIsDisconnected(t *testing.T) {
	for pause, isDisconnected := range map[time.Duration]bool{time.Second: false, 5 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			const size, piece = 1 << 20, 256 << 10
			o := gateway.Options{MaxUnread: 6 * size, RequestTimeout: time.Minute}
			s, ctx := startInside(t, newNode(t, gatewaytest.Options{}), o), testContext(t)
			c := s.client(t)
			for i := range 3 {
				must.Get(c.Put(ctx, fmt.Sprint("k", i), strings.Repeat("v", size)))(t)
			}
			conn := s.postRaw(t, "/v3/kv/range", `{"key": "azA="}`)
			_, err := io.CopyN(io.Discard, conn, 4<<10)
			require.NoError(t, err)
			waiting := make(chan error, 1)
			go func() {
				_, err := c.Get(ctx, "k", clientv3.WithPrefix())
				waiting <- err
			}()
			for read := 0; read <= size && err == nil; read += piece {
				time.Sleep(pause)
				require.True(t, isDisconnected || len(waiting) == 0, "the request does not wait")
				_, err = io.CopyN(io.Discard, conn, piece)
			}
			assert.Equal(t, isDisconnected, err != nil, "with pauses of %v: %v", pause, err)
			go io.Copy(io.Discard, conn)
			assert.NoError(t, <-waiting)
		})
	}
}
