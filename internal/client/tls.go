package client

import (
	"context"
	"fmt"
	"maps"
	"net"
	"strings"

	"go.uber.org/zap"

	"zebu/internal/security/certs"
)

// DialFunc opens a connection to a server, as [net.Dialer.DialContext] does.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// TLSSettings are the TLS flags and properties of a command.
type TLSSettings struct {
	// Properties are those of ZooKeeper's Java client. They enable TLS if zookeeper.client.secure
	// is true.
	Properties map[string]string
	// CACert, Cert and Key are the files of the flags --cacert, --cert and --key. Each enables TLS.
	// They take precedence over Properties. Key may be empty if Cert also contains the key.
	CACert, Cert, Key string
}

// IsSet reports whether the user has chosen between TLS and plain text.
func (s *TLSSettings) IsSet() bool {
	return s.CACert+s.Cert+s.Key+s.Properties["zookeeper.client.secure"] != ""
}

// Dialer returns a function for [Options.Dial], or nil for plain text.
func (s *TLSSettings) Dialer() (DialFunc, error) {
	t, err := TLSFromProperties(s.Properties)
	if err != nil {
		return nil, err
	}
	if s.CACert+s.Cert+s.Key != "" {
		if t == nil {
			t = &TLS{}
		}
		if err := t.SetFiles("--", s.CACert, s.Cert, s.Key); err != nil {
			return nil, err
		}
	}
	if t == nil {
		return nil, nil
	}
	return t.Dialer()
}

// TLS says how to connect to servers with TLS.
type TLS struct {
	// Options name the client's certificate, which is optional, and the authorities of the servers.
	// Without a trust store, the authorities of the system are trusted.
	certs.Options
	AnyName   bool // accept a certificate for another host
	TrustSelf bool // see [certs.Dialer]
}

// TLSFromServer returns the settings of a client that uses the certificates of a server.
func TLSFromServer(o certs.Options, checkNames bool) *TLS {
	return &TLS{Options: o, AnyName: !checkNames, TrustSelf: true}
}

// Load reads the files. The result reads them again when they have changed.
func (t *TLS) Load() (*certs.Dialer, error) {
	o := t.Options
	o.Link, o.Role, o.SystemTrust = "client", certs.Client, true
	source, err := certs.New(o, zap.NewNop())
	if err != nil {
		return nil, err
	}
	return &certs.Dialer{Source: source, AnyName: t.AnyName, TrustSelf: t.TrustSelf}, nil
}

// Dialer calls [TLS.Load] and returns a function for [Options.Dial].
func (t *TLS) Dialer() (DialFunc, error) {
	d, err := t.Load()
	if err != nil {
		return nil, err
	}
	return d.DialContext, nil
}

// SetFiles replaces the stores with the files of the flags --cacert, --cert and --key. Empty names
// change nothing. flag is what precedes the names of the flags, such as "--" or "--src-".
func (t *TLS) SetFiles(flag, cacert, cert, key string) error {
	if key != "" && cert == "" {
		return fmt.Errorf("%skey needs %scert", flag, flag)
	}
	t.Keys = maps.Clone(t.Keys)
	if t.Keys == nil {
		t.Keys = map[string]string{}
	}
	if cacert != "" {
		t.TrustStore = certs.Store{Location: cacert}
	}
	if cacert != "" || t.TrustStore.Location == "" {
		t.Keys["trustStore.location"] = flag + "cacert"
	}
	if cert != "" {
		t.KeyStore = certs.Store{Location: cert, KeyLocation: key}
		t.Keys["keyStore.keyLocation"] = flag + "key"
	}
	if cert != "" || t.KeyStore.Location == "" {
		t.Keys["keyStore.location"] = flag + "cert"
	}
	return nil
}

// TLSFromProperties returns the TLS settings in the properties of ZooKeeper's Java client, or nil
// if they do not enable TLS.
func TLSFromProperties(properties map[string]string) (*TLS, error) {
	const prefix = "zookeeper.ssl."
	is := func(name string) bool { return strings.EqualFold(properties[name], "true") }
	if !is("zookeeper.client.secure") {
		return nil, nil
	}
	if class := properties[prefix+"context.supplier.class"]; class != "" {
		return nil, fmt.Errorf("%scontext.supplier.class=%s: zebu cannot load Java classes",
			prefix, class)
	}
	store := func(name string) certs.Store {
		name = prefix + name
		return certs.Store{
			Location: properties[name+".location"], Password: properties[name+".password"],
			PasswordPath: properties[name+".passwordPath"], Type: properties[name+".type"],
		}
	}
	protocols := splitList(properties[prefix+"enabledProtocols"])
	if protocols == nil {
		protocols = splitList(properties[prefix+"protocol"])
	}
	names, given := properties[prefix+"hostnameVerification"]
	return &TLS{
		Options: certs.Options{
			KeyPrefix: prefix, KeyStore: store("keyStore"), TrustStore: store("trustStore"),
			Protocols: protocols, CipherSuites: splitList(properties[prefix+"ciphersuites"]),
			CRL: is(prefix + "crl"), OCSP: is(prefix + "ocsp"),
		},
		AnyName: given && !strings.EqualFold(names, "true"),
	}, nil
}

// splitList splits a list at its commas. It returns nil for an empty text.
func splitList(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(text, ",")
}
