package server

import (
	"context"
	"crypto/x509"
	"net/netip"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"zebu/internal/security/certs"
	"zebu/proto"
	"zebu/server/internal/keyspace"
)

// PermitReconfig returns an error unless a client port would accept a reconfig from a client with
// this address and these certificates. etcd's users do not count, because anyone can become root
// while etcd's authentication is disabled.
func (s *Server) PermitReconfig(
	ctx context.Context, from netip.Addr, chain []*x509.Certificate,
) error {
	if s.ensemble == nil {
		return nil // Reconfigure refuses
	}
	ids, mayConnect := s.identitiesOf(ctx, from, chain)
	r := s.state.RLockUnlessStalled()
	if r == nil {
		return keyspace.ErrTryElsewhere
	}
	defer s.state.RUnlock()
	tree := r.Tree()
	acl := tree.ACL(tree.Lookup(proto.ConfigPath)) // no client can delete it
	switch {
	case mayConnect && tree.Permits(acl, proto.PermWrite, ids):
		return nil
	case !s.env.Config.Quorum.Reconfig:
		return grpcstatus.Error(codes.FailedPrecondition, "zebu: reconfigEnabled is false")
	case !mayConnect:
		return grpcstatus.Error(codes.PermissionDenied, "zebu: changing members needs the "+
			"permission of reconfig, and the client port requires authentication. Present a "+
			"certificate that it accepts, or run 'zebu cli reconfig' as super")
	}
	return grpcstatus.Errorf(codes.PermissionDenied, "zebu: changing members needs the permission "+
		"of reconfig. As super, run 'zebu cli reconfig', or add ip:%v:w to the ACL of "+
		"/zookeeper/config", from)
}

// identitiesOf returns the identities that a client would have on a client port without a password,
// and whether they suffice to send requests there. The etcd port may trust other certificates.
func (s *Server) identitiesOf(
	ctx context.Context, from netip.Addr, chain []*x509.Certificate,
) (ids []proto.ID, mayConnect bool) {
	if from.IsValid() {
		ids, _ = s.security.Authenticate("ip", nil, from)
	}
	plain, secure := s.clients.Addrs()
	needsCertificate := plain == nil && secure != nil && s.env.Config.SSL.ClientAuth == certs.Need
	if source := s.security.Certificates(); source != nil && source.AcceptsClient(ctx, chain, from) {
		if subject, err := certs.SubjectName(chain[0].RawSubject); err == nil {
			ids, needsCertificate = append(ids, s.security.CertificateIDs(subject)...), false
		}
	}
	return ids, !needsCertificate && !s.security.LacksScheme(ids)
}
