package budget

import (
	"context"
	"net"
	"runtime"
	"slices"
	"sync"
	"time"
	"weak"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
)

const (
	// selectionShare divides the limit for responses to give that for selected keys.
	selectionShare = 2
	// maxSnapshots is the number of snapshots that are made and sent at the same time. One for a
	// slow client may need as much disk space as the key space.
	maxSnapshots = 4
	// callWeight is about the memory of a waiting call besides its request, mostly its goroutine.
	// Waiting calls may use as much memory as responses, and at least minWeight.
	callWeight, minWeight = 8 << 10, 16 << 20
	// minWait is how long a connection must have waited in vain before another is closed for it.
	minWait = time.Second
	// A connection is stalled if its client has read nothing during stallChecks checks in a row.
	// Checks are counted instead of time, so a pause of the server is not blamed on its clients.
	stallChecks, stallInterval = 12, 250 * time.Millisecond
	// pieceBytes is the most that is written to a socket at once, so that slow clients show
	// progress. Less than minProgress is none: a client can read the acknowledgements of its pings
	// while its flow control blocks all responses.
	pieceBytes, minProgress = 32 << 10, 512
)

// Limit has the pools and the connections of one gateway.
type Limit struct {
	log *zap.Logger

	mu      sync.Mutex
	pools   [numResources][numPools]pool
	inLanes int64 // the bytes in all lanes
	weight  int64 // of all waiting calls
	conns   map[*Conn]struct{}
}

// New returns a limit of so many bytes for responses.
func New(limit int64, log *zap.Logger) *Limit {
	l := &Limit{log: log, conns: map[*Conn]struct{}{}}
	limits := [numResources]int64{limit, limit / selectionShare, maxSnapshots}
	for i, n := range limits {
		l.pools[i] = [numPools]pool{{limit: n}, {limit: n / reserveShare, isReserve: true}}
	}
	return l
}

// Open registers a new connection.
func (l *Limit) Open(conn net.Conn) *Conn {
	c := &Conn{Conn: conn, limit: l, unsent: map[*Reservation]struct{}{}}
	c.wrote = make(chan struct{}, 1)
	for i := range c.accounts {
		for kind := range numPools {
			c.accounts[i][kind] = account{conn: c, pool: &l.pools[i][kind]}
		}
	}
	for i := range c.lanes {
		c.lanes[i].conn = c
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[c] = struct{}{}
	return c
}

// Stop ends all waiting requests when the server stops.
func (l *Limit) Stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		c.endWaiting(rpctypes.ErrGRPCStopped)
	}
}

// CloseSlowClients closes connections that read nothing while others wait for what they hold. It
// returns when ctx ends.
func (l *Limit) CloseSlowClients(ctx context.Context) {
	ticker := time.NewTicker(stallInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			runtime.Gosched() // a busy server first runs the goroutines that can write
			if c, held := l.check(); c != nil {
				l.closeUnread(c, held)
			}
			l.closeUnreadWatches()
		}
	}
}

func (l *Limit) closeUnread(c *Conn, held int64) {
	l.log.Warn("connection closed: the etcd client does not read its responses, and "+
		"other clients need the memory",
		zap.Stringer("client", c.RemoteAddr()), zap.Int64("bytes", held))
	_ = c.Close()
}

// check returns the connection to close, or nil, and the bytes of its responses.
func (l *Limit) check() (_ *Conn, held int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var stalled []*Conn
	for c := range l.conns {
		c.releaseDropped()
		for i := range c.lanes {
			c.lanes[i].serve() // the pool may have room now, even if the lane never drains
		}
		c.countIdleness()
		if c.isStalled() {
			stalled = append(stalled, c)
		}
	}
	for i := range numResources {
		b := &l.pools[i][mainPool]
		for _, a := range slices.Clone(b.line) {
			a.serveFromReserve()
		}
		for b.serveNext() { // the turn passes on when a connection stalls
		}
		for kind := range numPools {
			if a := l.obstacle(i, kind, stalled); a != nil {
				own := &a.conn.accounts[Responses]
				return a.conn, own[mainPool].held + own[reservePool].held
			}
		}
	}
	return nil, 0
}

// obstacle returns the stalled connection's account that holds the most of a pool, if a connection
// that reads waits in vain, but would not without the stalled ones. All requests that can be served
// must have been.
func (l *Limit) obstacle(of Resource, kind int, stalled []*Conn) (worst *account) {
	var held, ahead int64
	for _, c := range stalled {
		a := &c.accounts[of][kind]
		held, ahead = held+a.held, ahead+a.ahead
		if worst == nil || a.held > worst.held {
			worst = a
		}
	}
	var first *account
	for _, waiting := range l.pools[of][mainPool].line {
		a, w := &waiting.conn.accounts[of][kind], waiting.oldest()
		isNeeded := a.fits(w.reserved, w.size, held) && a.pool.mayPass(first, w.size-ahead)
		if isNeeded && time.Since(waiting.since) >= minWait && !a.conn.isStalled() {
			return worst
		}
		if first == nil && kind == mainPool && a.hasClaim() {
			first = a
		}
	}
	return nil
}

// releaseDropped finds the answers that gRPC has dropped without freeing them. It does that if a
// call is cancelled just as its answer is queued. The garbage collector then removes the marker.
func (c *Conn) releaseDropped() {
	for r := range c.unsent {
		if r.marker != nil {
			r.marker, r.weakMarker = nil, weak.Make(r.marker)
		} else if r.weakMarker.Value() == nil {
			delete(c.unsent, r)
			r.lower(0)
		}
	}
}
