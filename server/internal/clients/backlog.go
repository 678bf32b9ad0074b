package clients

import (
	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
)

// A rate limit can delay a client's requests for much longer than its session timeout. The session
// must live while they are answered, because a client relies on it after each reply. But old
// requests do not show that their sender is alive, and its pings wait behind them.
//
// So a throttled reader moves all input from the socket to a backlog, and sees when it arrives. If
// none arrives any more, even in a pause of the replies, it refuses the backlog without delays. A
// frozen client's session then expires as usual. A live client, such as one behind a full backlog,
// keeps its connection.

const (
	// maxBacklog exceeds the usual send buffer, from which a frozen client's kernel keeps sending.
	maxBacklog = 8 << 20
	// A backlog grows beyond minBacklog only while all of them hold less than maxBacklogs.
	minBacklog, maxBacklogs = 1 << 20, 64 << 20
)

// backlog is the input of a throttled connection that is not in its read buffer yet. Only the
// reader uses it.
type backlog struct {
	plain     []byte       // with TLS, the input is in [belowTLS]
	counted   int          // its share of Set.backlogBytes
	isFull    bool         // it takes no input until it is empty, since that may be old too
	arrivedAt proto.Millis // when the socket last had input
	probedAt  proto.Millis // the end of the last probe
}

// backlogInput returns the bytes of the backlog.
func (c *conn) backlogInput() *[]byte {
	if c.below != nil {
		return &c.below.first
	}
	return &c.backlog.plain
}

// readAhead moves the input that has arrived to the backlog.
func (c *conn) readAhead() {
	b, input, buf := &c.backlog, c.backlogInput(), getBuffer()
	defer putBuffer(buf)
	for !b.isFull {
		n := sock.TryRead(c.raw, buf[:cap(buf)])
		if n == 0 {
			return
		}
		*input, b.arrivedAt = append(*input, buf[:n]...), c.env.Now()
		total := c.countBacklog()
		b.isFull = b.counted >= maxBacklog || (b.counted >= minBacklog && total >= maxBacklogs)
	}
}

// countBacklog follows each change of the backlog. It returns the size of all backlogs.
func (c *conn) countBacklog() (total int64) {
	b, input := &c.backlog, c.backlogInput()
	total = c.set.backlogBytes.Add(int64(len(*input) - b.counted))
	b.counted = len(*input)
	if b.counted == 0 {
		*input, b.isFull = nil, false
	}
	return total
}

// readInput reads from the backlog, or else from the connection.
func (c *conn) readInput(p []byte) (int, error) {
	if len(c.backlog.plain) == 0 {
		return c.nc.Read(p)
	}
	n := copy(p, c.backlog.plain)
	c.backlog.plain = c.backlog.plain[n:]
	return n, nil
}

// isUnresponsive reports whether nothing has arrived for two of the client's ping intervals.
func (c *conn) isUnresponsive() bool {
	isLate := func() bool { return c.readAt-c.backlog.arrivedAt > c.timeout*2/3 }
	if isLate() {
		c.readAhead()
	}
	return isLate()
}

// probe pauses the replies once, for longer than a ping interval and shorter than a client's read
// timeout. Some clients, such as kazoo, send pings only while nothing arrives.
func (c *conn) probe(reads *directReads) error {
	b := &c.backlog
	if b.isFull || b.probedAt > b.arrivedAt {
		return nil
	}
	for end := c.env.Now() + c.timeout*9/20; c.readAt < end && c.isUnresponsive(); {
		if err := c.throttle(env.Duration(max(1, c.timeout/20)), reads); err != nil {
			return err
		}
	}
	if c.isUnresponsive() {
		b.probedAt = c.readAt
		return nil
	}
	// The ping waits in the backlog. Without a reply, the client would give up in the next probe.
	return c.handle(&replica.Request{Xid: proto.XidPing, Op: proto.OpPing, At: c.readAt}, reads)
}
