package transport

import (
	"slices"
	"sync/atomic"

	"zebu/proto"
	"zebu/quorum"
)

// Members has the server lines (server.N in the configuration) with which certificates and Kerberos
// principals are compared. The zero value has none. Its methods can be called from several
// goroutines.
type Members struct {
	configs atomic.Pointer[[2]*quorum.Config]
	first   atomic.Pointer[quorum.Config] // the active configuration at startup
}

// Set replaces the lines with those of the active configuration and of the last proposed one, which
// may be nil. The caller must not change them afterwards.
func (m *Members) Set(active, proposed *quorum.Config) {
	m.first.CompareAndSwap(nil, active)
	if old := m.configs.Load(); old == nil || old[0] != active || old[1] != proposed {
		m.configs.Store(&[2]*quorum.Config{active, proposed})
	}
}

func (m *Members) peers() []Peer {
	if c := m.configs.Load(); c != nil {
		return ElectionPeers(c[:]...)
	}
	return nil
}

// hosts returns the hosts in the lines of a server, without wildcard addresses. A leader whose own
// line has such an address passes it on with its configuration. Then the line at startup counts.
func (m *Members) hosts(id proto.ServerID) []string {
	isOther := func(p Peer) bool { return p.ID != id }
	lines := slices.DeleteFunc(m.peers(), isOther)
	if len(lines) > 0 && len(hostsOf(lines...)) == 0 {
		lines = slices.DeleteFunc(ElectionPeers(m.first.Load()), isOther)
	}
	return hostsOf(lines...)
}

// hostsOf returns the hosts of servers, without wildcard addresses.
func hostsOf(peers ...Peer) (hosts []string) {
	for _, p := range peers {
		for _, a := range p.Addrs {
			if !isWildcard(a.Host) && !slices.Contains(hosts, a.Host) {
				hosts = append(hosts, a.Host)
			}
		}
	}
	return hosts
}
