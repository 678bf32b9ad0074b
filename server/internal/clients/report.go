package clients

import (
	"maps"
	"slices"
	"sync/atomic"

	"zebu/internal/monitor/status"
)

// counts has the counters of connections that are not metrics.
type counts struct {
	authFailed atomic.Int64
	// plainLocal and plainRemote count connections without TLS, from this machine and from others.
	plainLocal, plainRemote atomic.Int64
}

// Describe adds the totals of all connections to st.
func (s *Set) Describe(st *status.Server) {
	s.mu.Lock()
	sum := s.past
	st.Connections = len(s.conns)
	s.eachLocked(func(c *conn) { sum.add(&c.total) })
	s.mu.Unlock()

	st.Outstanding = s.capacity.inflight.Load()
	st.Received, st.Sent = sum.received, sum.sent
	st.LatencyMin, st.LatencyMax, st.LatencyAvg = sum.minLatency(), sum.high, sum.avgLatency()
	st.ResponseLast, st.ResponseMin, st.ResponseMax = sum.lastResp, sum.minResp, sum.maxResp
	st.DropProbability = s.capacity.throttle.chance()
	st.AuthFailed = s.counts.authFailed.Load()
	st.NonMTLSLocal, st.NonMTLSRemote = s.counts.plainLocal.Load(), s.counts.plainRemote.Load()
	if t := s.security.tls; t != nil {
		st.TLSHandshakes = t.inProgress.Load()
	}
}

// Conns describes the connections, oldest first.
func (s *Set) Conns() []status.Conn {
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	out := make([]status.Conn, 0, len(conns))
	for _, c := range conns {
		out = append(out, c.describe())
	}
	slices.SortFunc(out, func(a, b status.Conn) int { return a.Established.Compare(b.Established) })
	return out
}

func (c *conn) describe() status.Conn {
	c.set.state.RLock()
	id, timeout := c.rc.Session, c.rc.Timeout
	c.set.state.RUnlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	st := &c.stats
	interest := 1 // OP_READ
	if c.word {
		interest = 0
	}
	return status.Conn{
		Remote:       c.remote,
		Secure:       c.below != nil,
		Session:      id,
		Timeout:      timeout,
		Queued:       c.inflight.Load(),
		Received:     st.received,
		Sent:         st.sent,
		InterestOps:  interest,
		LastOp:       st.lastOp,
		Established:  c.opened,
		LastCxid:     st.lastCxid,
		LastZxid:     st.lastZxid,
		LastResponse: c.env.Start.Add(st.lastResponse),
		LastLatency:  st.lastLatency,
		MinLatency:   st.minLatency(),
		AvgLatency:   int64(st.avgLatency()),
		MaxLatency:   st.high,
	}
}

// ResetTotals resets the statistics of Describe.
func (s *Set) ResetTotals() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.past = newPacketStats()
	s.eachLocked(func(c *conn) { c.total = newPacketStats() })
}

// ResetConns resets the statistics of Conns.
func (s *Set) ResetConns() {
	s.each(func(c *conn) { c.stats = newConnStats() })
}
