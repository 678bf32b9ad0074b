package certs

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
)

// Store names a key store or a trust store.
type Store struct {
	// Location is a file or a directory. A file can be in PEM, PKCS#12 or JKS format. Its content
	// decides which, not its name. A PEM file with a private key also contains the certificate. In
	// a directory, a key store is tls.crt and tls.key, and a trust store is ca.crt.
	Location string
	// KeyLocation is the file of the private key, if it is not in Location.
	KeyLocation  string
	Password     string // opens the store and the key in it
	PasswordPath string // a file that contains the password. It takes precedence over Password
	// OptionalPassword says that the password may be meant for another store. It is then no error
	// if this one opens without it.
	OptionalPassword bool
	// Type is checked, and otherwise has no effect: JKS, PEM, PKCS12 or empty. BCFKS is refused.
	Type string
}

// Role is what a server does on a link.
type Role int

// The roles.
const (
	Server Role = iota // accepts connections
	Client             // opens connections
	Member             // does both
)

// ClientAuth says whether a server requests certificates from its clients.
type ClientAuth int

// The values of ssl.clientAuth.
const (
	Need ClientAuth = iota // every client must have a certificate
	Want                   // a client may have a certificate, which must then be trusted
	None                   // no certificate is requested
)

// ParseClientAuth returns the meaning of a value of ssl.clientAuth.
func ParseClientAuth(value string) (ClientAuth, error) {
	switch strings.ToLower(value) {
	case "need", "":
		return Need, nil
	case "want":
		return Want, nil
	case "none":
		return None, nil
	}
	return Need, fmt.Errorf("expected need, want or none, got %q", value)
}

// Options describe the certificates and the protocol of one link.
type Options struct {
	// Link is the name of the link in messages: "client port", "quorum", "AdminServer", "etcd API".
	Link string
	// KeyPrefix is the prefix of the configuration keys in messages, such as "ssl." or
	// "ssl.quorum.". Keys contains the full names of keys that do not follow this pattern, such as
	// "keyStore.location": "etcd.certFile".
	KeyPrefix string
	Keys      map[string]string

	// Role is what this server does on the link. If it has different stores for both directions,
	// each has its own source.
	Role       Role
	KeyStore   Store
	TrustStore Store
	// SystemTrust trusts the authorities of the operating system if there is no trust store.
	// Otherwise no peer is trusted without one.
	SystemTrust bool
	// Strict refuses certificates and authorities that have expired, as etcd does. Java accepts
	// expired authorities, and any certificate that is itself in the trust store, and so does a
	// source that is not strict. It warns once a day. A strict source with ClientAuth Need also
	// sets the field VerifiedChains of connections.
	Strict bool

	Protocols    []string // such as TLSv1.2. The default is TLS 1.2 and 1.3
	CipherSuites []string // IANA names. The default is Go's
	NextProtos   []string // application protocols (ALPN)
	ClientAuth   ClientAuth
	// ClientNames requires that a client's certificate fits its address: the address is in it, or a
	// DNS name that resolves to the address. Addresses are never looked up.
	ClientNames bool
	// Lookup returns the addresses of a host. The default asks the system's resolver.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// CRL requires a current revocation list for each certificate of a peer that is not itself in
	// the trust store. The lists come from CRLFile, or else from the addresses in the certificates.
	// CRLFile implies CRL.
	CRL     bool
	CRLFile string
	OCSP    bool // is not supported: [New] returns an error

	// PlainPort says where clients can connect in plain text, such as "port 2181". It is for
	// messages.
	PlainPort string
	// Hosts are the names and addresses at which others connect to this server. [Check] fails if
	// the certificate does not fit any.
	Hosts []string
}

// key returns the complete name of a configuration key.
func (o *Options) key(name string) string {
	if name == "keyStore.keyLocation" && o.KeyStore.KeyLocation == "" {
		name = "keyStore.location" // a directory
	}
	if full := o.Keys[name]; full != "" {
		return full
	}
	return o.KeyPrefix + name
}

// Error says which configuration key has a value that cannot be used.
type Error struct {
	Key string // such as "ssl.keyStore.location"
	Err error
}

// Error implements error.
func (e *Error) Error() string { return e.Key + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// errorf returns an [Error] for a configuration key of the link.
func (o *Options) errorf(name, format string, args ...any) error {
	return &Error{o.key(name), fmt.Errorf(format, args...)}
}
