package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/proto"
)

// maxLinks limits the links that a [Listener] has at a time.
const maxLinks = 1024

// ListenOptions configure a leader's quorum port, or an observer master's port.
type ListenOptions struct {
	Net
	Addrs        []proto.HostPort // this server's addresses
	ListenAllIPs bool             // quorumListenOnAllIPs
	// HandshakeTimeout limits the time until the first packet arrives, which is FOLLOWERINFO or
	// OBSERVERINFO.
	HandshakeTimeout time.Duration
	Link             LinkOptions
}

// Listener accepts links from learners. The first event of each link contains the learner's first
// packet.
type Listener struct {
	o        ListenOptions
	acceptor acceptor

	mu     sync.Mutex
	links  map[*Link]struct{}
	closed bool
}

// Listen binds the addresses. It succeeds if it could bind at least one.
func Listen(ctx context.Context, o ListenOptions) (*Listener, error) {
	l := &Listener{o: o, links: map[*Link]struct{}{}}
	listeners, err := listen(ctx, &l.o.Net, o.Addrs, o.ListenAllIPs, 1, bindDelay)
	if err != nil {
		return nil, fmt.Errorf("quorum port: %w", err)
	}
	l.acceptor = acceptor{net: &l.o.Net, timeout: o.HandshakeTimeout, handle: l.accepted}
	l.acceptor.start(listeners)
	return l, nil
}

// StopListening closes the port and waits until it is free. It ends the accepted links, but does
// not wait for their goroutines.
func (l *Listener) StopListening() {
	l.mu.Lock()
	l.closed = true
	for k := range l.links {
		k.fail(ErrClosed)
	}
	l.mu.Unlock()
	l.acceptor.close()
}

// Close stops listening, closes all accepted links, and waits for them.
func (l *Listener) Close() {
	l.StopListening()
	l.mu.Lock()
	links := make([]*Link, 0, len(l.links))
	for k := range l.links {
		links = append(links, k)
	}
	l.mu.Unlock()
	for _, k := range links {
		k.Close(ErrClosed)
	}
}

func (l *Listener) accepted(ctx context.Context, c *conn) {
	stop := closeOnCancel(ctx, c)
	defer stop()
	err := l.o.Auth.accepted(c)
	if err == nil {
		err = checkFirstPacket(c)
	}
	if err == nil && isEncrypted(c.Conn) {
		err = l.checkLearner(c)
	}
	if err == nil {
		err = c.SetDeadline(time.Time{})
	}
	interrupted := !stop()
	if interrupted && err == nil {
		err = ErrClosed
	}
	if err == nil {
		if added := l.add(c); added {
			return
		}
		err = errors.New("too many links")
	}
	if !isLogged(err) {
		l.o.Net.log().Warn("quorum port: connection refused",
			zap.Stringer("peer", c.RemoteAddr()), zap.Error(err))
	}
	_ = c.Close()
}

// checkFirstPacket waits for the start of a learner's first packet.
func checkFirstPacket(c *conn) error {
	b, err := c.br.Peek(4)
	if err != nil {
		return fmt.Errorf("first packet: %w", err)
	}
	kind := proto.PacketType(binary.BigEndian.Uint32(b))
	if kind != proto.PacketFollowerInfo && kind != proto.PacketObserverInfo {
		return fmt.Errorf("first packet: %v, expected FOLLOWERINFO or OBSERVERINFO", kind)
	}
	return nil
}

// checkLearner compares a learner's certificate with the id in its first packet.
func (l *Listener) checkLearner(c *conn) error {
	const header, idSize = 16, 8 // the header has the type, the zxid and the size of the data
	b, err := c.br.Peek(header + idSize)
	if err != nil {
		return fmt.Errorf("first packet: %w", err)
	}
	d := proto.NewDecoder(b[header-4:])
	if d.Int32() < idSize {
		return errors.New("first packet: it has no server id")
	}
	return l.o.TLS.verifyPeer(c, proto.ServerID(d.Int64()))
}

// add makes the connection a link. It returns false if there are too many links or the listener is
// closed.
func (l *Listener) add(c *conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || len(l.links) >= maxLinks {
		return false
	}
	var k *Link
	k = newLink(c, false, l.o.Link, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.links, k)
	})
	l.links[k] = struct{}{}
	return true
}
