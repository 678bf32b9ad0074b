package gateway

import (
	"context"
	"crypto/x509"
	"net"
	"net/http"
	"strconv"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"zebu/internal/security/audit"
	"zebu/server/gateway/internal/budget"
)

// jsonCallKey is the metadata key with the id of the JSON request for which a call is made. Clients
// cannot forge it, because it is ignored on connections from outside the process.
const jsonCallKey = "zebu-json-call"

// connKey is the context key for the connection of an HTTP request.
type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	if conn := budget.ConnOf(c.RemoteAddr()); conn != nil {
		return context.WithValue(ctx, connKey{}, conn)
	}
	return ctx
}

// jsonCalls is the set of JSON requests in progress. Each of them is a gRPC call inside the
// process.
type jsonCalls struct {
	mu    sync.Mutex
	last  uint64
	calls map[string]*jsonCall
}

// jsonCall is a JSON request in progress.
type jsonCall struct {
	budget.JSONCall
	id           string
	certificates []*x509.Certificate // of the client
}

// find returns the JSON request for which a call is made.
func (j *jsonCalls) find(ctx context.Context) *jsonCall {
	ids := metadata.ValueFromIncomingContext(ctx, jsonCallKey)
	if len(ids) != 1 {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.calls[ids[0]]
}

// handler serves JSON requests and counts their answers against [Options.MaxUnread].
func (j *jsonCalls) handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.WithContext(audit.WithCaller(r.Context(), callerAt(r.RemoteAddr, r.TLS)))
		conn, ok := r.Context().Value(connKey{}).(*budget.Conn)
		if !ok {
			next.ServeHTTP(w, r)
			return
		}
		call := &jsonCall{JSONCall: budget.JSONCall{Conn: conn}}
		if r.TLS != nil {
			call.certificates = r.TLS.PeerCertificates
		}
		j.mu.Lock()
		j.last++
		call.id = strconv.FormatUint(j.last, 10)
		if j.calls == nil {
			j.calls = map[string]*jsonCall{}
		}
		j.calls[call.id] = call
		j.mu.Unlock()
		defer func() {
			j.mu.Lock()
			delete(j.calls, call.id)
			j.mu.Unlock()
			call.End()
		}()
		ctx := context.WithValue(r.Context(), jsonKey{}, call)
		next.ServeHTTP(&jsonWriter{w, call}, r.WithContext(ctx))
	})
}

// jsonWriter writes the answers of a jsonCall.
type jsonWriter struct {
	http.ResponseWriter
	call *jsonCall
}

// Write implements http.ResponseWriter. Only now does the answer wait for the client.
func (w *jsonWriter) Write(b []byte) (int, error) {
	w.call.Conn.BeginOutput()
	defer w.call.Conn.EndOutput()
	return w.ResponseWriter.Write(b)
}

// Unwrap lets [http.ResponseController] find the original writer.
func (w *jsonWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// FlushError implements what [http.ResponseController] uses to flush. The JSON gateway flushes
// after each answer of a stream.
func (w *jsonWriter) FlushError() error {
	w.call.Conn.BeginOutput()
	defer w.call.Conn.EndOutput()
	err := http.NewResponseController(w.ResponseWriter).Flush()
	w.call.Written()
	return err
}

type jsonKey struct{}

// jsonMetadata adds the id of the JSON request to the metadata of a call.
func jsonMetadata(ctx context.Context) context.Context {
	call, ok := ctx.Value(jsonKey{}).(*jsonCall)
	if !ok {
		return ctx
	}
	md, _ := metadata.FromOutgoingContext(ctx) // this is a copy
	if md == nil {
		md = metadata.MD{}
	}
	md.Set(jsonCallKey, call.id)
	return metadata.NewOutgoingContext(ctx, md)
}

func nameUnary(
	ctx context.Context, method string, r, resp any, conn *grpc.ClientConn, call grpc.UnaryInvoker,
	o ...grpc.CallOption,
) error {
	return call(withCaller(jsonMetadata(ctx)), method, r, resp, conn, o...)
}

func nameStream(
	ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	open grpc.Streamer, o ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return open(withCaller(jsonMetadata(ctx)), d, conn, method, o...)
}
