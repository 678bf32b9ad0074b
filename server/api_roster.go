package server

import (
	"zebu/internal/monitor/memberinfo"
	"zebu/proto"
	"zebu/server/httpaccess"
)

// AnnouncePorts sets the ports that this server names to the other members and to commands.
func (s *Server) AnnouncePorts(p memberinfo.Ports) { s.env.Ports.SetOwn(p) }

// Roster returns the members and their ports.
func (s *Server) Roster() *memberinfo.Roster {
	roster := s.members()
	if r := s.state.RLockUnlessStalled(); r != nil {
		defer s.state.RUnlock()
		roster.Guessable = r.GuessableSessions()
	}
	return roster
}

func (s *Server) members() *memberinfo.Roster {
	q := &s.env.Config.Quorum
	switch e := s.Ensemble(); {
	case e != nil:
		r := s.env.Ports.Roster(q.ServerID, e.Config)
		r.Remains = s.ensemble.remains.get(s.ensemble, e.Config)
		return r
	case s.ensemble != nil: // the loop has not begun
		return s.env.Ports.Roster(q.ServerID, &q.Config)
	}
	return s.env.Ports.Roster(0, nil)
}

// RosterIsPublic reports whether a client without credentials could read the members.
func (s *Server) RosterIsPublic() bool { return s.isPublic(proto.ConfigPath) }

// isPublic reports whether a client can read a znode without credentials. It does not wait for a
// server that hangs.
func (s *Server) isPublic(path string) bool {
	if s.env.Config.Auth.Enforce {
		return false
	}
	r := s.state.RLockUnlessStalled()
	if r == nil {
		return false
	}
	defer s.state.RUnlock()
	tree := r.Tree()
	node := tree.Lookup(path)
	return node == nil || tree.Permits(tree.ACL(node), proto.PermRead, nil)
}

// hidesNamespaces reports whether a client needs credentials or a certificate to list the top-level
// znodes. Metrics, which are open to anyone, then omit their names. A plain port on loopback, as
// for probes, does not spare other hosts the certificate.
func (s *Server) hidesNamespaces() bool {
	plain, secure := s.clients.Addrs()
	isOpen := plain != nil
	if secure != nil && (plain == nil || httpaccess.AddrOf(plain).IsLoopback()) {
		port := httpaccess.ClientPort(s.env.Config, httpaccess.AddrOf(secure), true)
		isOpen = !port.NeedsCertificate
	}
	return !isOpen || !s.isPublic("/")
}
