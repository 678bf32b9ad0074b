package server

import (
	"slices"
	"sync/atomic"

	"zebu/conf"
	"zebu/internal/access/linksecurity"
	"zebu/proto"
	"zebu/status"
	"zebu/transport"
)

// linkSecurity is the security of the links, and what reports say about it.
type linkSecurity struct {
	*linksecurity.Security
	// plain has the servers to which there is a connection in plain text. The loop updates it, and
	// only with portUnification.
	plain atomic.Pointer[[]proto.ServerID]
}

func newLinkSecurity(s *Server) (k *linkSecurity, err error) {
	k = &linkSecurity{}
	k.plain.Store(new([]proto.ServerID))
	k.Security, err = linksecurity.Load(s.cfg, s.log, &s.report.TLS)
	return k, err
}

// status returns nil without TLS.
func (k *linkSecurity) status(cfg *conf.Config) *status.QuorumTLS {
	if k.TLS == nil {
		return nil
	}
	return &status.QuorumTLS{
		Dials: cfg.SSLQuorum, PlainPeers: *k.plain.Load(), NameMismatches: k.TLS.NameMismatches(),
	}
}

// net returns the options for new connections to and from other servers.
func (e *ensemble) net(noDelay bool) transport.Net {
	e.updateMembers()
	return transport.Net{
		TLS: e.security.TLS, Auth: e.security.Auth,
		KeepAlive: e.s.cfg.Quorum.KeepAlive, Nagle: !noDelay, Log: e.s.log,
	}
}

// updateMembers passes the current server lines to the checks of certificates and principals.
func (e *ensemble) updateMembers() { e.security.Members.Set(e.m.Config(), e.m.LastSeen()) }

// updatePlainPeers records to which servers there are connections in plain text.
func (e *ensemble) updatePlainPeers() {
	if !e.s.cfg.PortUnification {
		return
	}
	ids := e.mesh.PlainPeers()
	for id, link := range e.links {
		if !link.Encrypted() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	e.security.plain.Store(&ids)
}
