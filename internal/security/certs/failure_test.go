package certs

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

// TestFailures connects clients that a server refuses, and checks the line that each causes in the
// log of the server and of the client.
func TestFailures(t *testing.T) {
	root, other := certstest.Authority(t, "root"), certstest.Authority(t, "other")
	dir := certstest.Dir(t, certstest.Server(t, root, "zk1"), root)
	o := dirOptions("client port", dir)
	o.PlainPort = "port 2181"
	server, _ := newSource(t, o)
	onlyNew := o
	onlyNew.Protocols = []string{"TLSv1.3"}
	strict, _ := newSource(t, onlyNew)
	source := func(dir string) *Source {
		s, _ := newSource(t, dirOptions("cli", dir))
		return s
	}
	good, foreign := certstest.Client(t, root, "app7"), certstest.Client(t, other, "app7")
	client := source(certstest.Dir(t, good, root))
	anonymous, _ := newSource(t, Options{
		Link:       "cli",
		KeyPrefix:  "ssl.",
		Role:       Client,
		TrustStore: Store{Location: dir},
	})
	versions := func(from, to uint16) *tls.Config {
		c := client.ClientConfig("zk1")
		c.MinVersion, c.MaxVersion = from, to
		return c
	}
	trust := filepath.Join(dir, ca.TrustFile)
	for _, c := range []struct {
		name         string
		server       *Source
		client       *Source
		config       *tls.Config
		serverReason Reason
		serverText   string
		clientReason Reason
		clientText   string
	}{
		{
			"other authority", server, client, source(certstest.Dir(t, foreign, root)).ClientConfig("zk1"),
			ReasonAuthority, describeCert(foreign.Cert) + " is signed by CN=other, which is not in " + trust + " (it has CN=root)",
			ReasonRefused, "refuses our certificate (bad certificate): see its log",
		},
		{
			"no certificate", server, anonymous, anonymous.ClientConfig("zk1"),
			ReasonNoCertificate, "presented no certificate, but ssl.clientAuth requires one",
			ReasonRefused, "requires a certificate: set ssl.keyStore.location",
		},
		{
			"old version", server, client, versions(tls.VersionTLS10, tls.VersionTLS11),
			ReasonVersion, "offers TLS 1.1, TLS 1.0; ssl.enabledProtocols has TLSv1.2, TLSv1.3",
			ReasonVersion, "does not accept our TLS versions; ssl.enabledProtocols has TLSv1.2, TLSv1.3",
		},
		{
			"only TLS 1.3", strict, client, versions(tls.VersionTLS12, tls.VersionTLS12),
			ReasonVersion, "offers TLS 1.2; ssl.enabledProtocols has TLSv1.3",
			ReasonVersion, "does not accept our TLS versions; ssl.enabledProtocols has TLSv1.2, TLSv1.3",
		},
		{
			"wrong host", server, client, client.ClientConfig("zk2"),
			ReasonRefused, "refuses our certificate (bad certificate): see its log",
			ReasonName, "is for zk1; expected zk2",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, serverErr, clientErr := handshake(t, c.server.ServerConfig(), c.config)
			for _, side := range []struct {
				*Source
				err    error
				reason Reason
				text   string
			}{
				{c.server, serverErr, c.serverReason, c.serverText},
				{c.client, clientErr, c.clientReason, c.clientText},
			} {
				if side.err == nil {
					t.Fatalf("%s: no error", side.options.Link)
				}
				text, reason := side.Describe("127.0.0.1:4711", side.err)
				start := side.options.Link + ": 127.0.0.1: "
				if reason != side.reason || !strings.HasPrefix(text, start) || !strings.HasSuffix(text, side.text) {
					t.Errorf("%s, %s, want %s, %s", reason, text, side.reason, side.text)
				}
			}
		})
	}
}

// TestPlainText sends plain text to a port with TLS, and closes a connection during the handshake.
func TestPlainText(t *testing.T) {
	root := certstest.Authority(t, "root")
	o := dirOptions("client port", certstest.Dir(t, certstest.Server(t, root, "zk1"), root))
	o.PlainPort = "port 2181"
	s, logs := newSource(t, o)
	accept := func(text string) error {
		client, server := net.Pipe()
		defer server.Close()
		go func() {
			client.Write([]byte(text))
			client.Close()
		}()
		return tls.Server(server, s.ServerConfig()).Handshake()
	}
	assert.Equal(t, ReasonPlainText, s.HandshakeFailed("10.0.0.7:4711", accept("ruok\n")),
		"plain text")
	assert.Equal(t, ReasonClosed, s.HandshakeFailed("10.0.0.8:4711", accept("\x16\x03")), "closed")
	const want = "client port: 10.0.0.7: speaks plain text; that is port 2181"
	if logs.FilterMessage(want).Len() != 1 {
		t.Errorf("log: %v, want one line %q", logs.All(), want)
	}
}

// TestFailureLimit checks that a peer causes one line a minute, whatever ports it uses.
func TestFailureLimit(t *testing.T) {
	s, logs := newSource(t, Options{Link: "quorum"})
	for range 3 {
		s.HandshakeFailed("10.0.0.7:1", errors.New("tls: x"))
		s.HandshakeFailed("10.0.0.7:2", errors.New("tls: x\n"))
	}
	s.HandshakeFailed("10.0.0.8:1", errors.New("tls: x\n"))
	s.HandshakeFailed("10.0.0.8:1", io.EOF)
	assert.Equal(t, 1, logs.FilterMessageSnippet("10.0.0.7").Len(), "lines")
	got := s.Counters().HandshakeFailures
	assert.EqualValues(t, 7, got[ReasonOther])
	assert.EqualValues(t, 1, got[ReasonClosed])
}

// TestStoreErrors checks the errors for files that cannot be used as a store.
func TestStoreErrors(t *testing.T) {
	root := certstest.Authority(t, "root")
	pair, other := certstest.Member(t, root, "zk1"), certstest.Member(t, root, "zk1")
	key, err := pair.KeyPEM()
	require.NoError(t, err)
	otherKey, err := other.KeyPEM()
	require.NoError(t, err)
	for _, c := range []struct {
		text []byte
		want string
	}{
		{nil, "FILE: the file is empty"},
		{[]byte("hello"), "FILE: expected a store in PEM, PKCS#12 or JKS format"},
		{[]byte{0x30, 0x82, 0x02, 0x01}, "FILE: expected a store in PKCS#12 format"},
		{[]byte{0x30, 0x02, 0x30, 0x00}, "FILE is a BCFKS store, which only Bouncy Castle reads: convert it with keytool -importkeystore -srckeystore FILE"},
		{[]byte{0xce, 0xce, 0xce, 0xce}, "FILE is a JCEKS store: convert it with keytool"},
		{[]byte{0xfe, 0xed, 0xfe, 0xed}, "FILE: the password is wrong, or the file is corrupt"},
		{pair.CertPEM(), "there is no private key in FILE"},
		{key, "there is no certificate in FILE"},
		{append(pair.CertPEM(), otherKey...), "the private key in FILE does not belong to a certificate in it"},
		{[]byte("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"), "FILE: certificate 1: x509: malformed certificate"},
		{[]byte("-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n-----END OPENSSH PRIVATE KEY-----\n"), "FILE: private key: its format is not supported: convert it with openssl pkcs8 -topk8"},
	} {
		file := write(t, "store.p12", c.text)
		o := Options{KeyPrefix: "ssl.quorum.", KeyStore: Store{Location: file}}
		want := "ssl.quorum.keyStore.location: " + strings.ReplaceAll(c.want, "FILE", file)
		if _, _, err := o.readKeys(); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestOtherAlert(t *testing.T) {
	s, _ := newSource(t, Options{Link: "quorum"})
	alert := &net.OpError{Op: "remote error", Err: errors.New("tls: internal error")}
	const want = "quorum: server 2: aborted the TLS handshake (internal error): see its log"
	got, _ := s.Describe("server 2", alert)
	assert.Equal(t, want, got)
}
