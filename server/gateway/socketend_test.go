package gateway

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/require"
)

// TestSocketUnread has a handler that returns before it has read a whole message. The server must
// not wait for the rest to be read.
func TestSocketUnread(t *testing.T) {
	s := &Server{web: &http.Server{}}
	s.Options.complete()
	web := httptest.NewServer(s.sockets(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = r.Body.Read(make([]byte, 1))
	})))
	conn, resp, err := websocket.DefaultDialer.DialContext(t.Context(), "ws"+strings.TrimPrefix(web.URL, "http"), nil)
	require.NoError(t, err)
	resp.Body.Close()
	defer conn.Close()
	require.NoError(t, conn.WriteMessage(websocket.TextMessage, []byte(`{}`)))
	ended := make(chan struct{})
	go func() {
		s.done.Wait() // as Stop does
		web.Close()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(10 * time.Second):
		t.Fatal("the handler waits until the rest is read")
	}
}
