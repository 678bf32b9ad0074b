package client_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/proto"
	"zebu/server/servertest"
	"zebu/test/harness/certstest"
	"zebu/test/harness/must"
	"zebu/test/harness/tooltest"
)

// tlsServer is a server behind TLS, with files for its clients.
type tlsServer struct {
	addr   string
	cacert string
	client string // a directory with tls.crt and tls.key
	other  string // the same, from an authority that the server does not trust
}

func startTLSServer(t *testing.T, change func(*tls.Config)) *tlsServer {
	t.Helper()
	authority, untrusted := certstest.Authority(t, "ours"), certstest.Authority(t, "theirs")
	config := certstest.ServerConfig(t, authority, certstest.Server(t, authority, "localhost"))
	if change != nil {
		change(config)
	}
	s := &tlsServer{
		client: certstest.Dir(t, certstest.Client(t, authority, "joe"), authority),
		other:  certstest.Dir(t, certstest.Client(t, untrusted, "eve"), untrusted),
	}
	s.cacert = filepath.Join(s.client, ca.TrustFile)
	proxy := certstest.Proxy(t, servertest.Start(t), config)
	s.addr = strings.Replace(proxy, "127.0.0.1", "localhost", 1)
	return s
}

// exists asks a server for the root node.
func exists(t *testing.T, addr string, s client.TLSSettings) error {
	t.Helper()
	dial, err := s.Dialer()
	if err != nil {
		return err
	}
	_, err = connect(t, client.Options{Servers: addr, Dial: dial}).Exists(testContext(t), "/", false)
	return err
}

func TestTLS(t *testing.T) {
	s := startTLSServer(t, nil)
	numeric := strings.Replace(s.addr, "localhost", "127.0.0.1", 1)
	cert, key := filepath.Join(s.client, ca.CertFile), filepath.Join(s.client, ca.KeyFile)
	properties := map[string]string{
		"zookeeper.client.secure":           "True",
		"zookeeper.ssl.trustStore.location": s.client,
		"zookeeper.ssl.keyStore.location":   s.client,
	}
	anyName := maps.Clone(properties)
	anyName["zookeeper.ssl.hostnameVerification"] = "false"
	for _, c := range []struct {
		name, addr string
		settings   client.TLSSettings
		err        string
	}{
		{"files", s.addr, client.TLSSettings{CACert: s.cacert, Cert: cert, Key: key}, ""},
		{"properties", s.addr, client.TLSSettings{Properties: properties}, ""},
		{"files first", s.addr, client.TLSSettings{Properties: properties, Cert: s.other}, "refuses our certificate"},
		{"no certificate", s.addr, client.TLSSettings{CACert: s.cacert}, "requires a certificate: set --cert"},
		{"unknown authority", s.addr, client.TLSSettings{CACert: s.other, Cert: s.client}, "signed by CN=ours"},
		{"name", numeric, client.TLSSettings{Properties: properties}, "is for localhost; expected 127.0.0.1"},
		{"any name", numeric, client.TLSSettings{Properties: anyName}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := exists(t, c.addr, c.settings)
			if c.err == "" {
				assert.NoError(t, err)
				return
			}
			var handshake *certs.HandshakeError
			if !errors.As(err, &handshake) || !errors.Is(err, proto.ErrConnectionLoss) ||
				!strings.Contains(err.Error(), c.err) {
				t.Errorf("%v, want %s", err, c.err)
			}
		})
	}
}

// TestNoCertificateTLS12 checks the message for a server that refuses the client during the
// handshake. With TLS 1.3 it does so afterwards.
func TestNoCertificateTLS12(t *testing.T) {
	s := startTLSServer(t, func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 })
	err := exists(t, s.addr, client.TLSSettings{CACert: s.cacert})
	assert.ErrorContains(t, err, "a missing certificate")
}

// TestWrongPort checks the messages if only one side uses TLS.
func TestWrongPort(t *testing.T) {
	s := startTLSServer(t, nil)
	assert.ErrorContains(t, exists(t, s.addr, client.TLSSettings{}), "may require TLS")
	plain := servertest.Start(t)
	err := exists(t, plain, client.TLSSettings{CACert: s.cacert})
	assert.ErrorContains(t, err, "plain text")
}

func TestTLSSettings(t *testing.T) {
	secure := func(name, value string) map[string]string {
		return map[string]string{"zookeeper.client.secure": "true", "zookeeper.ssl." + name: value}
	}
	for _, c := range []struct {
		settings client.TLSSettings
		err      string
	}{
		{client.TLSSettings{Key: "k"}, "--key needs --cert"},
		{client.TLSSettings{CACert: "/none"}, "--cacert: open /none"},
		{client.TLSSettings{Cert: "/none"}, "--cert: open /none"},
		{client.TLSSettings{Properties: secure("keyStore.location", "/none")}, "zookeeper.ssl.keyStore.location: open /none"},
		{client.TLSSettings{Properties: secure("enabledProtocols", "x")}, "zookeeper.ssl.enabledProtocols"},
		{client.TLSSettings{Properties: secure("ocsp", "true")}, "zookeeper.ssl.ocsp"},
		{client.TLSSettings{Properties: secure("context.supplier.class", "X")}, "cannot load Java classes"},
	} {
		_, err := c.settings.Dialer()
		assert.ErrorContains(t, err, c.err)
	}
	borrowed := client.TLSSettings{
		Cert:       certstest.Combined(t, certstest.Authority(t, "me")),
		Properties: map[string]string{"zookeeper.ssl.keyStore.passwordPath": "/none"},
	}
	_, err := borrowed.Dialer()
	assert.NoError(t, err, "a file that needs no password")
	plain := client.TLSSettings{Properties: map[string]string{"zookeeper.ssl.keyStore.location": "/none"}}
	dial, err := plain.Dialer()
	assert.Nil(t, dial, "TLS without zookeeper.client.secure")
	assert.NoError(t, err, "TLS without zookeeper.client.secure")
}

// TestPasswordOfFlag checks that the file of a flag gets the password in the properties, unless
// that belongs to another file.
func TestPasswordOfFlag(t *testing.T) {
	authority := certstest.Authority(t, "CA")
	file := tooltest.AllStores(t, certstest.Client(t, authority, "joe"), authority)["JKS"]
	t.Setenv("CLIENT_JVMFLAGS", file.Passwords)
	properties := conf.ClientProperties(os.Getenv)
	for location, opens := range map[string]bool{"": true, file.Key: true, "other.jks": false} {
		properties["zookeeper.ssl.keyStore.location"] = location
		_, err := client.TLSFiles{Cert: file.Key, Flags: "--"}.Load(properties)
		assert.Equal(t, opens, err == nil, "keyStore.location=%s: %v", location, err)
	}
}

// A server's trust store may have only the authority of its clients.
func TestClientWithTheServersFilesTrustsItsCertificate(t *testing.T) {
	servers, clients := certstest.Authority(t, "servers"), certstest.Authority(t, "clients")
	own := certstest.Member(t, servers, "zk1")
	store := certs.Store{Location: certstest.Dir(t, own, clients)}
	settings := client.TLSFromServer(certs.Options{KeyStore: store, TrustStore: store}, true)
	verify := must.Get(settings.Load())(t).Config("localhost").VerifyConnection
	for _, server := range []*ca.Pair{own, certstest.Member(t, servers, "zk1")} {
		err := verify(tls.ConnectionState{PeerCertificates: []*x509.Certificate{server.Cert}})
		assert.Equal(t, server == own, err == nil, "%v", err)
	}
}
