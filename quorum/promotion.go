package quorum

import "zebu/proto"

// Servers with etcd's flags do not open the client addresses of their server lines. So this address
// can mark an observer in a way that all versions store and replicate.
var promotionMark = proto.HostPort{Host: "127.0.0.1", Port: 1}

// AwaitsPromotion reports whether m is an observer that is to become a voter once it is in sync. It
// has a meaning only for servers with etcd's flags.
func (m *Member) AwaitsPromotion() bool { return m.Observer && m.SecureClient == promotionMark }

// DeferVote makes m an observer that awaits its promotion.
func (m *Member) DeferVote() { m.Observer, m.SecureClient = true, promotionMark }
