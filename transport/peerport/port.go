// Package peerport carries all connections between members on the one port of an etcd peer URL.
// ZooKeeper needs two ports, but firewalls and services that were set up for etcd allow only one.
//
// A connection starts with TLS, if that is configured, and one HTTP request:
//
//	GET /zebu/election  continues with ZooKeeper's election protocol after status 101
//	GET /zebu/quorum    continues with ZAB after status 101
//	GET /zebu/cluster   returns a [Cluster] as JSON, for a member that starts without data
//	GET /members        lists the members, as in etcd
//	GET /version        returns the version of the API, as in etcd
//
// The first two need the id of the cluster in a header. Status 503 corresponds to a closed port.
package peerport

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/internal/monitor/loglimit"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/sys/sleep"
	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
)

const (
	electionPath  = "/zebu/election"
	quorumPath    = "/zebu/quorum"
	clusterPath   = "/zebu/cluster"
	clusterHeader = "Zebu-Cluster"
)

const (
	maxRequest       = 8 << 10
	maxResponse      = 1 << 20
	handshakeTimeout = 5 * time.Second
	acceptDelay      = 100 * time.Millisecond
)

// tlsHandshake is the first byte of a connection with TLS.
const tlsHandshake = 0x16

// RedialInterval is the longest time between two attempts to connect to a member, as in etcd.
const RedialInterval = 100 * time.Millisecond

// Cluster describes a cluster to a member that joins it.
type Cluster struct {
	ID     uint64 `json:"id,string"`
	Config string `json:"config"` // in the format of [quorum.Config.String]
	// HasLeader says whether the member leads or follows a leader.
	HasLeader bool           `json:"hasLeader"`
	Self      proto.ServerID `json:"self"` // the member that answers
	// Remains is nil while the member starts.
	Remains *memberinfo.RecoveryReport `json:"remains,omitempty"`
}

// State is what the port needs to know about its member.
type State struct {
	Members   *quorum.Config // nil if the member belongs to no cluster yet
	Self      proto.ServerID
	HasLeader bool
	// Remains returns what the member says about its data. It may be nil.
	Remains func() *memberinfo.RecoveryReport
	// Describe returns one of Members for clients. It may be nil.
	Describe func(*quorum.Member) *pb.Member
	// Callers is set if no other member should exist. Connections for elections are then closed,
	// and Callers gets the addresses of the members that opened them.
	Callers chan<- quorum.PeerAddr
}

// Port is the peer port of one member.
type Port struct {
	Election, Quorum *Protocol
	// DialContext opens the connections to other members. If it is nil, a [net.Dialer] does.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// Resolver, if it is set, gives that dialer the addresses of the members.
	Resolver *sock.Resolver

	clusterID  uint64
	tls        *TLS
	log        *zap.Logger
	warnings   loglimit.Limiter
	handshakes sock.Handshakes
}

// New returns a port. It accepts connections during [Port.Serve].
func New(clusterID uint64, t *TLS, log *zap.Logger) *Port {
	p := &Port{
		clusterID: clusterID,
		tls:       t,
		log:       log,
		warnings:  loglimit.Limiter{Period: time.Minute},
	}
	p.Election = &Protocol{port: p, path: electionPath}
	p.Quorum = &Protocol{port: p, path: quorumPath}
	return p
}

// Serve accepts connections until ctx ends, and closes l. It calls state for each connection.
func (p *Port) Serve(ctx context.Context, l net.Listener, state func() State) {
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	var running sync.WaitGroup
	for {
		raw, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			break
		}
		if err != nil {
			p.warn("cannot accept a connection", zap.Error(err))
			sleep.For(ctx, acceptDelay)
			continue
		}
		if displaced := p.handshakes.Add(raw); displaced != nil {
			p.warn("too many handshakes", zap.Stringer("closed", displaced.RemoteAddr()))
		}
		running.Go(func() {
			defer p.handshakes.Remove(raw)
			if !p.handle(ctx, raw, state()) {
				_ = raw.Close()
			}
		})
	}
	running.Wait()
}

func (p *Port) warn(message string, detail zap.Field) {
	if _, ok := p.warnings.Allow(message, time.Now()); ok {
		p.log.Warn("peer port: "+message, detail)
	}
}

// handle answers the request of a connection. It reports whether a protocol has taken it.
func (p *Port) handle(ctx context.Context, raw net.Conn, state State) bool {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	c, err := p.tls.server(ctx, raw, state)
	if err != nil {
		return false
	}
	// The other side waits for the response, so the buffer gets nothing but the request.
	in := bufio.NewReader(io.LimitReader(c, maxRequest))
	from := zap.Stringer("peer", raw.RemoteAddr())
	if first, err := in.Peek(1); err == nil && first[0] == tlsHandshake {
		p.warn("a member connects with https, but "+ErrScheme.Error(), from)
		return false
	}
	r, err := http.ReadRequest(in)
	if err != nil {
		return false
	}
	isCaller := state.Callers != nil && r.URL.Path == electionPath
	if !isCaller && p.tls.checkPeer(c, hosts(state.Members)) != nil {
		respond(c, http.StatusForbidden, "the certificate matches no member")
		return false
	}
	switch path := r.URL.Path; {
	case path == clusterPath && state.Members == nil:
		respond(c, http.StatusServiceUnavailable, "")
	case path == clusterPath:
		cluster := Cluster{p.clusterID, state.Members.String(), state.HasLeader, state.Self, nil}
		if state.Remains != nil {
			cluster.Remains = state.Remains()
		}
		body, _ := json.Marshal(cluster)
		respond(c, http.StatusOK, string(body))
	case path == membersPath, path == versionPath:
		p.serveEtcdRoute(c, r, state)
	case path != electionPath && path != quorumPath:
		p.warn("unknown request; etcd and zebu cannot be members of one cluster", from)
		respond(c, http.StatusNotFound, "this is the peer port of a zebu server")
	case r.Header.Get(clusterHeader) != p.cluster():
		const mismatch = "cluster ID mismatch: at their first start, all members need the same " +
			"--initial-cluster and --initial-cluster-token"
		p.warn(mismatch, from)
		respond(c, http.StatusPreconditionFailed, mismatch)
	case isCaller:
		p.reportCaller(c, r, state.Callers)
	case state.Callers != nil:
		respond(c, http.StatusServiceUnavailable, "")
	case path == electionPath:
		return p.Election.handOver(ctx, c, r)
	default:
		return p.Quorum.handOver(ctx, c, r)
	}
	return false
}

func (p *Port) cluster() string { return strconv.FormatUint(p.clusterID, 16) }

func hosts(c *quorum.Config) (list []string) {
	if c == nil {
		return nil
	}
	for _, m := range c.Members {
		for _, a := range m.Addrs {
			list = append(list, a.Host)
		}
	}
	return list
}

// respond writes a response. An error shows at the next use of the connection.
func respond(c net.Conn, status int, body string) {
	fmt.Fprintf(c, "HTTP/1.1 %d %s\r\nContent-Length: %d\r\n\r\n%s",
		status, http.StatusText(status), len(body), body)
}

// Protocol replaces one of ZooKeeper's two ports between servers.
type Protocol struct {
	port *Port
	path string

	mu       sync.Mutex
	listener *listener // the last one; it may be closed
}

// Listen returns a listener for the connections of this protocol. It replaces the previous one.
func (p *Protocol) Listen() net.Listener {
	l := &listener{path: p.path, conns: make(chan net.Conn)}
	l.open, l.close = context.WithCancel(context.Background())
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listener = l
	return l
}

// handOver passes a connection to the listener, if one is open.
func (p *Protocol) handOver(ctx context.Context, c net.Conn, r *http.Request) bool {
	p.mu.Lock()
	l := p.listener
	p.mu.Unlock()
	if l == nil || l.open.Err() != nil {
		respond(c, http.StatusServiceUnavailable, "")
		return false
	}
	switchProtocols(c, r)
	select {
	case l.conns <- c:
		return true
	case <-l.open.Done():
	case <-ctx.Done():
	}
	return false
}

type listener struct {
	path  string
	conns chan net.Conn
	open  context.Context
	close context.CancelFunc
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.close()
	return nil
}

func (l *listener) Addr() net.Addr { return &net.UnixAddr{Net: "peer", Name: l.path} }
