package transport

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"go.uber.org/zap"

	"zebu/proto"
)

// peer is the state that a mesh keeps for another server. The mesh's lock guards all fields except
// m, id and wake.
type peer struct {
	m    *Mesh
	id   proto.ServerID
	wake chan struct{} // wakes run; has room for one value

	known   bool // listed by SetPeers
	addrs   []proto.HostPort
	pending []byte // the newest message, until it is sent
	last    []byte // the message that was sent last
	conn    *conn  // nil without a connection
	down    bool   // PeerDown has been reported
	// isReport says that the newest message may let an empty or corrupt peer vote. It could be
	// stale on a new connection, so it is dropped then. The owner sends its current vote instead.
	isReport bool

	helloAddrs     []proto.HostPort   // addresses from the peer's last hello
	dialRequested  bool               // the peer has asked to be dialed
	dialingBack    bool               // the dial in progress answers that request
	dialing        context.CancelFunc // cancels a dial in progress, else nil
	dialAt         time.Time          // time of the next attempt
	backoff        time.Duration      // delay after the next failed attempt
	confirmedHosts []string           // in the configuration with which the peer was last confirmed
	failures       dialFailures
	sameID         sameID
	beats          beats
}

// run dials the peer while there is no connection, and writes messages while there is one.
func (p *peer) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		s := p.next()
		switch {
		case s.end:
			return
		case s.dead != nil:
			p.dropConn(s.conn, s.dead)
		case s.message != nil:
			p.write(s.conn, s.message)
		case s.conn == nil && !time.Now().Before(s.at):
			p.dial()
		default:
			timer.Stop()
			if !s.at.IsZero() {
				timer.Reset(time.Until(s.at))
			}
			select {
			case <-p.wake:
			case <-timer.C:
			case <-p.m.ctx.Done():
			}
		}
	}
}

// step is what the goroutine of a peer must do next.
type step struct {
	end     bool
	conn    *conn     // nil if it must dial
	message []byte    // to write to conn
	dead    error     // the reason to close conn
	at      time.Time // when to dial, or to look again; zero if only news can change anything
}

func (p *peer) next() step {
	m := p.m
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.ctx.Err() != nil:
		return step{end: true}
	case p.conn != nil && p.pending != nil:
		p.pending, p.last = nil, p.pending
		if p.conn.suspect {
			return step{conn: p.conn, message: withoutVersion(p.last)}
		}
		return step{conn: p.conn, message: p.last}
	case p.conn != nil:
		s := step{conn: p.conn}
		s.message, s.at, s.dead = p.nextBeat()
		return s
	case !p.known && !p.dialRequested:
		delete(m.peers, p.id)
		m.unknownPeers--
		return step{end: true}
	}
	return step{at: p.dialAt}
}

func (p *peer) write(c *conn, message []byte) {
	err := c.SetWriteDeadline(time.Now().Add(p.m.opts.HandshakeTimeout))
	if err == nil {
		_, err = c.Write(message)
	}
	if err != nil {
		p.dropConn(c, err)
	}
}

// setConn makes c the connection to the peer and returns the one that it replaces. The caller holds
// the lock.
func (p *peer) setConn(c *conn) (old *conn) {
	old, p.conn = p.conn, c
	c.since, c.heardAt = time.Now(), time.Now()
	c.suspect = p.m.isSuspect(c)
	p.down, p.dialRequested, p.helloAddrs = false, false, nil
	p.failures = dialFailures{}
	if p.dialing != nil {
		p.dialing()
	}
	if p.isReport {
		p.pending, p.last = nil, nil
	} else if p.pending == nil {
		p.pending = p.last
	}
	p.m.inbox.put(PeerUp{p.id})
	p.m.running.Go(func() { p.dropConn(c, p.read(c)) })
	wake(p.wake)
	return old
}

// dropConn closes c. If c was still the connection to the peer, it schedules a new attempt.
func (p *peer) dropConn(c *conn, err error) {
	_ = c.Close()
	p.m.mu.Lock()
	defer p.m.mu.Unlock()
	if p.conn != c {
		return
	}
	p.conn = nil
	if p.m.ctx.Err() != nil {
		return
	}
	p.m.log.Info("election connection lost",
		zap.Int64("id", int64(p.id)), zap.Stringer("peer", c.RemoteAddr()), zap.Error(err))
	p.dialAt = time.Now()
	if time.Since(c.since) >= stableAfter {
		p.backoff = quickBackoff
	} else {
		p.delayDial()
	}
	wake(p.wake)
}

// delayDial delays the next attempt. The caller holds the lock.
func (p *peer) delayDial() {
	p.dialAt = time.Now().Add(p.backoff)
	p.backoff = min(max(2*p.backoff, minBackoff), cmp.Or(p.m.opts.MaxBackoff, maxBackoff))
}

// read receives messages until the connection breaks or carries something else.
func (p *peer) read(c *conn) error {
	var message []byte
	for {
		var err error
		if message, err = nextMessage(c, message); err != nil {
			return err
		}
		if err := p.receive(c, message); err != nil {
			return err
		}
	}
}

// nextMessage reads a notification or a heartbeat. It uses buf if that is large enough.
func nextMessage(c *conn, buf []byte) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(c.br, head[:]); err != nil {
		return nil, err
	}
	size := int(int32(binary.BigEndian.Uint32(head[:])))
	if size < 1 || size > proto.MaxNotification {
		return nil, fmt.Errorf("invalid notification size %d", size)
	}
	buf = slices.Grow(buf[:0], size)[:size]
	if _, err := io.ReadFull(c.br, buf); err != nil {
		return nil, fmt.Errorf("read a notification of %d bytes: %w", size, err)
	}
	return buf, nil
}

// receive passes a message on to the owner.
func (p *peer) receive(c *conn, message []byte) error {
	if proto.IsHeartbeat(message) {
		h := Heartbeat{From: p.id}
		if err := h.Heartbeat.Decode(message); err != nil {
			return err
		}
		p.heard(c, true)
		p.m.inbox.put(h)
		return nil
	}
	r := Received{From: p.id}
	if err := r.Notification.Decode(message); err != nil {
		return err
	}
	if err := p.checkEnsemble(c, &r.Notification); err != nil {
		return err
	}
	p.heard(c, r.Notification.Heartbeats)
	p.m.inbox.put(r)
	return nil
}

// dial connects to the peer. If the peer has the larger id, the connection serves only to ask it to
// dial back.
func (p *peer) dial() {
	m := p.m
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	m.mu.Lock()
	if p.conn != nil {
		m.mu.Unlock()
		return
	}
	addrs, fromHello := p.addrs, len(p.helloAddrs) > 0
	if fromHello {
		addrs = p.helloAddrs
	}
	p.dialing, p.dialingBack = cancel, p.dialRequested
	p.helloAddrs, p.dialRequested = nil, false
	m.mu.Unlock()

	c, err := p.connect(ctx, addrs)
	m.mu.Lock()
	keep := err == nil && p.id < m.opts.ID && !m.closed
	if p.backoff == quickBackoff && errors.Is(err, ErrRefused) {
		p.backoff = minBackoff
	}
	var newFailure error
	if !keep && p.conn == nil && ctx.Err() == nil {
		newFailure = p.failures.record(err, &m.opts)
	}
	p.dialing, p.dialingBack = nil, false
	var old *conn
	switch {
	case keep:
		old = p.setConn(c)
	case p.conn != nil || m.ctx.Err() != nil:
	case p.dialRequested && ctx.Err() != nil: // the peer has moved, and is dialed there at once
	case err != nil && fromHello && p.known:
		p.dialAt = time.Time{} // try the configured addresses next, at once
	default:
		p.delayDial()
		if errors.Is(err, ErrRefused) && !fromHello && !p.down {
			p.down = true
			m.inbox.put(PeerDown{p.id})
		}
	}
	m.mu.Unlock()
	if c != nil && !keep {
		_ = c.Close()
	}
	if old != nil {
		_ = old.Close()
	}
	if newFailure != nil {
		m.log.Warn("election: cannot connect; retrying", zap.Int64("id", int64(p.id)),
			zap.Error(newFailure))
	}
}

// connect opens a connection, sends the hello and authenticates.
func (p *peer) connect(ctx context.Context, addrs []proto.HostPort) (*conn, error) {
	o := &p.m.opts
	c, err := o.dialAny(ctx, p.id, addrs, o.ConnectTimeout)
	if err != nil {
		return nil, err
	}
	hello := proto.ElectionHello{ID: o.ID, Addrs: o.Addrs, MultiAddress: o.MultiAddress}
	if !o.MultiAddress {
		hello.Addrs = o.Addrs[:1]
	}
	err = handshake(ctx, c, o.HandshakeTimeout, func() error {
		if _, err := c.Write(hello.Append(nil)); err != nil {
			return err
		}
		return o.Auth.dialed(c, p.id)
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}
