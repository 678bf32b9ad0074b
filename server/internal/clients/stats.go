package clients

import (
	"math"
	"strings"
	"time"

	"zebu/proto"
	"zebu/replica"
)

// packetStats counts packets and sums up latencies and response sizes. Each connection has two, one
// for cons and one for srvr, because these can be reset separately. The lock of the connection
// guards both, so that connections share no counters.
type packetStats struct {
	received, sent   int64
	latencies, sum   int64 // milliseconds
	low, high        int64
	lastResp         int64 // bytes, -1 before the first response
	minResp, maxResp int64
	// lastRespAt counts from the start of the server. It shows which response is the last.
	lastRespAt time.Duration
}

func newPacketStats() packetStats {
	return packetStats{low: math.MaxInt64, lastResp: -1, minResp: -1, maxResp: -1}
}

func (p *packetStats) reply(latency, size int64, at time.Duration) {
	p.sent++
	p.latencies++
	p.sum += latency
	p.low, p.high = min(p.low, latency), max(p.high, latency)
	if p.minResp < 0 || size < p.minResp {
		p.minResp = size
	}
	p.lastResp, p.maxResp, p.lastRespAt = size, max(p.maxResp, size), at
}

func (p *packetStats) add(o *packetStats) {
	p.received += o.received
	p.sent += o.sent
	p.latencies += o.latencies
	p.sum += o.sum
	p.low, p.high = min(p.low, o.low), max(p.high, o.high)
	if o.lastResp < 0 {
		return
	}
	if p.minResp < 0 || o.minResp < p.minResp {
		p.minResp = o.minResp
	}
	p.maxResp = max(p.maxResp, o.maxResp)
	if p.lastResp < 0 || o.lastRespAt > p.lastRespAt {
		p.lastResp, p.lastRespAt = o.lastResp, o.lastRespAt
	}
}

func (p *packetStats) minLatency() int64 {
	if p.latencies == 0 {
		return 0
	}
	return p.low
}

func (p *packetStats) avgLatency() float64 {
	if p.latencies == 0 {
		return 0
	}
	return float64(p.sum) / float64(p.latencies)
}

// connStats contains the statistics of one connection for cons and stat. The lock of the connection
// guards it.
type connStats struct {
	packetStats
	lastOp       proto.OpCode
	lastCxid     int64
	lastZxid     proto.Zxid
	lastResponse time.Duration // counts from the start of the server
	lastLatency  int64         // milliseconds
}

func newConnStats() connStats {
	return connStats{
		packetStats: newPacketStats(),
		lastOp:      proto.OpNotification,
		lastCxid:    -1,
		lastZxid:    -1,
	}
}

// record counts a reply of size bytes to a request that arrived at at. now is the server's clock.
// The caller holds c.mu.
func (c *conn) record(op proto.OpCode, xid int32, z proto.Zxid, at, now proto.Millis, size int) {
	latency := max(0, int64(now-at))
	c.countReply(size)
	size -= 4 // ZooKeeper does not count the length field
	t := time.Duration(now) * time.Millisecond
	c.stats.reply(latency, int64(size), t)
	c.total.reply(latency, int64(size), t)
	c.stats.lastOp, c.stats.lastCxid, c.stats.lastZxid = op, int64(xid), z
	c.stats.lastResponse, c.stats.lastLatency = t, latency
}

// received counts n packets. The caller holds c.mu.
func (c *conn) received(n int64) {
	c.stats.received += n
	c.total.received += n
}

// namespace returns the first element of a path, or "" for the root. The result shares the memory
// of path.
func namespace(path string) string {
	if len(path) < 2 || path[0] != '/' {
		return ""
	}
	ns, _, _ := strings.Cut(path[1:], "/")
	return ns
}

// countRead adds the size of the reply to a read to the metric of its namespace. It is called only
// for reads that have found their node. Otherwise clients could fill the metric with names that do
// not exist.
func (c *conn) countRead(req *replica.Request, size int) {
	switch req.Op.Plain() {
	case proto.OpExists, proto.OpGetData, proto.OpGetChildren, proto.OpGetChildren2:
		if ns := namespace(firstPath(req)); ns != "" {
			c.env.Metrics.ReadPerNamespace.Observe(ns, int64(size))
		}
	}
}

// CountChanges counts changes by namespace, and the watches that they have triggered by
// type of event.
func (s *Set) CountChanges(fired []replica.TriggeredWatch) {
	for _, f := range fired {
		if f.Type == 0 {
			continue
		}
		if ns := namespace(f.Path); ns != "" && f.Type != proto.EventNodeChildrenChanged {
			s.env.Metrics.WritePerNamespace.Observe(ns, int64(len(f.Path)+f.Size))
		}
		if f.Watches == 0 {
			continue
		}
		n := int64(f.Watches)
		switch f.Type {
		case proto.EventNodeCreated:
			s.env.Metrics.NodeCreatedWatcher.Observe(n)
		case proto.EventNodeDeleted:
			s.env.Metrics.NodeDeletedWatcher.Observe(n)
		case proto.EventNodeDataChanged:
			s.env.Metrics.NodeChangedWatcher.Observe(n)
		case proto.EventNodeChildrenChanged:
			s.env.Metrics.NodeChildrenWatcher.Observe(n)
		}
	}
}

func (c *conn) countReceived(n int64) {
	c.mu.Lock()
	c.received(n)
	c.mu.Unlock()
}
