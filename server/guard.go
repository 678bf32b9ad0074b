package server

import (
	"bytes"
	"context"
	"net"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	"golang.org/x/crypto/bcrypt"

	"zebu/auth"
	"zebu/conf"
	"zebu/internal/access/guard"
	"zebu/internal/security/certs"
	"zebu/mvcc"
	"zebu/proto"
)

// NewGuard returns the guard of the AdminServer. etcdPorts are the open ports of the etcd API. If
// it is nil, the configuration determines them.
func (s *Server) NewGuard(etcdPorts []guard.Port) *guard.Guard {
	if c := &s.cfg.Etcd; etcdPorts == nil && c.Addr.IsSet() && c.Addr.Host != "" {
		if addr, err := net.ResolveTCPAddr("tcp", c.Addr.String()); err == nil {
			etcdPorts = []guard.Port{guard.EtcdPort(s.cfg, guard.AddrOf(addr), c.CertFile != "")}
		}
	}
	inspect := func(ctx context.Context, need guard.Need, v *guard.Visit, f *guard.Facts) error {
		f.HasEtcd, f.EtcdPorts = s.etcd != nil, etcdPorts
		s.inspectClientPorts(ctx, v, f)
		s.inspectIdentity(need, v, f)
		return s.inspectEtcd(need, v, f)
	}
	return &guard.Guard{
		Inspect: inspect,
		Policy:  s.cfg.Admin.Anonymous,
		Names:   guard.Names(s.cfg),
		Audit:   s.audit,
	}
}

// inspectClientPorts describes the ports that are open now. A reconfiguration can move them.
func (s *Server) inspectClientPorts(ctx context.Context, v *guard.Visit, f *guard.Facts) {
	for _, p := range []*clientPort{s.plain, s.secure} {
		if addr := p.addr(); addr != nil {
			port := guard.ClientPort(s.cfg, guard.AddrOf(addr), p.tls)
			f.ClientPorts = append(f.ClientPorts, port)
		}
	}
	f.OnlyEtcd = s.cfg.Etcd.Member && len(f.ClientPorts) == 0
	// The AdminServer has another trust store than the client ports.
	f.ClientCertificate = s.tls != nil && v.TLS != nil &&
		s.tls.source.AcceptsClient(ctx, v.TLS.PeerCertificates, v.Remote)
	f.CertificateIsScheme = slices.Contains(s.cfg.Auth.EnforceSchemes, "x509")
}

// inspectIdentity compares the visitor's credentials with the ACLs.
func (s *Server) inspectIdentity(need guard.Need, v *guard.Visit, f *guard.Facts) {
	if v.Scheme == "" {
		f.Standing = guard.NoCredentials
		return
	}
	subject, hasSubject := v.Subject()
	ids, code, _ := s.auth.authenticate(v.Scheme, []byte(v.Data), v.Remote)
	if v.Scheme == "x509" && hasSubject {
		ids, code = s.auth.certIDs(subject), proto.OK
	}
	if code != proto.OK || v.Malformed {
		f.Standing = guard.BadCredentials
		return
	}
	// On a client port, the visitor would also have the identity of the address.
	atPort, _, _ := s.auth.authenticate("ip", nil, v.Remote)
	if f.ClientCertificate {
		atPort = append(atPort, s.auth.certIDs(subject)...)
	}

	if need > guard.Profiles {
		s.state.RLock()
	} else if !s.lockForReport() {
		// Profiles show why a server hangs. Its ACLs cannot be read then, but super needs none.
		f.Standing = guard.NoPermission
		if slices.Contains(ids, proto.ID{Scheme: "super"}) {
			f.Standing = guard.NamedSecret
		}
		return
	}
	defer s.state.RUnlock()
	f.Standing = s.standing(v.Scheme, ids)
	if v.Scheme == "x509" && f.Standing == guard.Anonymous {
		ids = nil // the subject counts only if a client port accepts it
	}
	schemes := s.cfg.Auth.EnforceSchemes
	enforced := func(id proto.ID) bool { return slices.Contains(schemes, id.Scheme) }
	f.LacksScheme = s.enforce && !slices.ContainsFunc(ids, enforced)
	atPort = append(atPort, ids...)
	v.IDs = ids
	if ids == nil || f.LacksScheme {
		v.IDs = atPort
	}
	v.OnlyAs = nil
	if f.Standing != guard.Anonymous || !f.FromOtherMachine() || f.Policy == conf.AnonymousAllow {
		return
	}
	v.OnlyAs = atPort
	switch need {
	case guard.Restore:
		f.ShutOut = !s.rep.Tree().MayChangeAll(atPort)
	case guard.Snapshot, guard.Backup:
		f.ShutOut = !s.rep.Tree().MayReadAll(atPort)
	}
}

// standing returns what the ACL of / says about identities. The caller holds the state lock.
func (s *Server) standing(scheme string, ids []proto.ID) guard.Standing {
	tree := s.rep.Tree()
	acl := tree.ACL(tree.Lookup("/"))
	if !tree.PermitsAll(acl, proto.PermAll, ids) {
		return guard.NoPermission
	}
	// A name counts if it is sufficient, or if world:anyone is not.
	named := true
	for bit := int32(1); bit <= proto.PermAdmin; bit <<= 1 {
		named = named && tree.Names(acl, bit, ids)
	}
	switch {
	case !named && tree.PermitsAll(acl, proto.PermAll, nil):
		return guard.Anonymous
	case scheme == "ip":
		return guard.NamedAddress
	}
	return guard.NamedSecret
}

// inspectEtcd checks the visitor's certificate and user for the etcd API.
func (s *Server) inspectEtcd(need guard.Need, v *guard.Visit, f *guard.Facts) (err error) {
	if s.etcd == nil || (need <= guard.Profiles && f.Standing != guard.Anonymous) {
		return nil
	}
	f.EtcdCertificate = v.TLS != nil && s.etcdAccepts(v)
	name := v.EtcdUser
	byCertificate := name == "" && f.EtcdCertificate && s.cfg.Etcd.ClientCertAuth
	if byCertificate {
		name = v.TLS.PeerCertificates[0].Subject.CommonName
	}
	var state auth.State
	var user *authpb.User
	hasKeys := s.ReadUsers(func(store *mvcc.Store) {
		if record, ok := store.Auth(auth.StateKey); ok {
			state, err = auth.DecodeState(record)
		}
		if record, ok := store.Auth(auth.UserKey(name)); ok && err == nil {
			user, _, err = auth.Parse(auth.UserKey(name), record)
		}
	})
	f.EtcdUsers = state.Enabled || !hasKeys || err != nil // what is not known counts as enabled
	if need != guard.Backup || f.Standing < guard.Anonymous {
		return nil
	}
	if s.keysDiffer() {
		return errKeysDiffer
	}
	if !hasKeys {
		return errNotInSync
	}
	f.EtcdRoot = state.Enabled && user != nil && (byCertificate || passwordMatches(v, user)) &&
		slices.Contains(user.Roles, "root")
	return err
}

func (s *Server) etcdAccepts(v *guard.Visit) bool {
	c, chain := &s.cfg.Etcd, v.TLS.PeerCertificates
	verifies := func(source *certs.Source) bool {
		return source.Link() == "etcd API" && source.VerifyClient(chain) == nil
	}
	return (c.TrustedCAFile != "" || c.ClientCertAuth) &&
		slices.ContainsFunc(s.report.TLS.All(), verifies) && c.TLSPolicy.Accepts(chain)
}

func passwordMatches(v *guard.Visit, u *authpb.User) bool {
	if len(u.Password) == 0 || (u.Options != nil && u.Options.NoPassword) {
		return false
	}
	if !bytes.Equal(v.EtcdHash, u.Password) &&
		bcrypt.CompareHashAndPassword(u.Password, []byte(v.EtcdPassword)) != nil {
		return false
	}
	v.EtcdHash = u.Password
	return true
}
