package gateway

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/gorilla/websocket"
)

// closeTimeout limits how long it may take to send the close message on a WebSocket.
const closeTimeout = time.Second

// sockets lets clients use WebSocket, as in etcd. Web pages need it for streams, because over
// HTTP/1 a browser cannot send and receive at the same time. Each incoming message is a JSON
// request and each outgoing one an answer. When the web server shuts down, sockets refuses new
// connections and closes the open ones.
func (s *Server) sockets(next http.Handler) http.Handler {
	ended := make(chan struct{})
	s.web.RegisterOnShutdown(func() { close(ended) })
	// checkOrigin has already checked the origin.
	upgrader := websocket.Upgrader{CheckOrigin: func(*http.Request) bool { return true }}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !websocket.IsWebSocketUpgrade(r) {
			next.ServeHTTP(w, r)
			return
		}
		if !s.hold() {
			http.Error(w, errStopped.Error(), http.StatusServiceUnavailable)
			return
		}
		defer s.done.Done()
		const bearer = "Bearer"
		token, known := strings.CutPrefix(r.Header.Get("Sec-WebSocket-Protocol"), bearer+",")
		answer := http.Header{}
		if known {
			answer.Set("Sec-WebSocket-Protocol", bearer)
		}
		conn, err := upgrader.Upgrade(w, r, answer)
		if err != nil {
			return // Upgrade has sent an error to the client
		}
		conn.SetReadLimit(s.maxBody())
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		body, messages := io.Pipe()
		request := r.Clone(ctx)
		request.Method, request.Body, request.Header = http.MethodPost, body, http.Header{}
		if known {
			request.Header.Set("Authorization", bearer+" "+strings.TrimSpace(token))
		}
		receiving := make(chan struct{})
		go func() {
			defer close(receiving)
			defer cancel()
			receive(conn, messages)
		}()
		stop := context.AfterFunc(ctx, func() { _ = body.Close() })
		defer stop()
		finished := make(chan struct{})
		defer close(finished)
		go func() {
			select {
			case <-ended: // also ends a write to a client that reads nothing
				_ = conn.Close()
			case <-finished:
			}
		}()
		out := &socketWriter{conn: conn}
		next.ServeHTTP(out, request)
		out.end()
		_ = conn.Close()
		_ = body.Close() // unblocks receive if it is still writing a message
		<-receiving
	})
}

// hold makes Stop wait until done.Done is called. It returns false if the server has already been
// stopped.
func (s *Server) hold() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ended {
		s.done.Add(1)
	}
	return !s.ended
}

// receive copies messages to a pipe until the connection or the pipe is closed.
func receive(conn *websocket.Conn, to *io.PipeWriter) {
	defer to.Close()
	for {
		_, b, err := conn.ReadMessage()
		if err != nil {
			return
		}
		if _, err := to.Write(append(b, '\n')); err != nil {
			return
		}
	}
}

// socketWriter sends each line of an answer as a message.
type socketWriter struct {
	conn   *websocket.Conn
	header http.Header
	rest   []byte // an incomplete line
}

// Header implements http.ResponseWriter. The header is never sent.
func (w *socketWriter) Header() http.Header {
	if w.header == nil {
		w.header = http.Header{}
	}
	return w.header
}

// WriteHeader implements http.ResponseWriter. It ignores the status code, because the message
// contains the error too.
func (w *socketWriter) WriteHeader(int) {}

// Flush implements http.Flusher.
func (w *socketWriter) Flush() {}

// Write implements http.ResponseWriter. It never fails. If the client has disconnected, receive
// detects it.
func (w *socketWriter) Write(b []byte) (int, error) {
	w.rest = append(w.rest, b...)
	for {
		line, rest, whole := bytes.Cut(w.rest, []byte("\n"))
		if !whole {
			return len(b), nil
		}
		w.send(line)
		w.rest = bytes.Clone(rest) // an idle watch must not keep its largest message
	}
}

func (w *socketWriter) send(line []byte) {
	if len(line) > 0 {
		_ = w.conn.WriteMessage(websocket.TextMessage, line)
	}
}

// end sends the incomplete last line and the close message.
func (w *socketWriter) end() {
	w.send(w.rest)
	bye := websocket.FormatCloseMessage(websocket.CloseNormalClosure, "")
	_ = w.conn.WriteControl(websocket.CloseMessage, bye, time.Now().Add(closeTimeout))
}
