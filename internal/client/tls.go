package client

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"

	"go.uber.org/zap"

	"zebu/internal/security/certs"
)

// sslPrefix begins the names of the properties for TLS of ZooKeeper's client.
const sslPrefix = "zookeeper.ssl."

// DialFunc opens a connection to a server, as [net.Dialer.DialContext] does.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// DialPlain is the [DialFunc] for connections without TLS.
func DialPlain(ctx context.Context, network, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, addr)
}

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
	files := TLSFiles{CACert: s.CACert, Cert: s.Cert, Key: s.Key, Flags: "--"}
	if files.IsSet() {
		t = cmp.Or(t, &TLS{})
		if err := t.setFiles(files, s.Properties); err != nil {
			return nil, err
		}
	}
	if t == nil {
		return nil, nil
	}
	return t.Dialer()
}

// TLSFiles are the files of the flags --cacert, --cert and --key. Each may be empty.
type TLSFiles struct {
	CACert, Cert, Key string
	// Flags precedes the names of the flags in messages, such as "--" or "--src-".
	Flags string
}

// IsSet reports whether there is a file.
func (f TLSFiles) IsSet() bool { return f.CACert+f.Cert+f.Key != "" }

// Load calls [TLS.Load] for the files. Of the properties of ZooKeeper's client, it uses only the
// passwords.
func (f TLSFiles) Load(properties map[string]string) (*certs.Dialer, error) {
	var t TLS
	if err := t.setFiles(f, properties); err != nil {
		return nil, err
	}
	return t.Load()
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

// Load reads the files, in PEM, PKCS#12 or JKS format. The result reads them again when they have
// changed. Every command, and package zktls, gets its certificates from this function.
func (t *TLS) Load() (*certs.Dialer, error) {
	o := t.Options
	o.Link, o.Role, o.SystemTrust = "client", certs.Client, true
	source, err := certs.New(o, zap.NewNop())
	if err != nil {
		return nil, err
	}
	return &certs.Dialer{Source: source, AnyName: t.AnyName, TrustSelf: t.TrustSelf}, nil
}

// LazyDialer is like [TLS.Dialer], but reads the files at the first connection. Only root may be
// able to read the key, and it is not needed for other ports.
func (t *TLS) LazyDialer() DialFunc {
	dialer := sync.OnceValues(t.Dialer)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		dial, err := dialer()
		if err != nil {
			return nil, err
		}
		return dial(ctx, network, addr)
	}
}

// Dialer calls [TLS.Load] and returns a function for [Options.Dial].
func (t *TLS) Dialer() (DialFunc, error) {
	d, err := t.Load()
	if err != nil {
		return nil, err
	}
	return d.DialContext, nil
}

// setFiles replaces the stores for which there is a file.
func (t *TLS) setFiles(f TLSFiles, properties map[string]string) error {
	if f.Key != "" && f.Cert == "" {
		return fmt.Errorf("%skey needs %scert", f.Flags, f.Flags)
	}
	t.KeyPrefix, t.Keys = sslPrefix, map[string]string{}
	if f.CACert != "" {
		t.TrustStore = storeAt(f.CACert, storeOf(properties, "trustStore"))
	}
	if f.CACert != "" || t.TrustStore.Location == "" {
		t.Keys["trustStore.location"] = f.Flags + "cacert"
	}
	if f.Cert != "" {
		t.KeyStore = storeAt(f.Cert, storeOf(properties, "keyStore"))
		t.KeyStore.KeyLocation = f.Key
		t.Keys["keyStore.keyLocation"] = f.Flags + "key"
	}
	if f.Cert != "" || t.KeyStore.Location == "" {
		t.Keys["keyStore.location"] = f.Flags + "cert"
	}
	return nil
}

// storeAt returns the store in the file of a flag. If it needs a password, it gets that of the
// configured store, unless that is another file.
func storeAt(file string, configured certs.Store) certs.Store {
	store := certs.Store{Location: file, OptionalPassword: true}
	if configured.Location == "" || configured.Location == file {
		store.Password, store.PasswordPath = configured.Password, configured.PasswordPath
	}
	return store
}

// storeOf returns the keyStore or the trustStore in the properties.
func storeOf(properties map[string]string, name string) certs.Store {
	name = sslPrefix + name
	return certs.Store{
		Location:     properties[name+".location"],
		Password:     properties[name+".password"],
		PasswordPath: properties[name+".passwordPath"],
		Type:         properties[name+".type"],
	}
}

// TLSFromProperties returns the TLS settings in the properties of ZooKeeper's Java client, or nil
// if they do not enable TLS.
func TLSFromProperties(properties map[string]string) (*TLS, error) {
	is := func(name string) bool { return strings.EqualFold(properties[name], "true") }
	if !is("zookeeper.client.secure") {
		return nil, nil
	}
	if class := properties[sslPrefix+"context.supplier.class"]; class != "" {
		return nil, fmt.Errorf("%scontext.supplier.class=%s: zebu cannot load Java classes",
			sslPrefix, class)
	}
	protocols := splitList(properties[sslPrefix+"enabledProtocols"])
	if protocols == nil {
		protocols = splitList(properties[sslPrefix+"protocol"])
	}
	names, given := properties[sslPrefix+"hostnameVerification"]
	return &TLS{
		Options: certs.Options{
			KeyPrefix:    sslPrefix,
			KeyStore:     storeOf(properties, "keyStore"),
			TrustStore:   storeOf(properties, "trustStore"),
			Protocols:    protocols,
			CipherSuites: splitList(properties[sslPrefix+"ciphersuites"]),
			CRL:          is(sslPrefix + "crl"),
			OCSP:         is(sslPrefix + "ocsp"),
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
