package server

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"zebu/conf"
	"zebu/proto"
	"zebu/replica"
	"zebu/znode"
)

// This file contains what the console needs in addition to [status.Source].

// Authorize returns the identities that authentication data proves. subject is that of a verified
// client certificate, or "". The error is ErrAuthFailed if the data is not valid,
// ErrSessionClosedRequireSASL if enforce.auth requires another scheme, and ErrNoAuth if a
// permission on the root node is missing.
//
// Deprecated: it does not compare the visitor with the client ports. Use [Server.NewGuard].
func (s *Server) Authorize(
	scheme string, auth []byte, remote netip.Addr, subject string,
) ([]proto.ID, error) {
	ids, code, _ := s.auth.authenticate(scheme, auth, remote)
	if scheme == "x509" && subject != "" {
		ids, code = s.auth.certIDs(subject), proto.OK
	}
	if code != proto.OK {
		return nil, code
	}
	enforced := func(id proto.ID) bool { return slices.Contains(s.cfg.Auth.EnforceSchemes, id.Scheme) }
	if s.enforce && !slices.ContainsFunc(ids, enforced) {
		return nil, proto.ErrSessionClosedRequireSASL
	}
	if !s.permitsOnRoot(ids, proto.PermAll) {
		return nil, proto.ErrNoAuth
	}
	return ids, nil
}

// ReadState calls f while the tree, the sessions and the watches do not change. Writes wait
// meanwhile, so f must be fast. It must not change the replica.
func (s *Server) ReadState(f func(*replica.Replica)) {
	s.state.RLock()
	defer s.state.RUnlock()
	s.watchMu.Lock()
	defer s.watchMu.Unlock()
	f(s.rep)
}

// Subtree returns an image of the znodes at and below path. Reading it does not delay writes.
func (s *Server) Subtree(path string, ids []proto.ID) (*znode.Subtree, error) {
	var sub *znode.Subtree
	if !s.loop.do(func() error { sub = s.rep.Tree().Subtree(path, ids); return nil }) {
		return nil, errStopping
	}
	if sub == nil {
		return nil, proto.ErrNoNode
	}
	return sub, nil
}

// DialLocal opens a client connection inside the process, which has exactly the identities ids.
// Limits, statistics and the audit log treat it as a connection from remote.
func (s *Server) DialLocal(remote netip.AddrPort, ids []proto.ID) (net.Conn, error) {
	clientEnd, serverEnd := net.Pipe()
	c := newConn(s.plain, serverEnd)
	c.remote, c.rc.IDs = remote, nil
	c.addIDs(ids)
	c.authenticated = c.authenticated || s.cfg.Admin.Anonymous == conf.AnonymousAllow
	s.connMu.Lock()
	defer s.connMu.Unlock()
	if s.ending.Load() {
		return nil, errStopping
	}
	if !s.addrs.acquire(c.origin()) {
		return nil, errors.New("maxClientCnxns or maxCnxns is reached")
	}
	s.conns[c] = struct{}{}
	s.tasks.Go(c.serve)
	return clientEnd, nil
}
