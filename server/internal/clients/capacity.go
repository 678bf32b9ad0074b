package clients

import (
	"sync"
	"sync/atomic"

	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/server/internal/inbox"
)

// capacity limits the connections, and the requests that are in flight.
type capacity struct {
	env       *env.Env
	addresses *addressLimit
	throttle  *connThrottle

	// outstanding is this server's part of globalOutstandingLimit. There is no limit if it is not
	// positive.
	outstanding atomic.Int64
	// batchLimit is the largest number of requests that a connection passes to the loop at once.
	// Without it, a single batch could exceed the limits on requests in flight.
	batchLimit atomic.Int64
	inflight   atomic.Int64
	largeBytes atomic.Int64 // the size of the large requests in flight

	mu      sync.Mutex
	room    sync.Cond    // signalled after each iteration of the loop, and when a connection ends
	waiters atomic.Int64 // the number of readers that wait for room
}

func newCapacity(e *env.Env) *capacity {
	cfg := e.Config
	localSessions := cfg.Distributed() && cfg.Quorum.LocalSessions
	a := &capacity{
		env:       e,
		addresses: newAddressLimit(cfg.Limits),
		throttle:  newConnThrottle(cfg.Throttle, localSessions, e.Metrics, e.Start),
	}
	a.room.L = &a.mu
	a.limitRequests(proto.Looking, 0)
	return a
}

// limitRequests sets the limits on requests in flight. As in ZooKeeper, the leader and its
// followers share globalOutstandingLimit: with n > 2 voters, the limit of each is 1/(n-1) of it. An
// observer has the whole limit.
func (a *capacity) limitRequests(state proto.PeerState, voters int) {
	most := a.env.Config.Limits.Outstanding
	if most > 0 && voters > 2 && (state == proto.Leading || state == proto.Following) {
		most = max(1, most/(voters-1))
	}
	a.outstanding.Store(int64(most))
	batch := inbox.MaxItems
	for _, n := range []int{most, a.env.Config.Throttle.MaxRequests} {
		if n > 0 {
			batch = min(batch, n)
		}
	}
	a.batchLimit.Store(int64(batch))
}

// addInFlight counts the batch of a reader as in flight. It waits while the number of requests in
// flight is above a limit. The limit request_throttle_max_requests applies to all readers. The
// server's part of globalOutstandingLimit applies only to connections that have requests in flight
// already. A batch that costs nothing, such as a ping, waits for neither.
func (a *capacity) addInFlight(c *conn) {
	n := int64(len(c.batch.items))
	global := a.outstanding.Load()
	most := int64(a.env.Config.Throttle.MaxRequests)
	isOverLimit := func() bool {
		all := a.inflight.Load()
		overGlobalLimit := global > 0 && all > global && c.inflight.Load() > 0
		overThrottleLimit := most > 0 && all > 0 && all+n > most
		return c.batch.cost > 0 && (overGlobalLimit || overThrottleLimit)
	}
	mustWait := isOverLimit()
	if mustWait {
		a.env.Metrics.RequestThrottleWaitCount.Inc()
		c.flushOrDefer()
	}
	if mustWait || most > 0 {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.waitWhile(c, isOverLimit)
	}
	c.inflight.Add(n)
	a.inflight.Add(n)
}

// waitWhile makes the reader of c wait while cond is true. It returns false if the connection ends
// or the server stops before that. The caller holds mu.
func (a *capacity) waitWhile(c *conn, cond func() bool) bool {
	a.waiters.Add(1)
	defer a.waiters.Add(-1)
	for cond() {
		if a.env.Stopping() || c.gone.Load() {
			return false
		}
		a.room.Wait()
	}
	return true
}

// signalRoom wakes the readers that wait in waitWhile.
func (a *capacity) signalRoom() {
	if a.waiters.Load() == 0 {
		return
	}
	a.mu.Lock()
	a.room.Broadcast()
	a.mu.Unlock()
}

// reserveLarge counts the large requests in the batch against largeRequestMaxBytes. If it returns
// false, the connection must be closed (docs/protocol/client.md#limits).
func (c *conn) reserveLarge() bool {
	threshold := c.env.Config.Limits.LargeRequestThreshold
	if threshold <= 0 {
		return true
	}
	sizes := make([]int64, len(c.batch.items))
	var sum int64
	for i := range c.batch.items {
		if n := requestHeaderSize + len(c.batch.items[i].Request.Body); n > threshold {
			sizes[i] = int64(n)
			sum += int64(n)
		}
	}
	if sum > 0 && !c.set.capacity.reserveLarge(sum) {
		return false
	}
	c.mu.Lock()
	c.largeSizes = append(c.largeSizes, sizes...)
	c.mu.Unlock()
	return true
}

// reserveLarge counts n bytes as in flight, unless that would exceed the limit.
func (a *capacity) reserveLarge(n int64) bool {
	total := a.largeBytes.Add(n)
	if total <= int64(a.env.Config.Limits.LargeRequestMaxBytes) {
		return true
	}
	a.largeBytes.Add(-n)
	a.env.Metrics.LargeRequestsRejected.Inc()
	return false
}

// requestHeaderSize is the size of a request without its body.
const requestHeaderSize = 8

// releaseInFlight subtracts the requests of a closed connection that will not be answered from the
// requests in flight.
func (c *conn) releaseInFlight() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set.capacity.inflight.Add(-c.inflight.Swap(0))
	for _, n := range c.largeSizes {
		c.set.capacity.largeBytes.Add(-n)
	}
	c.largeSizes = nil
	c.abandonWrites()
}

// IsStale reports whether a request has waited longer than throttled_op_wait_time. Such a request
// is refused.
func (s *Set) IsStale(req *replica.Request) bool {
	limit := s.env.Config.Throttle.OpWaitTime
	if limit <= 0 || req.Op == proto.OpPing || req.Op == proto.OpCloseSession {
		return false
	}
	return s.env.Now()-req.At > env.Millis(limit)
}

// RequestLimit returns this server's part of globalOutstandingLimit.
func (s *Set) RequestLimit() int64 { return s.capacity.outstanding.Load() }

// InUseAfterStop returns how much of each budget the clients of both APIs hold, by name. The loop
// and all connections must have ended, so any number but 0 is a leak.
func (s *Set) InUseAfterStop() map[string]int64 {
	for _, it := range s.inbox.Take() {
		if it.Kind == inbox.Closed {
			connOf(it.Conn).releaseInFlight()
		}
	}
	used := s.turns.InUse()
	used["backlogs"] = s.BacklogBytes()
	used["watch events"] = s.sender.events.Load()
	used["requests in flight"] = s.capacity.inflight.Load()
	used["large requests"] = s.capacity.largeBytes.Load()
	used["connections"] = s.capacity.addresses.inUse()
	if t := s.security.tls; t != nil {
		used["TLS handshakes"] = int64(len(t.handshakes)) + t.inProgress.Load()
	}
	return used
}
