// Package linksecurity turns a configuration into the TLS and SASL of the links between servers.
package linksecurity

import (
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/jaas"
	"zebu/internal/security/certs"
	"zebu/transport"
)

// Security encrypts and authenticates the connections to the other servers.
type Security struct {
	// Members has the server lines with which certificates and principals are compared.
	Members transport.Members
	TLS     *transport.TLS  // nil without TLS
	Auth    *transport.Auth // nil without SASL
}

// Load reads the certificates and credentials that cfg names. It adds the certificates to all.
func Load(cfg *conf.Config, log *zap.Logger, all *certs.Links) (*Security, error) {
	s := &Security{}
	if err := s.loadTLS(cfg, log, all); err != nil {
		return nil, err
	}
	return s, s.loadAuth(cfg, log)
}

func (s *Security) loadTLS(cfg *conf.Config, log *zap.Logger, all *certs.Links) error {
	if !cfg.QuorumTLS() {
		return nil
	}
	ssl := &cfg.QuorumSSL
	o := transport.TLSOptions{
		AcceptPlain:      cfg.PortUnification,
		DetectionTimeout: ssl.DetectionTimeout,
		CheckDialed:      ssl.HostnameVerification,
		CheckAccepted:    ssl.HostnameVerification && ssl.ClientHostnameVerification,
		Members:          &s.Members,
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
	s.TLS = transport.NewTLS(o)
	log.Info("TLS between servers", zap.Bool("sslQuorum", cfg.SSLQuorum),
		zap.Bool("portUnification", cfg.PortUnification),
		zap.Bool("hostnameVerification", o.CheckDialed))
	return nil
}

// loadAuth reads the credentials for SASL (docs/protocol/election.md#sasl-between-servers).
func (s *Security) loadAuth(cfg *conf.Config, log *zap.Logger) error {
	login, err := jaas.QuorumLoginOf(cfg)
	if login == nil || err != nil {
		return err
	}
	q := &cfg.Quorum
	s.Auth = &transport.Auth{
		DialerRequired:   q.SASLLearnerRequired,
		User:             login.User,
		Password:         login.Password,
		AccepterRequired: q.SASLServerRequired,
		Users:            login.Users,
	}
	if krb := login.Kerberos; krb != nil {
		s.Auth.Kerberos = &transport.Kerberos{
			Login:       krb.Login,
			PeerService: q.SASLServicePrincipal,
			Service:     krb.Service,
			Principal:   krb.Principal,
			Members:     &s.Members,
			Log:         log,
		}
		log.Info("servers authenticate with Kerberos", zap.Stringer("principal", krb.Principal),
			zap.Strings("keytab", krb.Service.Principals()))
	}
	return nil
}

// Close ends the renewal of Kerberos tickets.
func (s *Security) Close() {
	if s.Auth != nil && s.Auth.Kerberos != nil {
		s.Auth.Kerberos.Login.Close()
	}
}
