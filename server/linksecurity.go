package server

import (
	"slices"
	"sync/atomic"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/access/jaas"
	"zebu/internal/security/certs"
	"zebu/proto"
	"zebu/status"
	"zebu/transport"
)

// linkSecurity encrypts and authenticates the connections to the other servers.
type linkSecurity struct {
	members transport.Members
	tls     *transport.TLS  // nil without TLS
	auth    *transport.Auth // nil without SASL
	// plain has the servers to which there is a connection in plain text. The loop updates it, and
	// only with portUnification.
	plain atomic.Pointer[[]proto.ServerID]
}

func newLinkSecurity(s *Server) (*linkSecurity, error) {
	k := &linkSecurity{}
	k.plain.Store(new([]proto.ServerID))
	if err := k.loadTLS(s.cfg, s.log, &s.report.TLS); err != nil {
		return nil, err
	}
	return k, k.loadAuth(s.cfg, s.log)
}

// loadTLS reads the certificates and registers them for status reports.
func (k *linkSecurity) loadTLS(cfg *conf.Config, log *zap.Logger, all *certs.Links) error {
	if !cfg.QuorumTLS() {
		return nil
	}
	ssl := &cfg.QuorumSSL
	o := transport.TLSOptions{
		AcceptPlain: cfg.PortUnification, DetectionTimeout: ssl.DetectionTimeout,
		CheckDialed:   ssl.HostnameVerification,
		CheckAccepted: ssl.HostnameVerification && ssl.ClientHostnameVerification,
		StrictNames:   strictNames(cfg), Members: &k.members, Log: log,
	}
	for _, options := range cfg.QuorumCerts() {
		source, err := certs.New(options, log)
		if err != nil {
			return err
		}
		all.Add(source)
		if options.Role != certs.Client {
			o.Accept = source
		}
		if options.Role != certs.Server && cfg.SSLQuorum {
			o.Dial = source
		}
	}
	k.tls = transport.NewTLS(o)
	log.Info("TLS between servers", zap.Bool("sslQuorum", cfg.SSLQuorum),
		zap.Bool("portUnification", cfg.PortUnification),
		zap.Bool("strictNames", o.StrictNames && o.CheckDialed))
	return nil
}

// strictNames reports whether to refuse a server whose certificate does not match the host in its
// server line. ZooKeeper 3.9 checks names only with fips-mode=false.
func strictNames(cfg *conf.Config) bool {
	if cfg.StrictNames != nil {
		return *cfg.StrictNames
	}
	return cfg.FIPS != nil && !*cfg.FIPS
}

// loadAuth reads the credentials for SASL (docs/protocol/election.md#sasl-between-servers).
func (k *linkSecurity) loadAuth(cfg *conf.Config, log *zap.Logger) error {
	login, err := jaas.QuorumLoginOf(cfg)
	if login == nil || err != nil {
		return err
	}
	q := &cfg.Quorum
	k.auth = &transport.Auth{
		DialerRequired: q.SASLLearnerRequired, User: login.User, Password: login.Password,
		AccepterRequired: q.SASLServerRequired, Users: login.Users,
	}
	if krb := login.Kerberos; krb != nil {
		k.auth.Kerberos = &transport.Kerberos{
			Login: krb.Login, PeerService: q.SASLServicePrincipal,
			Service: krb.Service, Principal: krb.Principal, Members: &k.members, Log: log,
		}
		log.Info("servers authenticate with Kerberos", zap.Stringer("principal", krb.Principal),
			zap.Strings("keytab", krb.Service.Principals()))
	}
	return nil
}

// close ends the renewal of Kerberos tickets.
func (k *linkSecurity) close() {
	if k.auth != nil && k.auth.Kerberos != nil {
		k.auth.Kerberos.Login.Close()
	}
}

// status returns nil without TLS.
func (k *linkSecurity) status(cfg *conf.Config) *status.QuorumTLS {
	if k.tls == nil {
		return nil
	}
	return &status.QuorumTLS{
		Dials: cfg.SSLQuorum, PlainPeers: *k.plain.Load(), NameMismatches: k.tls.NameMismatches(),
	}
}

// net returns the options for new connections to and from other servers.
func (e *ensemble) net(noDelay bool) transport.Net {
	e.updateMembers()
	return transport.Net{
		TLS: e.security.tls, Auth: e.security.auth,
		KeepAlive: e.s.cfg.Quorum.KeepAlive, Nagle: !noDelay, Log: e.s.log,
	}
}

// updateMembers passes the current server lines to the checks of certificates and principals.
func (e *ensemble) updateMembers() { e.security.members.Set(e.m.Config(), e.m.LastSeen()) }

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
