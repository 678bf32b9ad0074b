package transport

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/proto"
)

// dialTries is how often a learner tries to connect to its leader with the full delay between two
// tries. Before that, it tries faster: the delay starts at dialDelay and doubles each time.
const (
	dialTries = 5
	dialDelay = time.Millisecond
)

// DialOptions describe how a learner connects to its leader's quorum port.
type DialOptions struct {
	Net
	Server proto.ServerID   // id of the leader; TLS and Kerberos need it
	Addrs  []proto.HostPort // all addresses of the leader; the first to answer is used
	// Timeout bounds the connection attempts as a whole, and then authentication. It is
	// tickTime*connectToLearnerMasterLimit, or tickTime*initLimit if that limit is 0.
	Timeout time.Duration
	// ConnectTimeout, unless it is 0, is a shorter limit for the connection attempts.
	ConnectTimeout time.Duration
	// Delay (leaderConnectDelayDuringRetryMs) is the longest delay between two tries. The first
	// delays are shorter, because a newly elected leader starts to listen within a few
	// milliseconds.
	Delay time.Duration
	Link  LinkOptions
}

// Dial connects to a leader. It retries a limited number of times and resolves host names each
// time. It gives up when ctx ends. The link that it returns does not depend on ctx; the caller must
// close it.
func Dial(ctx context.Context, o DialOptions) (*Link, error) {
	if o.DialContext == nil {
		// A last known address may now belong to the leader of another ensemble, whose data would
		// replace this server's.
		o.DialContext = o.Resolver.VerifyingDialer(&net.Dialer{KeepAlive: -1})
	}
	c, err := o.connect(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to the leader: %w", err)
	}
	err = handshake(ctx, c, o.Timeout, func() error { return o.Auth.dialed(c, o.Server) })
	if err != nil {
		return nil, fmt.Errorf("leader %v: %w", c.RemoteAddr(), err)
	}
	return newLink(c, true, o.Link, nil), nil
}

func (o *DialOptions) connect(ctx context.Context) (*conn, error) {
	deadline := time.Now().Add(min(o.Timeout, cmp.Or(o.ConnectTimeout, o.Timeout)))
	delay, slow := min(dialDelay, o.Delay), 1
	for try := 1; ; try++ {
		c, err := o.dialAny(ctx, o.Server, o.Addrs, time.Until(deadline))
		if err == nil {
			return c, nil
		}
		if slow == dialTries || time.Until(deadline) <= delay || !sleep.For(ctx, delay) {
			return nil, fmt.Errorf("%d attempts: %w", try, err)
		}
		if delay == o.Delay {
			slow++
		}
		delay = min(2*delay, o.Delay)
	}
}
