package clients

import (
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
)

// A rate limit can delay a client's requests for much longer than its session timeout. The session
// must live while they are answered, because a client relies on it after each reply. But old
// requests do not show that their sender is alive, and its pings wait behind them.
//
// So a throttled reader moves all input from the socket to its backlog, and sees when it arrives.
// If none arrives any more, even in a pause of the replies, it refuses the backlog without delays.
// A frozen client's session then expires as usual, once its deletes, which are always delayed, are
// done. A live client, such as one behind a full backlog, keeps its connection.

// silence is a time without input.
type silence struct {
	// throttled is the part for which rate limits have delayed the reader. Other waits do not count,
	// so a client that stays within its limits is never probed.
	throttled proto.Millis
	isProbed  bool
}

// isUnresponsive reports whether nothing has arrived during delays of two ping intervals.
func (c *conn) isUnresponsive() bool {
	isLate := func() bool { return c.backlog.silence.throttled > c.timeout*2/3 }
	if isLate() {
		c.readAhead(minThrottledBacklog)
	}
	return isLate()
}

// probe pauses the replies once, for longer than a ping interval and shorter than a client's read
// timeout. Some clients, such as kazoo, send pings only while nothing arrives.
func (c *conn) probe(reads *directReads) error {
	b := &c.backlog
	if b.isFull || b.silence.isProbed {
		return nil
	}
	for end := c.env.Now() + c.timeout*9/20; c.readAt < end && c.isUnresponsive(); {
		if err := c.throttle(env.Duration(max(1, c.timeout/20)), reads); err != nil {
			return err
		}
	}
	if c.isUnresponsive() {
		b.silence.isProbed = true
		return nil
	}
	// The ping waits in the backlog. Without a reply, the client would give up in the next probe.
	return c.handle(&replica.Request{Xid: proto.XidPing, Op: proto.OpPing, At: c.readAt}, reads)
}
