package clients

import (
	"net/netip"
	"slices"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/jaas"
	"zebu/internal/security/certs"
	"zebu/proto"
)

// Security has what a server needs to know who its clients are, and to record what they do. Any
// goroutine may use it.
type Security struct {
	Audit *AuditLog

	cfg     *conf.Auth
	auth    authenticator
	sasl    *saslServer // nil if SASL is not offered
	tls     *clientTLS  // nil if no client can use TLS
	enforce bool        // clients must authenticate before they send other requests
}

// LoadSecurity opens the audit log, and reads the credentials and certificates that cfg names.
func LoadSecurity(cfg *conf.Config, log *zap.Logger) (*Security, error) {
	auditLog, err := openAuditLog(cfg, log)
	if err != nil {
		return nil, err
	}
	s := &Security{
		Audit:   auditLog,
		cfg:     &cfg.Auth,
		auth:    newAuthenticator(&cfg.Auth),
		enforce: enforcesAuth(&cfg.Auth),
	}
	login, err := jaas.ClientLoginOf(cfg)
	if err != nil {
		s.Close()
		return nil, err
	}
	s.sasl = newSASLServer(login, cfg.Auth.RemoveHost, cfg.Auth.RemoveRealm, log)
	if login != nil && login.Principal != "" {
		auditLog.user = login.Principal
	}
	if s.tls, err = newClientTLS(cfg, log); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close closes the audit log.
func (s *Security) Close() { s.Audit.logger.Close() }

// Certificates returns those of the client ports, or nil if no client can use TLS.
func (s *Security) Certificates() *certs.Source {
	if s.tls == nil {
		return nil
	}
	return s.tls.source
}

// Authenticate returns the identities that the data of an auth packet proves. It returns false if
// the data is not valid.
func (s *Security) Authenticate(scheme string, data []byte, remote netip.Addr) ([]proto.ID, bool) {
	ids, code, _ := s.auth.authenticate(scheme, data, remote)
	return ids, code == proto.OK
}

// CertificateIDs returns the identities of a client whose certificate has this subject.
func (s *Security) CertificateIDs(subject string) []proto.ID { return s.auth.certIDs(subject) }

// LacksScheme reports whether enforce.auth refuses a client that has only these identities.
func (s *Security) LacksScheme(ids []proto.ID) bool {
	isEnforced := func(id proto.ID) bool { return slices.Contains(s.cfg.EnforceSchemes, id.Scheme) }
	return s.enforce && !slices.ContainsFunc(ids, isEnforced)
}

// enforcesAuth reports whether clients must authenticate before they send other requests. They need
// not if the scheme ip is sufficient, because every connection has an identity of that scheme.
func enforcesAuth(cfg *conf.Auth) bool {
	return cfg.Enforce && !slices.Contains(cfg.EnforceSchemes, "ip")
}
