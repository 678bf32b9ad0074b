package gateway_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/metadata"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// dialSocket opens a WebSocket.
func (s *server) dialSocket(t testing.TB, path string, header http.Header) *websocket.Conn {
	t.Helper()
	conn, resp, err := websocket.DefaultDialer.DialContext(testContext(t), "ws://"+s.addr+path, header)
	require.NoError(t, err)
	resp.Body.Close()
	t.Cleanup(func() { conn.Close() })
	return conn
}

func sendText(t testing.TB, conn *websocket.Conn, text string) {
	t.Helper()
	require.NoError(t, conn.WriteMessage(websocket.TextMessage, []byte(text)))
}

func receiveText(t testing.TB, conn *websocket.Conn) string {
	t.Helper()
	_, b, err := conn.ReadMessage()
	require.NoError(t, err)
	return string(b)
}

// TestSocketStream uses two watches on one stream. The stream must end when the server stops.
func TestSocketStream(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	c, conn := s.client(t), s.dialSocket(t, "/v3/watch", nil)
	for i, key := range []string{"YQ==", "Yg=="} {
		sendText(t, conn, `{"create_request": {"key": "`+key+`"}}`)
		got := receiveText(t, conn)
		assert.Contains(t, got, `"created":true`, "created")
		assert.Equal(t, i == 1, strings.Contains(got, `"watch_id":"1"`), "created")
	}
	for _, key := range []string{"b", "a"} {
		must.Get(c.Put(testContext(t), key, strings.Repeat("v", 1<<20)))(t)
		if got := receiveText(t, conn); len(got) < 1<<20 || strings.Contains(got, `"watch_id":"1"`) != (key == "b") {
			t.Errorf("%d bytes: %.100s, want at least 1 MiB, with watch_id 1 only for b",
				len(got), got)
		}
	}
	ended := make(chan struct{})
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		s.Stop(ctx)
		close(ended)
	}()
	var closed *websocket.CloseError
	for {
		if _, _, err := conn.ReadMessage(); err != nil {
			assert.ErrorAs(t, err, &closed)
			break
		}
	}
	<-ended
}

// TestSocketIdle stops the server while WebSockets are open on which the clients have sent nothing.
func TestSocketIdle(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	for _, path := range []string{"/v3/watch", "/v3/kv/range", "/v3/nothing"} {
		s.dialSocket(t, path, nil)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	s.Stop(ctx)
	assert.NoError(t, ctx.Err(), "the server waits for idle WebSockets")
}

// bearerAuth is an Authenticator that gets the user from the token in the HTTP request.
type bearerAuth struct{ prefixAuth }

func (bearerAuth) Identify(ctx context.Context) (string, uint64, error) {
	if v := metadata.ValueFromIncomingContext(ctx, "authorization"); len(v) > 0 {
		return strings.TrimPrefix(v[0], "Bearer "), 7, nil
	}
	return "", 0, nil
}

// TestSocketToken sends a token in the Sec-WebSocket-Protocol header, because web pages cannot set
// others.
func TestSocketToken(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{Authenticator: bearerAuth{}})
	for token, want := range map[string]string{"": `desc = etcdserver: user name is empty"`, "Bearer, u": `"created":true}}`, "Bearer,u": `"created":true}}`} {
		header := http.Header{}
		if token != "" {
			header.Set("Sec-WebSocket-Protocol", token)
		}
		conn := s.dialSocket(t, "/v3/watch", header)
		sendText(t, conn, `{"create_request": {"key": "dQ=="}}`)
		got := strings.ReplaceAll(receiveText(t, conn), " ", "")
		assert.Contains(t, got, strings.ReplaceAll(want, " ", ""), "%q", token)
	}
}

// TestSocketMessageTooLarge sends a message that is too large for a request.
func TestSocketMessageTooLarge(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{MaxRequestBytes: 1000})
	conn := s.dialSocket(t, "/v3/watch", nil)
	err := conn.WriteMessage(websocket.TextMessage, []byte(fmt.Sprintf(`{"create_request": {"key": "%s"}}`, strings.Repeat("A", 4<<20))))
	for err == nil {
		_, _, err = conn.ReadMessage()
	}
	if got := must.Get(s.client(t).Status(testContext(t), s.addr))(t); len(got.Errors) > 0 || s.node.Status().Watches != 0 {
		t.Errorf("a message of 4 MiB has made %d watches, %v; want none",
			s.node.Status().Watches, got.Errors)
	}
}
