package zebutest

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"

	"go.uber.org/zap"

	"zebu/transport/peerport"
)

// The ports in the server lines only name the members. Nothing listens on them or connects to them:
// [network.dial] finds the real address. The election port is where package peerport expects it.
const (
	quorumPortBase   = 2887
	electionPortBase = quorumPortBase + 1000
)

func quorumAddr(id int) string { return fmt.Sprint("127.0.0.1:", quorumPortBase+id) }

func serverLine(id int, clientAddr string) string {
	return fmt.Sprintf("server.%d=%s:%d;%s", id, quorumAddr(id), electionPortBase+id, clientAddr)
}

// network carries the connections between the members of an ensemble, and can cut them.
//
// Each member has one peer port, as under 'zebu etcd'. It stays open until the test ends, so no
// other program can take it. While its member is stopped, it answers like a closed port.
type network struct {
	ctx     context.Context
	cancel  context.CancelFunc
	serving sync.WaitGroup

	mu    sync.Mutex
	peers map[string]peer // by the address in the server line
	cut   map[int]bool
	links map[*link]struct{}
}

// peer is a member and the real address of its peer port.
type peer struct {
	id   int
	addr string
}

// link is the dialing end of a connection between two members.
type link struct {
	net.Conn
	network  *network
	from, to int
}

// Close implements [net.Conn].
func (l *link) Close() error {
	l.network.mu.Lock()
	delete(l.network.links, l)
	l.network.mu.Unlock()
	return l.Conn.Close()
}

func newNetwork() *network {
	n := &network{peers: map[string]peer{}, cut: map[int]bool{}, links: map[*link]struct{}{}}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	return n
}

// add opens the peer port of a member.
func (n *network) add(id int, log *zap.Logger) (*peerport.Port, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	n.peers[quorumAddr(id)] = peer{id, listener.Addr().String()}
	n.mu.Unlock()
	const clusterID = 1 // the members can reach no other cluster
	port := peerport.New(clusterID, nil, log)
	port.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		return n.dial(ctx, id, addr)
	}
	n.serving.Go(func() {
		port.Serve(n.ctx, listener, func() peerport.State { return peerport.State{} })
	})
	return port, nil
}

// dial connects a member to the one that has addr in its server line.
func (n *network) dial(ctx context.Context, from int, addr string) (net.Conn, error) {
	n.mu.Lock()
	to, isMember := n.peers[addr]
	isCut := n.cut[from] || n.cut[to.id]
	n.mu.Unlock()
	if !isMember || isCut {
		return nil, syscall.ECONNREFUSED
	}
	c, err := new(net.Dialer).DialContext(ctx, "tcp", to.addr)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cut[from] || n.cut[to.id] { // since the first check
		_ = c.Close()
		return nil, syscall.ECONNREFUSED
	}
	l := &link{Conn: c, network: n, from: from, to: to.id}
	n.links[l] = struct{}{}
	return l, nil
}

// cutOff closes the connections of a member. It returns false if the member is already cut off.
func (n *network) cutOff(id int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cut[id] {
		return false
	}
	n.cut[id] = true
	for l := range n.links {
		if l.from == id || l.to == id {
			_ = l.Conn.Close()
		}
	}
	return true
}

// reconnect returns false if the member is not cut off.
func (n *network) reconnect(id int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	wasCut := n.cut[id]
	delete(n.cut, id)
	return wasCut
}

func (n *network) isCutOff(id int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cut[id]
}

// close closes the peer ports. The members have stopped.
func (n *network) close() {
	n.cancel()
	n.serving.Wait()
}
