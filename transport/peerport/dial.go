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
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"syscall"

	"go.uber.org/zap"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
)

// A server line needs an election port that differs from the quorum port. It is the peer port plus
// electionOffset. Nothing listens there: [Protocol.Dial] subtracts the offset.
const (
	electionOffset = 1000
	maxPort        = 65535
)

// shift adds n to a port, and wraps around so that the result is a port.
func shift(port, n int) int { return (port-1+n+maxPort)%maxPort + 1 }

// SchemeSteps says how a cluster changes the scheme of its peer URLs.
const SchemeSteps = "To change between http and https, restart all members together with the new " +
	"--listen-peer-urls and the --peer-* flags for certificates. 'member update' is not needed"

// ErrScheme is the error for a peer URL whose scheme is not that of this member.
var ErrScheme = errors.New("all members must use the same scheme. " + SchemeSteps)

// ErrUnixSocket is the error for a peer URL that names a Unix socket.
var ErrUnixSocket = errors.New("peers cannot use Unix sockets: expected http or https, " +
	"such as http://127.0.0.1:2380")

// Addrs returns the addresses of a server line for peer URLs, all of which must have the scheme.
// The hosts are written as in a stored line, so that they can be compared with those.
func Addrs(urls []url.URL, scheme string) (addrs []quorum.PeerAddr, err error) {
	for _, u := range urls {
		if u.Scheme == "unix" || u.Scheme == "unixs" {
			return nil, fmt.Errorf("peer URL %s: %w", &u, ErrUnixSocket)
		}
		if u.Scheme != scheme {
			return nil, fmt.Errorf("peer URL %s: expected %s, as in --listen-peer-urls: %w",
				&u, scheme, ErrScheme)
		}
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		a := quorum.PeerAddr{
			Host:     u.Hostname(),
			Quorum:   int(port),
			Election: shift(int(port), electionOffset),
		}
		line := quorum.Member{Addrs: []quorum.PeerAddr{a}}
		if err == nil {
			line, err = quorum.ParseMember(1, line.String())
		}
		if err != nil {
			return nil, fmt.Errorf("peer URL %s: expected a host and a port", &u)
		}
		addrs = append(addrs, line.Addrs...)
	}
	return addrs, nil
}

// Dial connects to the member that has the address in its server line.
func (p *Protocol) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	to, err := proto.ParseHostPort(address)
	if err != nil {
		return nil, err
	}
	if p.path == electionPath {
		to.Port = shift(to.Port, -electionOffset)
	}
	r := request{
		to:         to,
		path:       p.path,
		cluster:    p.port.cluster(),
		wantStatus: http.StatusSwitchingProtocols,
		dial:       p.port.DialContext,
	}
	if r.dial == nil {
		r.dial = p.port.Resolver.IdentifyingDialer(new(net.Dialer), p.port.identifier(to))
	}
	c, _, err := r.send(ctx, p.port.tls)
	// Package transport logs only the first failure, which is often that the peer has not started.
	if err != nil && ctx.Err() == nil && !sock.Is(err, syscall.ECONNREFUSED) {
		p.port.warn("cannot connect to "+to.String(), zap.Error(err))
	}
	return c, err
}

// identifier returns the check that an address leads to the member with a peer URL. The source of
// that member's connections may be a proxy, which leads to another member, or back to this one.
func (p *Port) identifier(to proto.HostPort) sock.VerifyFunc {
	return func(ctx context.Context, _ string, at netip.Addr) error {
		target := proto.HostPort{Host: at.String(), Port: to.Port}
		dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
			return dialTCP(ctx, network, target.String())
		}
		cluster, err := askCluster(ctx, p.tls, to, dial)
		if err == nil && (cluster.ID != p.clusterID || !cluster.isDescribedBy(to)) {
			err = sock.ErrOtherHost
		}
		return err
	}
}

// isDescribedBy reports whether the description comes from the member with a peer URL.
func (c Cluster) isDescribedBy(member proto.HostPort) bool {
	config, err := quorum.ParseConfig(c.Config)
	if err != nil {
		return false
	}
	self := config.Member(c.Self)
	return self != nil && slices.ContainsFunc(self.Addrs, func(a quorum.PeerAddr) bool {
		return a.Host == member.Host && a.Quorum == member.Port
	})
}

// AskCluster asks a member for the description of its cluster.
func AskCluster(ctx context.Context, t *TLS, a quorum.PeerAddr) (Cluster, error) {
	return askCluster(ctx, t, proto.HostPort{Host: a.Host, Port: a.Quorum}, dialTCP)
}

func askCluster(
	ctx context.Context, t *TLS, to proto.HostPort, dial sock.DialFunc,
) (cluster Cluster, err error) {
	r := request{to: to, path: clusterPath, wantStatus: http.StatusOK, dial: dial}
	c, body, err := r.send(ctx, t)
	if err != nil {
		return cluster, err
	}
	_ = c.Close()
	cluster.Self = proto.NoServer
	err = json.Unmarshal(body, &cluster)
	// An incomplete description must not let a recovery split a cluster that serves.
	cluster.HasLeader = cluster.HasLeader || cluster.Self == proto.NoServer
	return cluster, err
}

type request struct {
	to            proto.HostPort
	path, cluster string
	wantStatus    int
	dial          sock.DialFunc
}

func dialTCP(ctx context.Context, network, address string) (net.Conn, error) {
	return sock.Dial(ctx, new(net.Dialer), network, address)
}

// send opens a connection and returns it with the body of the response.
func (r request) send(ctx context.Context, t *TLS) (c net.Conn, body []byte, err error) {
	raw, err := r.dial(ctx, "tcp", r.to.String())
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	if c, err = t.client(ctx, raw, r.to.Host); err == nil {
		body, err = r.exchange(c)
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		_ = raw.Close()
		return nil, nil, fmt.Errorf("peer %v: %w", r.to, err)
	}
	return c, body, nil
}

func (r request) exchange(c net.Conn) ([]byte, error) {
	headers := fmt.Sprintf("Host: %v\r\n%s: %s\r\n", r.to, clusterHeader, r.cluster)
	if r.wantStatus == http.StatusSwitchingProtocols {
		headers += upgradeRequest
	}
	if _, err := fmt.Fprintf(c, "GET %s HTTP/1.1\r\n%s\r\n", r.path, headers); err != nil {
		return nil, err
	}
	// In both protocols the side that dials sends first, so the buffer gets only the response.
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(c, maxResponse)), nil)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(response.Body)
	switch response.StatusCode {
	case r.wantStatus:
		return body, err
	case http.StatusServiceUnavailable:
		return nil, syscall.ECONNREFUSED
	case http.StatusNotFound:
		return nil, ErrNotZebu
	}
	return nil, fmt.Errorf("status %d: %.200q", response.StatusCode, body)
}

// ErrNotZebu means that another HTTP server, such as etcd, answers at a peer URL.
var ErrNotZebu = errors.New(
	"it is not a zebu server; etcd and zebu cannot be members of one cluster")
