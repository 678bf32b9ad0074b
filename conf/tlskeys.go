package conf

import (
	"math"
	"strings"
	"time"

	"zebu/internal/security/certs"
)

// TLS contains the certificates and the TLS protocol of one kind of link.
type TLS struct {
	KeyStore   certs.Store // keyStore.*
	TrustStore certs.Store // trustStore.*
	// ClientKeyStore (client.keyStore.*) replaces KeyStore on connections that this side opens.
	// ServerTrustStore (server.trustStore.*) replaces TrustStore on connections that it accepts.
	ClientKeyStore, ServerTrustStore certs.Store
	// Protocols (enabledProtocols, or protocol without it) are the enabled versions, such as
	// TLSv1.2. The default is TLS 1.2 and 1.3.
	Protocols    []string
	CipherSuites []string         // ciphersuites; the default is Go's
	ClientAuth   certs.ClientAuth // clientAuth
	// HostnameVerification (hostnameVerification) and ClientHostnameVerification
	// (clientHostnameVerification) compare the names in certificates of servers and of clients.
	HostnameVerification, ClientHostnameVerification bool
	CRL, OCSP                                        bool // crl, ocsp
	// CRLFile (zebu.ssl.crlFile, zebu.ssl.quorum.crlFile) has revocation lists. It implies CRL.
	CRLFile string
	// DetectionTimeout (handshakeDetectionTimeoutMillis) is the maximum time that a port for TLS
	// and plain text waits for the first bytes.
	DetectionTimeout time.Duration

	protocol string // protocol
}

// defaultDetection is the default of handshakeDetectionTimeoutMillis.
const defaultDetection = 5 * time.Second

var tlsKeys = join(
	[]keyDef{
		{name: "client.portUnification", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Client.PortUnification} }},
	},
	linkKeys("ssl.", func(c *Config) *TLS { return &c.SSL }),
	[]keyDef{
		{name: "ssl.authProvider", scope: asProperty, value: func(*Config) value { return onlyValue("x509") }},
		{name: "netty.server.outstandingHandshake.limit", scope: asProperty, value: func(c *Config) value { return intAtLeast(&c.Client.MaxHandshakes, math.MinInt32) }},
		{name: "netty.server.earlyDropSecureConnectionHandshakes", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Client.DropEarly} }},
	},
	[]keyDef{
		{name: "sslQuorum", value: func(c *Config) value { return boolValue{&c.SSLQuorum} }},
		{name: "portUnification", value: func(c *Config) value { return boolValue{&c.PortUnification} }},
	},
	linkKeys("ssl.quorum.", func(c *Config) *TLS { return &c.QuorumSSL }),
	[]keyDef{
		{name: "ssl.quorum.handshakeDetectionTimeoutMillis", scope: asProperty, value: func(c *Config) value { return millis(&c.QuorumSSL.DetectionTimeout, math.MinInt32) }},
		{name: "admin.portUnification", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Admin.PortUnification} }},
		{name: "admin.forceHttps", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Admin.ForceHTTPS} }},
		{name: "admin.needClientAuth", scope: asProperty, value: func(c *Config) value { return propertyBool{&c.Admin.NeedClientAuth} }},
	},
	storeKeys("metricsProvider.ssl.", inFile, func(c *Config) *TLS { return &c.Metrics.SSL }),
	[]keyDef{
		{name: "metricsProvider.ssl.need.client.auth", value: func(c *Config) value { return propertyBool{&c.Metrics.needCert} }},
		{name: "metricsProvider.ssl.want.client.auth", value: func(c *Config) value { return propertyBool{&c.Metrics.wantCert} }},
	},
)

// linkKeys returns the keys of the client port or of the links between servers.
func linkKeys(prefix string, of func(*Config) *TLS) []keyDef {
	client := keysOfStore(prefix+"client.keyStore.", asProperty,
		func(c *Config) *certs.Store { return &of(c).ClientKeyStore })
	server := keysOfStore(prefix+"server.trustStore.", asProperty,
		func(c *Config) *certs.Store { return &of(c).ServerTrustStore })
	return join(storeKeys(prefix, asProperty, of), client, server, []keyDef{
		{name: prefix + "protocol", scope: asProperty, value: func(c *Config) value { return textValue{&of(c).protocol} }},
		{name: prefix + "clientAuth", scope: asProperty, value: func(c *Config) value { return clientAuthValue{&of(c).ClientAuth} }},
		{name: prefix + "hostnameVerification", scope: asProperty, value: func(c *Config) value { return propertyBool{&of(c).HostnameVerification} }},
		{name: prefix + "clientHostnameVerification", scope: asProperty, value: func(c *Config) value { return propertyBool{&of(c).ClientHostnameVerification} }},
		{name: prefix + "crl", scope: asProperty, value: func(c *Config) value { return propertyBool{&of(c).CRL} }},
		{name: "zebu." + prefix + "crlFile", scope: zebuKey, value: func(c *Config) value { return pathValue{&of(c).CRLFile} }},
		{name: prefix + "ocsp", scope: asProperty, value: func(c *Config) value { return propertyBool{&of(c).OCSP} }},
	})
}

// storeKeys returns the keys that all links with TLS have.
func storeKeys(prefix string, s scope, of func(*Config) *TLS) []keyDef {
	keyStore := func(c *Config) *certs.Store { return &of(c).KeyStore }
	trustStore := func(c *Config) *certs.Store { return &of(c).TrustStore }
	return join(
		keysOfStore(prefix+"keyStore.", s, keyStore),
		keysOfStore(prefix+"trustStore.", s, trustStore),
		[]keyDef{
			{name: prefix + "enabledProtocols", scope: s, value: func(c *Config) value { return listValue{&of(c).Protocols} }},
			{name: prefix + "ciphersuites", scope: s, value: func(c *Config) value { return listValue{&of(c).CipherSuites} }},
		})
}

// keysOfStore returns the keys of a key store or a trust store. ZooKeeper has no keyLocation.
func keysOfStore(prefix string, s scope, of func(*Config) *certs.Store) []keyDef {
	keys := []keyDef{
		{name: prefix + "location", scope: s, value: func(c *Config) value { return textValue{&of(c).Location} }},
		{name: prefix + "password", scope: s, value: func(c *Config) value { return textValue{&of(c).Password} }},
		{name: prefix + "passwordPath", scope: s, value: func(c *Config) value { return textValue{&of(c).PasswordPath} }},
		{name: prefix + "type", scope: s, value: func(c *Config) value { return enumValue{&of(c).Type, storeTypes, nil} }},
	}
	if strings.HasSuffix(prefix, "keyStore.") {
		keys = append(keys, keyDef{
			name:  prefix + "keyLocation",
			scope: s,
			value: func(c *Config) value { return textValue{&of(c).KeyLocation} },
		})
	}
	return keys
}

// storeTypes are the types of key stores in ZooKeeper.
var storeTypes = []string{"", "JKS", "PEM", "PKCS12", "BCFKS"}

// clientAuthValue says whether clients need certificates.
type clientAuthValue struct{ p *certs.ClientAuth }

func (v clientAuthValue) set(text string) error {
	auth, err := certs.ParseClientAuth(text)
	if err != nil {
		return expected("need, want or none")
	}
	*v.p = auth
	return nil
}

func (v clientAuthValue) String() string {
	switch *v.p {
	case certs.Want:
		return "want"
	case certs.None:
		return "none"
	}
	return "need"
}

// resolveTLS sets the values that depend on others.
func (l *loader) resolveTLS() {
	c := l.c
	for _, t := range []*TLS{&c.SSL, &c.QuorumSSL} {
		if len(t.Protocols) == 0 && strings.HasPrefix(t.protocol, "TLSv") {
			t.Protocols = []string{t.protocol}
		}
	}
	if strings.EqualFold(c.props[revocationProperty].Value, "true") {
		for key, t := range map[string]*TLS{"ssl.crl": &c.SSL, "ssl.quorum.crl": &c.QuorumSSL} {
			if _, given := c.settings[key]; !given {
				t.CRL = true
			}
		}
	}
	if c.QuorumSSL.DetectionTimeout < time.Millisecond {
		c.QuorumSSL.DetectionTimeout = defaultDetection
	}
	c.SSL.DetectionTimeout = defaultDetection
	switch {
	case c.Metrics.needCert:
		c.Metrics.SSL.ClientAuth = certs.Need
	case c.Metrics.wantCert:
		c.Metrics.SSL.ClientAuth = certs.Want
	default:
		c.Metrics.SSL.ClientAuth = certs.None
	}
}
