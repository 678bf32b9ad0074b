package transport

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"zebu/internal/sys/sock"
	"zebu/proto"
)

const (
	// repeatAfter is how long a mesh waits for the next heartbeat before it repeats the last one.
	repeatAfter = 150 * time.Millisecond
	// deadAfter is how long a connection with heartbeats may be quiet before it is replaced. TCP
	// itself would try ever less often, and notice the end of a partition minutes late.
	deadAfter = 3 * time.Second
	// redialAfter is how long an attempt to connect may hang before another one starts beside it.
	redialAfter = time.Second
)

var errDead = errors.New("nothing received for " + deadAfter.String())

// Heartbeat is a heartbeat from a peer. It replaces an earlier one that has not been taken.
type Heartbeat struct {
	From      proto.ServerID
	Heartbeat proto.Heartbeat
}

func (Heartbeat) event() {}

// beats is the state of the heartbeats between a mesh and one peer.
type beats struct {
	// expected says that the peer sent or announced heartbeats the last time that it was heard.
	expected bool
	frame    []byte    // the newest heartbeat for the peer
	madeAt   time.Time // when the owner passed it in
	sendAt   time.Time // when to send it, or to send it again
}

// SendHeartbeat sends a heartbeat to a server, if there is a connection on which that server has
// announced heartbeats. It never blocks.
func (m *Mesh) SendHeartbeat(to proto.ServerID, h *proto.Heartbeat) {
	frame := h.Append(make([]byte, 4, 128))
	proto.PutInt32(frame, int32(len(frame)-4))
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.peers[to]; p != nil {
		p.beats.frame, p.beats.madeAt, p.beats.sendAt = frame, now, now
		if p.conn != nil {
			wake(p.wake)
		}
	}
}

// nextBeat returns the heartbeat to write now. Otherwise it returns when to ask again, or the zero
// time. The caller holds the lock, and there is a connection.
func (p *peer) nextBeat() (frame []byte, at time.Time, err error) {
	b, now := &p.beats, time.Now()
	switch {
	case b.frame == nil || now.Sub(b.madeAt) > max(p.m.opts.RepeatFor, repeatAfter):
		return nil, time.Time{}, nil
	case b.expected && now.Sub(p.conn.heardAt) > deadAfter:
		return nil, time.Time{}, errDead
	case !p.conn.heartbeats:
		return nil, time.Time{}, nil
	case now.Before(b.sendAt):
		return nil, b.sendAt, nil
	}
	b.sendAt = now.Add(repeatAfter)
	return b.frame, time.Time{}, nil
}

// heard records a message on c, and whether it shows that the peer exchanges heartbeats.
func (p *peer) heard(c *conn, heartbeats bool) {
	p.m.mu.Lock()
	defer p.m.mu.Unlock()
	if heartbeats && !c.heartbeats {
		wake(p.wake)
	}
	c.heardAt, c.heartbeats = time.Now(), heartbeats
	if p.conn == c {
		p.beats.expected = heartbeats
	}
}

// dialRepeatedly connects with dial. While no attempt has a result, it starts another one each
// second: a host that was away answers a new attempt sooner than the kernel repeats an old one, and
// its name may resolve to another address by then. A slow attempt can still win.
func dialRepeatedly(ctx context.Context, dial sock.DialFunc, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	var (
		attempts sync.WaitGroup
		once     sync.Once
		first    net.Conn
		firstErr error
	)
	attempt := func() {
		c, err := dial(ctx, "tcp", address)
		once.Do(func() { first, firstErr, c = c, err, nil })
		cancel()
		if c != nil && err == nil {
			_ = c.Close()
		}
	}
	ticker := time.NewTicker(redialAfter)
	defer ticker.Stop()
	for attempts.Go(attempt); ctx.Err() == nil; {
		select {
		case <-ticker.C:
			attempts.Go(attempt)
		case <-ctx.Done():
		}
	}
	attempts.Wait()
	cancel()
	return first, firstErr
}
