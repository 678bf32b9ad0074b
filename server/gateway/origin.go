package gateway

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"zebu/internal/security/origin"
)

// checkOrigin refuses requests from web pages whose origin [Options.CORS] does not allow.
//
// Browsers send a page's requests to every server that they can reach, even to one on the user's
// own machine. Without this check any page could read and write the keys there. Preflight requests
// and WebSocket handshakes have an Origin header too. Other programs send none, or the server's own
// origin, as Python's websocket-client does. No page has that origin, because the port serves none.
func (s *Server) checkOrigin(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		// A browser must not reuse a cached response for a page of another origin.
		h.Add("Vary", "Origin")
		from := r.Header.Get("Origin")
		own := s.HostNames
		if r.TLS != nil {
			own = []string{"*"} // a browser has checked the name against the certificate
		}
		if !origin.Allowed(r, s.CORS) && !origin.IsSameOrigin(r, own) {
			http.Error(w, s.originRefused(from), http.StatusForbidden)
			return
		}
		// These are etcd's headers. By default etcd allows all origins, and some clients expect
		// "*".
		allowed := from
		if len(s.CORS) == 0 || slices.Contains(s.CORS, "*") {
			allowed = "*"
		}
		if allowed != "" {
			h.Add("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE")
			h.Add("Access-Control-Allow-Origin", allowed)
			h.Add("Access-Control-Allow-Headers", "accept, content-type, authorization")
		}
		if r.Method == http.MethodOptions {
			w.WriteHeader(http.StatusOK)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// checkCallOrigin does the same check for gRPC. A browser cannot call gRPC directly, but a gRPC-Web
// proxy passes on the Origin header of the page.
func (s *Server) checkCallOrigin(ctx context.Context) error {
	from := metadata.ValueFromIncomingContext(ctx, "origin")
	if len(from) == 0 {
		return nil
	}
	if origin.Allowed(&http.Request{Header: http.Header{"Origin": from}}, s.CORS) {
		return nil
	}
	return status.Error(codes.PermissionDenied, s.originRefused(from[0]))
}

func (s *Server) originRefused(from string) string {
	const key = "etcd.cors"
	return fmt.Sprintf("requests from web pages of %q are not allowed (%s lists the "+
		"allowed origins)", from, cmp.Or(s.SettingNames[key], key))
}
