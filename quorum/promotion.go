package quorum

import "cmp"

// Servers with etcd's flags do not open the client addresses of their server lines. So this port
// can mark an observer in a way that all versions store and replicate.
const promotionMark = 1

// AwaitsPromotion reports whether m is an observer that is to become a voter once it is in sync. It
// has a meaning only for servers with etcd's flags.
func (m *Member) AwaitsPromotion() bool { return m.Observer && m.SecureClient.Port == promotionMark }

// DeferVote makes m an observer that awaits its promotion.
func (m *Member) DeferVote() {
	m.Observer, m.SecureClient.Port = true, promotionMark
	m.SecureClient.Host = cmp.Or(m.SecureClient.Host, "127.0.0.1")
}
