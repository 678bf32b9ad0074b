package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
)

// Peer is a server of the ensemble and its election addresses.
type Peer struct {
	ID    proto.ServerID
	Addrs []proto.HostPort
}

// ElectionPeers lists the members of several configurations, such as the committed and the last
// seen one, with all election addresses that they have in any of them. A nil configuration counts
// as empty.
func ElectionPeers(configs ...*quorum.Config) []Peer {
	var peers []Peer
	for _, c := range configs {
		if c == nil {
			continue
		}
		for i := range c.Members {
			m := &c.Members[i]
			at := slices.IndexFunc(peers, func(p Peer) bool { return p.ID == m.ID })
			if at < 0 {
				at = len(peers)
				peers = append(peers, Peer{ID: m.ID})
			}
			for _, a := range m.Addrs {
				hp := proto.HostPort{Host: a.Host, Port: a.Election}
				if p := &peers[at]; !slices.Contains(p.Addrs, hp) {
					p.Addrs = append(p.Addrs, hp)
				}
			}
		}
	}
	return peers
}

// MeshOptions configure the mesh of one server.
type MeshOptions struct {
	Net
	ID proto.ServerID
	// Addrs are this server's own election addresses. It listens on them and sends them to its
	// peers. There may be more than one only with MultiAddress (multiAddress.enabled), which peers
	// of release 3.5 and older do not understand.
	Addrs        []proto.HostPort
	MultiAddress bool
	ListenAllIPs bool // quorumListenOnAllIPs
	// BindTries (electionPortBindRetry) is how often to try to bind each address, with a second
	// between two tries; 0 means without limit.
	BindTries int
	// HandshakeTimeout (quorumCnxnTimeoutMs, else tickTime*syncLimit) limits the handshake, and
	// later the sending of each notification. ConnectTimeout (cnxTimeout) limits the connection
	// attempt, including the handshake of TLS.
	HandshakeTimeout, ConnectTimeout time.Duration
	// RepeatFor is how long the mesh repeats the last heartbeat of an owner that is too busy to
	// make new ones.
	RepeatFor time.Duration
	// Peers are the servers to connect to. This server itself is ignored.
	Peers []Peer
}

const (
	// The delay between two connection attempts starts at minBackoff and doubles up to maxBackoff.
	minBackoff = 10 * time.Millisecond
	maxBackoff = 3 * time.Second
	// quickBackoff comes before minBackoff when a stable connection has broken. The port of a
	// killed process can accept one more connection while the system closes its files. The election
	// waits for the refusal that follows.
	quickBackoff = 2 * time.Millisecond
	// stableAfter is the age at which a connection counts as stable. If a connection breaks
	// earlier, the next attempt is delayed. A younger connection is also not replaced when the peer
	// asks for a new one, because it was made for just such a request. Otherwise two servers could
	// keep closing connections that answer earlier requests.
	stableAfter = 500 * time.Millisecond
)

// maxUnknownPeers limits the peers that are not in the mesh's list: observers that are in no
// configuration, and servers that have a newer configuration.
const maxUnknownPeers = 64

// Mesh keeps one connection to the election port of each peer and sends notifications over it. Of
// two servers, the one with the larger id dials. The other one can only ask for a connection: it
// dials, sends its hello, and the peer closes that connection and dials back.
//
// A Mesh has a fixed set of own addresses. When they change, its owner closes it and starts
// another.
type Mesh struct {
	opts     MeshOptions
	log      *zap.Logger
	inbox    inbox
	acceptor acceptor
	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup // peers' goroutines
	looking  atomic.Bool    // see SetLooking

	mu                 sync.Mutex
	peers              map[proto.ServerID]*peer
	hosts              []string       // of the listed peers and of this server
	unknownPeers       int            // peers that are not in the list
	anonymous          proto.ServerID // the last id given to an anonymous observer
	closed             bool
	lastLocalIDWarning time.Time // when another server with this server's id was last reported
}

// StartMesh listens on the election port and starts to connect to the peers. It blocks until the
// port is bound, all tries have failed, or ctx ends. A server whose StartMesh fails cannot take
// part in elections and should exit.
func StartMesh(ctx context.Context, o MeshOptions) (*Mesh, error) {
	m, err := startMesh(ctx, o, bindDelay)
	if err != nil {
		return nil, fmt.Errorf("election port: %w", err)
	}
	return m, nil
}

func startMesh(ctx context.Context, o MeshOptions, bindDelay time.Duration) (*Mesh, error) {
	if len(o.Addrs) == 0 {
		return nil, errors.New("this server has no address")
	}
	m := &Mesh{opts: o, log: o.Net.log(), peers: map[proto.ServerID]*peer{}}
	m.inbox.wake = make(chan struct{}, 1)
	listeners, err := listen(ctx, &m.opts.Net, o.Addrs, o.ListenAllIPs, o.BindTries, bindDelay)
	if err != nil {
		return nil, err
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	o.Resolver.SetGuard(&sock.Guard{
		MayDialDeleted: m.mayDialDeleted,
		IsAlive:        m.isAlive,
		Verify:         m.verifyAddress,
	})
	m.SetPeers(o.Peers)
	m.acceptor = acceptor{net: &m.opts.Net, timeout: o.HandshakeTimeout, handle: m.accepted}
	m.acceptor.start(listeners)
	return m, nil
}

// Wake returns a channel that receives a value when there are events to take.
func (m *Mesh) Wake() <-chan struct{} { return m.inbox.wake }

// Events returns the events since the last call, in order, or nil if there are none.
func (m *Mesh) Events() []Event { return m.inbox.take() }

// Send sends a notification to a server. It replaces an earlier one that has not been sent yet. It
// never blocks. A notification for an unknown server is dropped. One for this server comes back as
// an event.
func (m *Mesh) Send(to proto.ServerID, n *proto.Notification) {
	if to == m.opts.ID {
		m.inbox.put(Received{From: to, Notification: *n})
		return
	}
	frame := frameOf(n)
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[to]; p != nil {
		p.pending, p.isReport = frame, n.History.Exists && !n.History.Serving
		wake(p.wake)
	}
}

func frameOf(n *proto.Notification) []byte {
	frame := n.Append(make([]byte, 4, 256))
	proto.PutInt32(frame, int32(len(frame)-4))
	return frame
}

// SetPeers replaces the list of peers. Connections to servers that are no longer listed stay open
// until they break, so that a removed server can still learn of its removal. New addresses are used
// for the next connection.
func (m *Mesh) SetPeers(peers []Peer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return
	}
	m.hosts = append(hostsOf(peers...), hostsOf(Peer{Addrs: m.opts.Addrs})...)
	m.opts.Resolver.SetHosts(m.hosts)
	for _, p := range m.peers {
		if p.known && !slices.ContainsFunc(peers, func(n Peer) bool { return n.ID == p.id }) {
			p.known = false
			m.unknownPeers++
			wake(p.wake)
		}
	}
	for _, n := range peers {
		if n.ID == m.opts.ID {
			continue
		}
		p := m.peers[n.ID]
		if p == nil {
			p = m.add(n.ID, true)
		} else if !p.known {
			p.known = true
			m.unknownPeers--
		}
		if !slices.Equal(p.addrs, n.Addrs) {
			if len(p.addrs) == 0 && p.conn != nil { // it has connected before it was listed
				p.setSource(n.Addrs, p.conn)
			}
			p.addrs = slices.Clone(n.Addrs)
			p.dialAt = time.Time{}
			wake(p.wake)
		}
	}
}

// PlainPeers returns the servers to which there is a connection without TLS, in any order.
func (m *Mesh) PlainPeers() (ids []proto.ServerID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, p := range m.peers {
		if p.conn != nil && !isEncrypted(p.conn.Conn) {
			ids = append(ids, id)
		}
	}
	return ids
}

// add starts a peer. The caller holds the lock.
func (m *Mesh) add(id proto.ServerID, known bool) *peer {
	p := &peer{m: m, id: id, known: known, wake: make(chan struct{}, 1), backoff: minBackoff}
	if !known {
		m.unknownPeers++
	}
	m.peers[id] = p
	m.running.Go(p.run)
	return p
}

// peerOf returns the peer with the given id, which has opened a connection, and adds it if it is
// unknown. It returns nil if the mesh is closed or has too many unlisted peers. The caller holds
// the lock.
func (m *Mesh) peerOf(id proto.ServerID) *peer {
	p := m.peers[id]
	if m.closed || (p == nil && m.unknownPeers >= maxUnknownPeers) {
		return nil
	}
	if p == nil {
		p = m.add(id, false)
	}
	return p
}

// Close closes all connections and waits for all goroutines.
func (m *Mesh) Close() {
	m.cancel()
	m.acceptor.close()
	var open []*conn
	m.mu.Lock()
	m.closed = true
	for _, p := range m.peers {
		if p.conn != nil {
			open = append(open, p.conn)
		}
	}
	m.mu.Unlock()
	for _, c := range open {
		_ = c.Close()
	}
	m.running.Wait()
}

// accepted handles a connection that a peer has opened.
func (m *Mesh) accepted(ctx context.Context, c *conn) {
	stop := closeOnCancel(ctx, c)
	defer stop()
	hello, err := readHello(c.br)
	if err == nil {
		err = m.opts.TLS.verifyPeer(c, hello.ID)
	}
	if err == nil {
		err = m.opts.Auth.accepted(c)
	}
	if err == nil {
		err = c.SetDeadline(time.Time{})
	}
	if err == nil {
		c.helloHosts = hostsOf(Peer{Addrs: hello.Addrs})
		m.recordSource(hello.ID, c)
	}
	c.server = electionAddr(c, &hello)
	log := m.log.With(zap.Stringer("peer", c.RemoteAddr()), zap.Int64("id", int64(hello.ID)))
	switch {
	case isLogged(err), errors.Is(err, io.EOF): // such as 'zebu config check'
	case err != nil:
		log.Warn("election port: connection refused", zap.Error(err))
	case hello.ID == m.opts.ID:
		m.warnLocalID(c.server)
	case hello.ID < m.opts.ID:
		if !m.handleDialRequest(hello, c.server) {
			log.Warn("election port: too many unknown servers")
		}
	case !stop():
	case m.usePeerConn(hello.ID, c):
		return
	default:
		log.Warn("election port: too many unknown servers")
	}
	_ = c.Close()
}

// recordSource tells the resolver from where a peer has connected.
func (m *Mesh) recordSource(id proto.ServerID, c *conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[id]; p != nil {
		p.setSource(p.addrs, c)
	}
}

// setSource records the source of c for those addresses that its hello has named. The id alone
// could be that of a server of another ensemble. If the peer may have moved, it cancels a dial that
// knows only the old address.
func (p *peer) setSource(addrs []proto.HostPort, c *conn) {
	for _, a := range addrs {
		if !slices.Contains(c.helloHosts, a.Host) {
			continue
		}
		mayHaveMoved := p.m.opts.Resolver.SetSource(a.Host, c)
		if mayHaveMoved && p.dialing != nil && !p.dialingBack {
			p.dialing()
		}
	}
}

// readHello reads the first message on a connection, which comes from the side that dialed.
func readHello(r io.Reader) (proto.ElectionHello, error) {
	var b []byte
	var h proto.ElectionHello
	for {
		n, err := proto.ElectionHelloSize(b)
		if err != nil {
			return h, err
		}
		if n == len(b) {
			return h, h.Decode(b)
		}
		have := len(b)
		b = append(b, make([]byte, n-have)...)
		if _, err := io.ReadFull(r, b[have:]); err != nil {
			return h, fmt.Errorf("election hello: %w", err)
		}
	}
}

// handleDialRequest handles the hello of a peer with a smaller id, which is a request to be dialed.
// The peer has lost its connection to this server, so the old one is closed. This server then dials
// the addresses in the hello. from is the peer's election address as seen from here.
func (m *Mesh) handleDialRequest(h proto.ElectionHello, from string) bool {
	var old *conn
	m.mu.Lock()
	p := m.peerOf(h.ID)
	if p != nil {
		p.checkID(from)
	}
	if p != nil && (p.conn == nil || time.Since(p.conn.since) >= stableAfter) {
		old, p.conn = p.conn, nil
		p.helloAddrs = slices.DeleteFunc(h.Addrs, func(a proto.HostPort) bool {
			return isWildcard(a.Host) || a.Port == 0
		})
		if len(p.helloAddrs) == 0 && len(p.addrs) == 0 {
			p.helloAddrs = sourceAddr(from)
		}
		p.dialRequested = true
		p.dialAt = time.Time{}
		wake(p.wake)
	}
	m.mu.Unlock()
	if old != nil {
		_ = old.Close()
	}
	return p != nil
}

// sourceAddr returns the election address of an unlisted server that listens on all its addresses.
// It must be dialed too, because it may have to learn that its ensemble has been replaced.
func sourceAddr(from string) []proto.HostPort {
	a, err := netip.ParseAddrPort(from)
	if err != nil || a.Port() == 0 {
		return nil
	}
	return []proto.HostPort{{Host: a.Addr().String(), Port: int(a.Port())}}
}

// usePeerConn makes c the connection to the peer with a larger id that has opened it. An observer
// without an id gets one.
func (m *Mesh) usePeerConn(id proto.ServerID, c *conn) bool {
	m.mu.Lock()
	if id == proto.AnonymousObserver {
		m.anonymous--
		id = m.anonymous
	}
	p := m.peerOf(id)
	if p == nil {
		m.mu.Unlock()
		return false
	}
	p.checkID(c.server)
	old := p.setConn(c)
	m.mu.Unlock()
	if old != nil {
		_ = old.Close()
	}
	return true
}
