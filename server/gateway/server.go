package gateway

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/encoding/gzip" // lets clients compress requests
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"zebu/internal/monitor/traffic"
	"zebu/internal/security/audit"
	"zebu/internal/security/certs"
	"zebu/internal/security/etcdtls"
	"zebu/internal/sys/httpserver"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/admission"
	"zebu/server/clientlimit"
	"zebu/server/gateway/internal/budget"
)

// The defaults of [Options], as in etcd.
const (
	DefaultMaxRequestBytes = 3 << 19
	DefaultRequestTimeout  = 7 * time.Second
	DefaultElectionTimeout = time.Second
)

// DefaultMaxUnread is the default of [Options.MaxUnread].
const DefaultMaxUnread = 256 << 20

// Limits and keepalive settings, as in etcd.
const (
	requestOverhead   = 512 << 10 // size that a gRPC message may have in addition to the request
	keepaliveMinTime  = 5 * time.Second
	keepaliveInterval = 2 * time.Hour
	keepaliveTimeout  = 20 * time.Second
)

// streamWorkers is the number of goroutines that gRPC reuses for requests, because their stacks
// have already grown. Further requests get new goroutines.
const streamWorkers = 128

// SnapshotFile makes a snapshot file from the records of a view and calls send with the file and
// its size in bytes. It may close the view.
type SnapshotFile func(view mvcc.View, send func(file io.Reader, size int64) error) error

// Options configures a Server. Zero values mean etcd's defaults.
type Options struct {
	// These are required.
	Node          Node
	Log           *zap.Logger
	Authenticator Authenticator
	SnapshotFile  SnapshotFile
	Routes        http.Handler // serves /zebu/ beside the JSON gateway
	Limits        *clientlimit.Limiter
	Admission     *admission.Scheduler
	// ClientURLs returns the client URLs of the members, for MemberList. For a member without an
	// entry, MemberList returns the member's host with the port of this server.
	ClientURLs func(context.Context) (map[proto.ServerID]string, error)

	TLS            *TLSOptions       // nil: plain text
	TLSPolicy      etcdtls.Policy    // further restrictions of TLS
	Membership     Membership        // nil: members are described by their server lines
	Audit          *audit.Logger     // nil: there is no audit log
	Traffic        *traffic.Recorder // nil: traffic is not recorded
	Restrictions   Restrictions
	JournalOptions JournalOptions

	// PermitReconfig decides whether the client with an address and certificates may change the
	// members. etcd's permissions apply too; if it is nil, only they do.
	PermitReconfig func(context.Context, netip.Addr, []*x509.Certificate) error

	// SettingNames has the names that the log uses in place of keys of zoo.cfg, such as flags.
	SettingNames map[string]string

	// CORS lists the origins, like https://example.com, whose web pages may send requests. "*"
	// allows all origins. If the list is empty, every request with an Origin header is refused.
	CORS []string
	// HostNames are the names of this server. A web page can point any other name at it (DNS
	// rebinding).
	HostNames []string

	// MaxRequestBytes limits the size of a request that is replicated.
	MaxRequestBytes int
	// MaxTxnOps limits the number of operations in a transaction.
	MaxTxnOps int
	// MaxConcurrentStreams limits the streams of one connection. By default there is no limit.
	MaxConcurrentStreams uint32
	// MaxUnread limits the total size in bytes of answers that clients have not read yet. Requests
	// wait until their answers fit within the limit. Smaller ones may use an eighth more, and each
	// connection has a little memory of its own.
	MaxUnread int64
	// RequestTimeout limits how long a request waits for the ensemble.
	RequestTimeout time.Duration
	// ElectionTimeout is the maximum time of an election. If there is no leader, a call that
	// requires one waits this long before it is refused. Open streams of clients that require a
	// leader end after three times this long without one.
	ElectionTimeout time.Duration
	// These correspond to etcd's flags --grpc-keepalive-*.
	KeepaliveMinTime, KeepaliveInterval, KeepaliveTimeout time.Duration
}

func (o *Options) complete() {
	o.KeepaliveMinTime = cmp.Or(o.KeepaliveMinTime, keepaliveMinTime)
	o.KeepaliveInterval = cmp.Or(o.KeepaliveInterval, keepaliveInterval)
	o.KeepaliveTimeout = cmp.Or(o.KeepaliveTimeout, keepaliveTimeout)
	if o.MaxRequestBytes == 0 {
		o.MaxRequestBytes = DefaultMaxRequestBytes
	}
	if o.MaxTxnOps == 0 {
		o.MaxTxnOps = mvcc.MaxTxnOps
	}
	if o.MaxConcurrentStreams == 0 {
		o.MaxConcurrentStreams = math.MaxUint32
	}
	if o.MaxUnread == 0 {
		o.MaxUnread = DefaultMaxUnread
	}
	if o.RequestTimeout == 0 {
		o.RequestTimeout = DefaultRequestTimeout
	}
	if o.ElectionTimeout == 0 {
		o.ElectionTimeout = DefaultElectionTimeout
	}
}

// Server serves the etcd v3 API, gRPC and JSON over HTTP/1, on the same listeners.
type Server struct {
	Options
	member  uint64
	tls     *tlsServer // nil: plain text
	grpc    *grpc.Server
	secure  *grpc.Server // without a limit on pings; it is grpc if there is no TLS
	web     *http.Server
	reports *http.Server // see ServeMetrics
	streams streams
	calls   calls
	shared  encodings
	unread  *budget.Limit
	joined  atomic.Bool // whether there has been a leader since the start
	// leaderless counts the election timeouts that have ended since there was a leader.
	leaderless atomic.Int64
	comparing  chan struct{} // see maxComparing

	link      *pipeListener    // accepts connections inside the process for grpc
	conn      *grpc.ClientConn // the JSON gateway uses it
	jsonCalls jsonCalls
	local     *clientv3.Client // locks and elections use it
	stopping  context.Context  // ends when the server stops
	stop      context.CancelFunc
	done      sync.WaitGroup

	stopped sync.Once

	mu    sync.Mutex
	urls  map[proto.ServerID]string // the last result of ClientURLs
	ports []*protocolMux
	ended bool
}

// New makes a server. It accepts connections after a call of [Server.Serve]. If a TLS file cannot
// be used, the error is a [TLSError].
func New(o Options) (*Server, error) {
	o.complete()
	s := &Server{
		Options:   o,
		member:    MemberID(o.Node.Status().ServerID),
		link:      newPipeListener(),
		unread:    budget.New(o.MaxUnread, o.Log),
		shared:    encodings{large: map[sliceID]*encoding{}},
		comparing: make(chan struct{}, maxComparing),
	}
	if s.Membership == nil {
		s.Membership = serverLines{&clusterServer{s}}
	}
	s.stopping, s.stop = context.WithCancel(context.Background())
	settings := []grpc.ServerOption{
		grpc.ForceServerCodecV2(countingCodec{calls: &s.calls}),
		grpc.UnaryInterceptor(s.unary),
		grpc.StreamInterceptor(s.stream),
		grpc.MaxRecvMsgSize(o.MaxRequestBytes + requestOverhead),
		grpc.MaxSendMsgSize(math.MaxInt32),
		grpc.MaxConcurrentStreams(o.MaxConcurrentStreams),
		grpc.NumStreamWorkers(streamWorkers),
		// Fixed window sizes avoid the pings with which gRPC measures the connection.
		grpc.StaticStreamWindowSize(1 << 20),
		grpc.StaticConnWindowSize(4 << 20),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			Time:    o.KeepaliveInterval,
			Timeout: o.KeepaliveTimeout,
		}),
	}
	if o.TLS != nil {
		var err error
		if s.tls, err = newTLSServer(&o); err != nil {
			return nil, err
		}
		settings = append(settings, grpc.Creds(&tlsCredentials{insecure.NewCredentials(), s.tls}))
	}
	s.local = s.localClient()
	s.newGRPCServers(settings)
	if err := s.serveJSON(); err != nil {
		s.local.Close()
		return nil, err
	}
	s.done.Go(func() { s.watchLeader(s.stopping) })
	s.done.Go(func() { s.unread.CloseSlowClients(s.stopping) })
	s.done.Go(func() { _ = s.grpc.Serve(s.link) }) // returns when the server stops
	return s, nil
}

// Certificates returns the source of the server's certificates, or nil without TLS.
func (s *Server) Certificates() *certs.Source {
	if s.tls == nil {
		return nil
	}
	return s.tls.source
}

// newGRPCServers creates one server for each policy on pings. Where gRPC shares a TLS port with
// HTTP, etcd serves it through net/http, which has no limit. Clients depend on that.
func (s *Server) newGRPCServers(settings []grpc.ServerOption) {
	maintenance, health := newMaintenanceServer(s), s.newHealthServer()
	locks := lockServer{v3lock.NewLockServer(s.local), s}
	elections := electionServer{v3election.NewElectionServer(s.local), s}
	newServer := func(pings keepalive.EnforcementPolicy) *grpc.Server {
		g := grpc.NewServer(append(settings, grpc.KeepaliveEnforcementPolicy(pings))...)
		g.RegisterService(&kvService, &kvServer{s})
		pb.RegisterWatchServer(g, &watchServer{Server: s, acceptsFrames: true})
		pb.RegisterLeaseServer(g, &leaseServer{s})
		pb.RegisterClusterServer(g, &clusterServer{s})
		pb.RegisterMaintenanceServer(g, maintenance)
		pb.RegisterAuthServer(g, &authServer{s})
		v3lockpb.RegisterLockServer(g, locks)
		v3electionpb.RegisterElectionServer(g, elections)
		healthpb.RegisterHealthServer(g, health)
		reflect(g)
		return g
	}
	s.grpc = newServer(keepalive.EnforcementPolicy{MinTime: s.KeepaliveMinTime})
	s.secure = s.grpc
	if s.tls != nil { // a MinTime of 0 would select gRPC's default
		s.secure = newServer(keepalive.EnforcementPolicy{MinTime: -1, PermitWithoutStream: true})
	}
	s.calls.addMethods(s.grpc.GetServiceInfo())
}

// Serve accepts connections until the server is stopped, and then returns nil. If the listener
// fails, it returns an error. It may be called for several listeners. It always closes the
// listener, even if the server was stopped before the call.
func (s *Server) Serve(l net.Listener) error { return s.serve(l, s.tls, false) }

// ServePlain is like [Server.Serve], but accepts only plain text, even if the server has TLS.
func (s *Server) ServePlain(l net.Listener) error { return s.serve(l, nil, false) }

// ServeBoth is like [Server.Serve], but accepts plain text as well as TLS.
func (s *Server) ServeBoth(l net.Listener) error { return s.serve(l, s.tls, true) }

func (s *Server) serve(l net.Listener, secure *tlsServer, alsoPlain bool) error {
	split := newProtocolMux(l, secure, s.unread)
	split.alsoPlain = alsoPlain
	split.protocols = s.Restrictions.protocolsAt(l.Addr())
	s.mu.Lock()
	if s.ended {
		s.mu.Unlock()
		return l.Close()
	}
	s.ports = append(s.ports, split)
	s.done.Go(func() { _ = s.grpc.Serve(split.http2) })
	s.done.Go(func() { _ = s.secure.Serve(split.secureHTTP2) })
	s.done.Go(func() { _ = s.web.Serve(split.http1) })
	s.mu.Unlock()
	err := split.accept()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return nil
	}
	return fmt.Errorf("accept etcd clients: %w", err)
}

// Stop ends all streams, waits for open requests until ctx ends, and closes all connections. It
// returns when all handlers have returned. Concurrent calls all wait for that.
func (s *Server) Stop(ctx context.Context) {
	s.stopped.Do(func() { s.end(ctx) })
}

func (s *Server) end(ctx context.Context) {
	s.mu.Lock()
	s.ended = true
	ports := s.ports
	s.mu.Unlock()
	for _, p := range ports {
		p.close()
	}
	s.stop()
	s.unread.Stop()
	s.streams.end(errStopped, false)
	httpserver.Stop(ctx, s.web)
	httpserver.Stop(ctx, s.reports)
	_ = s.conn.Close()
	graceful := make(chan struct{})
	go func() {
		var both sync.WaitGroup
		both.Go(s.grpc.GracefulStop)
		both.Go(s.secure.GracefulStop)
		both.Wait()
		close(graceful)
	}()
	select {
	case <-graceful:
		_ = s.local.Close() // no earlier, so that waiting calls can delete their keys
	case <-ctx.Done():
		_ = s.local.Close()
		s.grpc.Stop()
		s.secure.Stop()
		<-graceful
	}
	s.done.Wait()
}
