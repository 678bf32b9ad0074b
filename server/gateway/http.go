package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	gw "go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	"go.etcd.io/etcd/api/v3/version"
	electiongw "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb/gw"
	lockgw "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb/gw"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protojson"

	"zebu/internal/sys/httpserver"
)

// headerTimeout is how long a client may take to send a request's header, as in etcd. It also
// applies to a connection's first bytes and TLS handshake, because some clients connect early.
const headerTimeout = 5 * time.Minute

// serveJSON sets up the HTTP/1 server. It serves etcd's JSON gateway, which is a gRPC client of
// this server inside the process, and the version, metrics and health checks.
func (s *Server) serveJSON() error {
	conn, err := grpc.NewClient("passthrough:///inside",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return s.link.dial(ctx)
		}),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithUnaryInterceptor(nameUnary), grpc.WithStreamInterceptor(nameStream),
		grpc.WithDefaultCallOptions(
			grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.MaxCallSendMsgSize(math.MaxInt32)),
	)
	if err != nil {
		return err
	}
	s.conn = conn
	marshaler := &runtime.JSONPb{
		MarshalOptions:   protojson.MarshalOptions{UseProtoNames: true},
		UnmarshalOptions: protojson.UnmarshalOptions{DiscardUnknown: true},
	}
	bodies := &runtime.HTTPBodyMarshaler{Marshaler: marshaler}
	gateway := runtime.NewServeMux(runtime.WithMarshalerOption(runtime.MIMEWildcard, bodies))
	for _, register := range []func(context.Context, *runtime.ServeMux, *grpc.ClientConn) error{
		gw.RegisterKVHandler,
		gw.RegisterWatchHandler,
		gw.RegisterLeaseHandler,
		gw.RegisterClusterHandler,
		gw.RegisterMaintenanceHandler,
		gw.RegisterAuthHandler,
		lockgw.RegisterLockHandler,
		electiongw.RegisterElectionHandler,
	} {
		if err := register(context.Background(), gateway, conn); err != nil {
			return err
		}
	}
	mux := http.NewServeMux()
	handler := s.Restrictions.checkHost(s.checkOrigin(renameBeta(mux)))
	limits := httpserver.Limits{HeaderTimeout: headerTimeout}
	s.web = httpserver.New(handler, s.Log, limits)
	s.web.ConnContext = withConn
	if s.tls != nil {
		s.web.Handler = s.serveMixed(s.web.Handler)
		streams := int(min(s.MaxConcurrentStreams, math.MaxInt32))
		s.web.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: streams}
	}
	if !s.Restrictions.NoJSON {
		mux.Handle("/v3/", s.sockets(s.limitBody(s.jsonCalls.handler(gateway))))
	}
	mux.HandleFunc("/version", s.serveVersion)
	mux.Handle("/zebu/", s.Routes)
	s.serveReports(mux)
	reports := http.NewServeMux()
	s.serveReports(reports)
	s.reports = httpserver.New(s.checkOrigin(reports), s.Log, limits)
	return nil
}

// serveReports serves metrics and health checks.
func (s *Server) serveReports(mux *http.ServeMux) {
	mux.HandleFunc("/metrics", s.serveMetrics)
	s.serveHealth(mux)
}

// ServeMetrics serves only /metrics, /health, /livez and /readyz. It returns when the server is
// stopped or the listener fails. If secure is true it accepts only TLS, with the server's
// certificate; [Options.TLS] must then be set. It asks for client certificates only with
// [Restrictions.MetricsClientCerts].
func (s *Server) ServeMetrics(l net.Listener, secure bool) error {
	if secure {
		l = &secureListener{l, s.tls.metricsConfig(s.Restrictions.MetricsClientCerts)}
	}
	if err := s.reports.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("accept connections for metrics: %w", err)
	}
	return nil
}

// maxBody returns the size limit of a JSON body. JSON is about a third longer than the same request
// in gRPC, so twice the gRPC limit is enough.
func (s *Server) maxBody() int64 { return 2 * int64(s.MaxRequestBytes+requestOverhead) }

// limitBody refuses bodies that are too large for a gRPC request. For streams the limit applies to
// each message.
func (s *Server) limitBody(next http.Handler) http.Handler {
	limit := s.maxBody()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v3/watch" || r.URL.Path == "/v3/lease/keepalive" {
			r.Body = &messages{ReadCloser: r.Body, limit: limit}
		} else {
			r.Body = http.MaxBytesReader(w, r.Body, limit)
		}
		next.ServeHTTP(w, r)
	})
}

// renameBeta also serves the paths of the beta version of the API (/v3beta/), as etcd does.
func renameBeta(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rest, ok := strings.CutPrefix(r.URL.Path, "/v3beta/"); ok {
			r.URL.Path = "/v3/" + rest
		}
		next.ServeHTTP(w, r)
	})
}

// onlyGet refuses all methods except GET. It reports whether it has refused the request.
func onlyGet(w http.ResponseWriter, r *http.Request) bool {
	if r.Method == http.MethodGet {
		return false
	}
	w.Header().Set("Allow", http.MethodGet)
	http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
	return true
}

func (s *Server) serveVersion(w http.ResponseWriter, r *http.Request) {
	if onlyGet(w, r) {
		return
	}
	b, err := json.Marshal(version.Versions{
		Server:  version.Version,
		Cluster: clusterVersion,
		Storage: StorageVersion,
	})
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(b)
}

func (s *Server) serveMetrics(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	if err := s.Node.Metrics(w); err != nil {
		return // the client has disconnected, or the metrics are incomplete
	}
	if err := s.writeState(w); err != nil {
		return
	}
	_ = s.calls.write(w)
}

// writeState writes the etcd metrics that describe the server's state.
func (s *Server) writeState(w io.Writer) error {
	node := s.Node.Status()
	for _, m := range node.Gauges() {
		kind := "gauge"
		if m.Counter {
			kind = "counter"
		}
		value := strconv.FormatInt(m.Value, 10)
		if m.Name == "etcd_server_quota_backend_bytes" && m.Value <= 0 {
			value = "+Inf" // etcd's alerts divide by the quota, and compare sizes with it
		}
		_, err := fmt.Fprintf(w, "# HELP %s %s\n# TYPE %s %s\n%s %s\n",
			m.Name, m.Help, m.Name, kind, m.Name, value)
		if err != nil {
			return err
		}
	}
	if err := writeMembers(w, &node); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, versionMetrics, version.Version, version.Cluster(version.Version))
	return err
}

const versionMetrics = `# HELP etcd_server_version The version of etcd whose API this server has.
# TYPE etcd_server_version gauge
etcd_server_version{server_version=%q} 1
# HELP etcd_cluster_version The minor version of etcd whose API the cluster has.
# TYPE etcd_cluster_version gauge
etcd_cluster_version{cluster_version=%q} 1
`
