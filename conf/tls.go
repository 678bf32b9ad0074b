package conf

import (
	"fmt"

	"zebu/internal/security/certs"
)

// checkTLS prevents the server from using plain text where TLS is configured.
func (l *loader) checkTLS() {
	l.checkSecureClients()
	l.checkX509SuperUser()
	l.checkSecureQuorum()
	l.checkSecureAdmin()
	l.checkSecureMetrics()
}

// checkSecureClients checks the settings that clients need for TLS.
func (l *loader) checkSecureClients() {
	client := &l.c.Client
	if client.PortUnification && l.c.SSL.KeyStore.Location == "" {
		client.PortUnification = false
		l.warnAs(Serious, l.c.settings["client.portUnification"].Source, "client.portUnification",
			"clients that use TLS cannot connect, because ssl.keyStore.location is not set")
	}
	if client.SecureAddr.IsSet() && l.c.SSL.KeyStore.Location == "" {
		l.reject("secureClientPort", "ssl.keyStore.location is not set: expected the file with "+
			"the server's certificate and its private key")
	}
	if l.c.ClientTLS() && !l.c.Auth.HasScheme("x509") {
		l.c.Auth.Schemes = append(l.c.Auth.Schemes, "x509")
	}
}

// checkX509SuperUser warns if no certificate can have the name of the super user.
func (l *loader) checkX509SuperUser() {
	const key = "X509AuthenticationProvider.superUser"
	written := l.c.Auth.X509SuperUser
	if name, err := certs.ParseName(written); err != nil {
		l.warnKey(Serious, key,
			"matches no certificate: expected a name such as CN=admin,O=example")
	} else if name != written {
		l.warnKey(Serious, key, "matches no certificate in this form: write "+name)
	}
}

// ClientTLS reports whether clients can use TLS.
func (c *Config) ClientTLS() bool { return c.Client.SecureAddr.IsSet() || c.Client.PortUnification }

// ClientCerts returns the options for the certificates of the client ports.
func (c *Config) ClientCerts() certs.Options {
	o := c.SSL.Options("client port", "ssl.", certs.Server)
	o.ClientNames = c.SSL.HostnameVerification && c.SSL.ClientHostnameVerification
	if c.Client.Addr.IsSet() {
		o.PlainPort = fmt.Sprintf("port %d", c.Client.Addr.Port)
	}
	return o
}

// QuorumTLS reports whether other servers can connect to this one with TLS.
func (c *Config) QuorumTLS() bool { return c.Distributed() && (c.SSLQuorum || c.PortUnification) }

// QuorumCerts returns the options for the certificates of the links between servers. There are two
// if the stores for connections that this server opens differ from those for the others.
func (c *Config) QuorumCerts() []certs.Options {
	t := &c.QuorumSSL
	options := func(link string, role certs.Role) certs.Options {
		o := t.Options(link, "ssl.quorum.", role)
		if t.HostnameVerification && (role != certs.Client || t.ClientHostnameVerification) {
			o.Hosts = c.Quorum.Hosts(c.Quorum.ServerID)
		}
		return o
	}
	if t.ClientKeyStore.Location == "" && t.ServerTrustStore.Location == "" {
		return []certs.Options{options("quorum", certs.Member)}
	}
	return []certs.Options{options("quorum", certs.Server), options("quorum client", certs.Client)}
}

// Options returns the options for the certificates of a link.
func (t *TLS) Options(link, keyPrefix string, role certs.Role) certs.Options {
	o := certs.Options{
		Link:         link,
		KeyPrefix:    keyPrefix,
		Role:         role,
		KeyStore:     t.KeyStore,
		TrustStore:   t.TrustStore,
		Protocols:    t.Protocols,
		CipherSuites: t.CipherSuites,
		ClientAuth:   t.ClientAuth,
		CRL:          t.CRL,
		CRLFile:      t.CRLFile,
		OCSP:         t.OCSP,
		Keys:         map[string]string{"crlFile": "zebu." + keyPrefix + "crlFile"},
	}
	rename := func(side, store string) {
		for _, key := range []string{"location", "keyLocation", "passwordPath", "type"} {
			o.Keys[store+key] = keyPrefix + side + store + key
		}
	}
	if role == certs.Client && t.ClientKeyStore.Location != "" {
		o.KeyStore = t.ClientKeyStore
		rename("client.", "keyStore.")
	}
	if role == certs.Server && t.ServerTrustStore.Location != "" {
		o.TrustStore = t.ServerTrustStore
		rename("server.", "trustStore.")
	}
	return o
}

func (l *loader) checkSecureQuorum() {
	c, t := l.c, &l.c.QuorumSSL
	if !c.QuorumTLS() {
		return
	}
	missing := ""
	if t.KeyStore.Location == "" {
		missing = "ssl.quorum.keyStore.location is not set"
	} else if t.TrustStore.Location == "" {
		missing = "ssl.quorum.trustStore.location is not set"
	}
	if missing != "" && c.SSLQuorum {
		l.reject("sslQuorum",
			missing+": the servers need certificates, and must trust each other's")
	} else if missing != "" {
		c.PortUnification = false
		l.warnKey(Serious, "portUnification",
			"servers that use TLS cannot connect, because "+missing)
	}
	const supplier = "ssl.quorum.context.supplier.class"
	if set, ok := c.props["zookeeper."+supplier]; ok && c.QuorumTLS() {
		l.fail(set.Source, supplier, set.Value, "zebu cannot load Java classes: remove the key")
	}
}

func (l *loader) checkSecureAdmin() {
	const missing = ", because ssl.quorum.keyStore.location is not set"
	a := &l.c.Admin
	hasKeys := l.c.QuorumSSL.KeyStore.Location != ""
	switch {
	case !a.Enabled:
	case a.ForceHTTPS && !hasKeys:
		a.Enabled = false
		l.warnKey(Serious, "admin.forceHttps", "the AdminServer is disabled"+missing)
	case a.PortUnification && !hasKeys:
		a.PortUnification = false
		l.warnKey(Serious, "admin.portUnification",
			"the AdminServer accepts only plain HTTP"+missing)
	case a.NeedClientAuth && !a.ForceHTTPS:
		l.warnKey(Minor, "admin.needClientAuth",
			"clients that use plain HTTP need no certificate: set admin.forceHttps=true")
	}
}

// checkSecureMetrics decides which ports serve metrics. With metricsProvider.httpsPort, there is
// plain HTTP only if metricsProvider.httpPort names another port.
func (l *loader) checkSecureMetrics() {
	const plainKey, secureKey = "metricsProvider.httpPort", "metricsProvider.httpsPort"
	m := &l.c.Metrics
	if m.Prometheus && !m.SecureAddr.IsSet() && !m.Addr.IsSet() {
		l.reject(plainKey, "expected a port number, since "+secureKey+" is not set either")
	}
	if !m.Prometheus || !m.SecureAddr.IsSet() {
		return
	}
	m.SecureAddr.Host = m.Addr.Host
	if _, given := l.c.settings[plainKey]; !given {
		m.Addr.set = false
	} else if m.Addr == m.SecureAddr && m.Addr.Port != 0 {
		m.Addr.set = false
		l.warnKey(Serious, plainKey, "is also "+secureKey+": the port accepts only HTTPS")
	}
	if m.SSL.KeyStore.Location == "" {
		m.SecureAddr.set = false
		l.warnKey(Serious, secureKey,
			"the port stays closed, because metricsProvider.ssl.keyStore.location is not set")
	}
}
