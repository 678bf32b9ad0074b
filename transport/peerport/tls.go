package peerport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"

	"go.uber.org/zap"

	"zebu/internal/security/certs"
	"zebu/internal/security/etcdtls"
)

// TLSOptions correspond to etcd's flags --peer-*.
type TLSOptions struct {
	CertFile, KeyFile             string
	ClientCertFile, ClientKeyFile string // if set, for connections that this member opens
	TrustedCAFile                 string
	ClientCertAuth                bool
	SkipHostCheck                 bool // the hosts of members that connect are not checked
	SelfSigned                    bool // the certificates of other members are not verified
	Policy                        etcdtls.Policy
}

// asksForCertificates reports whether members that connect need a certificate.
func (o *TLSOptions) asksForCertificates() bool { return o.ClientCertAuth || o.TrustedCAFile != "" }

// TLS encrypts the connections between members. A nil TLS leaves them in plain text.
type TLS struct {
	options      TLSOptions
	accept, dial *certs.Source
}

// NewTLS reads the certificates.
func NewTLS(o TLSOptions, log *zap.Logger) (t *TLS, err error) {
	if err := o.Policy.CheckRevocation(nil); err != nil {
		return nil, fmt.Errorf("--peer-crl-file: %w", err)
	}
	source := func(link, flags string, role certs.Role, cert, key string) (*certs.Source, error) {
		c := certs.Options{
			Link:        link,
			Role:        role,
			KeyStore:    certs.Store{Location: cert, KeyLocation: key},
			TrustStore:  certs.Store{Location: o.TrustedCAFile},
			SystemTrust: true,
			Strict:      true,
			Keys: map[string]string{
				"keyStore.location":    flags + "cert-file",
				"keyStore.keyLocation": flags + "key-file",
				"trustStore.location":  "--peer-trusted-ca-file",
				"clientAuth":           "--peer-client-cert-auth",
			},
		}
		if !o.asksForCertificates() {
			c.ClientAuth = certs.None
		}
		return certs.New(c, log)
	}
	t = &TLS{options: o}
	t.accept, err = source("quorum", "--peer-", certs.Member, o.CertFile, o.KeyFile)
	t.dial = t.accept
	if err == nil && o.ClientCertFile != "" {
		t.dial, err = source("quorum client", "--peer-client-", certs.Client,
			o.ClientCertFile, o.ClientKeyFile)
	}
	return t, err
}

// Register adds the certificates to those whose dates a server reports.
func (t *TLS) Register(all *certs.Links) {
	if t == nil {
		return
	}
	all.Add(t.accept)
	if t.dial != t.accept {
		all.Add(t.dial)
	}
}

// Scheme returns the scheme of peer URLs.
func (t *TLS) Scheme() string {
	if t == nil {
		return "http"
	}
	return "https"
}

// tlsConn closes without an alert, because sending one waits for a member that does not read.
type tlsConn struct{ *tls.Conn }

func (c tlsConn) Close() error { return c.NetConn().Close() }

func (t *TLS) client(ctx context.Context, raw net.Conn, host string) (net.Conn, error) {
	if t == nil {
		return raw, nil
	}
	config := t.dial.ClientConfig(host)
	if t.options.SelfSigned {
		config.VerifyConnection = nil
	}
	config, err := t.options.Policy.Apply(config)
	if err != nil {
		return nil, err
	}
	c := tls.Client(raw, config)
	return tlsConn{c}, c.HandshakeContext(ctx)
}

// server performs the handshake of an accepted connection and logs a failure. The certificate must
// fit the host of one of the members. While callers are reported, that is left to [TLS.checkPeer],
// because their hosts are unknown.
func (t *TLS) server(ctx context.Context, raw net.Conn, state State) (net.Conn, error) {
	if t == nil {
		return raw, nil
	}
	policy := t.options.Policy
	if !t.options.asksForCertificates() { // as in etcd, the names then apply only to dialed members
		policy.AllowedCNs, policy.AllowedHosts = nil, nil
	}
	config := t.accept.ServerConfig()
	current := config.GetConfigForClient
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := current(hello)
		if err == nil {
			c, err = policy.Apply(c)
		}
		if err == nil && !t.options.SkipHostCheck && state.Callers == nil {
			etcdtls.AddCheck(c, func(chain []*x509.Certificate) error {
				return checkHost(chain, raw.RemoteAddr(), hosts(state.Members))
			})
		}
		return c, err
	}
	c := tls.Server(raw, config)
	err := c.HandshakeContext(ctx)
	if err != nil && ctx.Err() == nil {
		t.accept.HandshakeFailed(raw.RemoteAddr().String(), err)
	}
	return tlsConn{c}, err
}

// checkPeer is checkHost for a connection that [TLS.server] has accepted.
func (t *TLS) checkPeer(c net.Conn, hosts []string) error {
	secure, ok := c.(tlsConn)
	if !ok || t.options.SkipHostCheck {
		return nil
	}
	return checkHost(secure.ConnectionState().PeerCertificates, c.RemoteAddr(), hosts)
}

// checkHost requires that a certificate fits the address of its connection or the host of a member.
// Like etcd, it accepts a certificate that names no host.
func checkHost(chain []*x509.Certificate, from net.Addr, hosts []string) error {
	if len(chain) == 0 || len(chain[0].DNSNames)+len(chain[0].IPAddresses) == 0 {
		return nil
	}
	address, _, _ := net.SplitHostPort(from.String())
	if etcdtls.MatchesAny(chain[0], append(hosts, address)) {
		return nil
	}
	return fmt.Errorf("the certificate %q matches neither the address %s nor the host of a member",
		chain[0].Subject, address)
}
