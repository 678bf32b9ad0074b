package links

import (
	"slices"

	"zebu/transport"
	"zebu/transport/peerport"
)

// UpdateSecurity follows changes of the member's configuration and of the links.
func (s *Set) UpdateSecurity() {
	s.updateMembers()
	s.updatePlainPeers()
}

// net returns the options for new connections to and from other servers.
func (s *Set) net(noDelay bool) transport.Net {
	s.updateMembers()
	return transport.Net{
		TLS:       s.security.TLS,
		Auth:      s.security.Auth,
		Resolver:  s.resolver,
		KeepAlive: s.env.Config.Quorum.KeepAlive,
		Nagle:     !noDelay,
		Log:       s.env.Log,
	}
}

// updateMembers passes the current server lines to the checks of certificates and principals.
func (s *Set) updateMembers() { s.security.Members.Set(s.member.Config(), s.member.LastSeen()) }

// updatePlainPeers records to which servers there are connections in plain text.
func (s *Set) updatePlainPeers() {
	if !s.env.Config.PortUnification {
		return
	}
	ids := s.mesh.PlainPeers()
	for id, link := range s.links {
		if !link.Encrypted() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	s.report.plainPeers.Store(&ids)
}

// electionNet returns the options for the connections of elections.
func (s *Set) electionNet() transport.Net {
	n := s.net(true)
	if s.env.Config.Quorum.FastFailover {
		n.MaxBackoff = maxBackoff
	}
	if p := s.peerPort; p != nil {
		n.Listen, n.DialContext = p.Election.Listen, p.Election.Dial
		n.MaxBackoff = peerport.RedialInterval
	}
	return n
}

// quorumNet returns the options for the links between a leader and its learners.
func (s *Set) quorumNet(noDelay bool) transport.Net {
	n := s.net(noDelay)
	if p := s.peerPort; p != nil {
		n.Listen, n.DialContext = p.Quorum.Listen, p.Quorum.Dial
	}
	return n
}
