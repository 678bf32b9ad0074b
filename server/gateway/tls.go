package gateway

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"google.golang.org/grpc/credentials"

	"zebu/internal/security/certs"
	"zebu/internal/security/etcdtls"
	"zebu/mvcc"
)

// TLSOptions configures TLS. The server then accepts only TLS, from version 1.2. The fields
// correspond to etcd's flags --cert-file, --key-file, --trusted-ca-file and --client-cert-auth. The
// files are in PEM format and are read again when they change.
type TLSOptions struct {
	CertFile string // the server's certificate and intermediate ones
	KeyFile  string // the private key of the certificate
	// TrustedCAFile contains the authorities of client certificates. If it is set, every client
	// must have a certificate.
	TrustedCAFile string
	// ClientCertAuth also requires client certificates. Without TrustedCAFile, the authorities are
	// those that the system trusts. A client without a token is then the user whose name is the
	// common name of its certificate.
	ClientCertAuth bool
}

// TLSError says which file of [TLSOptions] cannot be used.
type TLSError struct {
	File string // the field of TLSOptions with a lower-case first letter: "certFile"
	Want string // the expected content
	Err  error
}

// Error implements error.
func (e *TLSError) Error() string { return e.File + ": expected " + e.Want + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *TLSError) Unwrap() error { return e.Err }

// Check returns a [TLSError] if the files cannot be used now.
func (o *TLSOptions) Check() error {
	_, err := o.source(nil, zap.NewNop())
	return err
}

// fileErrors describe what a key of the configuration must name.
var fileErrors = map[string]TLSError{
	"etcd.certFile": {
		File: "certFile",
		Want: "a PEM file with the server's certificate",
	},
	"etcd.keyFile": {
		File: "keyFile",
		Want: "a PEM file with the private key of that certificate",
	},
	"etcd.trustedCAFile": {
		File: "trustedCAFile",
		Want: "a PEM file with CA certificates",
	},
}

// source reads the files. Like etcd, it refuses certificates and authorities that have expired.
// names is [Options.SettingNames].
func (o *TLSOptions) source(names map[string]string, log *zap.Logger) (*certs.Source, error) {
	name := func(key string) string { return cmp.Or(names[key], key) }
	c := certs.Options{
		Link:      "etcd API",
		KeyPrefix: "etcd.",
		Keys: map[string]string{
			"keyStore.location":    name("etcd.certFile"),
			"keyStore.keyLocation": name("etcd.keyFile"),
			"trustStore.location":  name("etcd.trustedCAFile"),
			"clientAuth":           name("etcd.clientCertAuth"),
			"ciphersuites":         name("etcd.cipherSuites"),
		},
		KeyStore:    certs.Store{Location: o.CertFile, KeyLocation: o.KeyFile},
		TrustStore:  certs.Store{Location: o.TrustedCAFile},
		SystemTrust: true,
		Strict:      true,
		NextProtos:  []string{protocolHTTP2, "http/1.1"},
		ClientAuth:  certs.None,
	}
	if o.ClientCertAuth || o.TrustedCAFile != "" {
		c.ClientAuth = certs.Need
	}
	s, err := certs.New(c, log)
	var fault *certs.Error
	if errors.As(err, &fault) {
		for key, e := range fileErrors {
			if name(key) == fault.Key {
				e.Err = fault.Err
				return nil, &e
			}
		}
	}
	return s, err
}

const protocolHTTP2 = "h2"

// tlsServer does the TLS handshakes of a server.
type tlsServer struct {
	TLSOptions
	policy etcdtls.Policy
	source *certs.Source
	config *tls.Config
}

func newTLSServer(options *Options) (*tlsServer, error) {
	o, policy := *options.TLS, options.TLSPolicy
	source, err := o.source(options.SettingNames, options.Log)
	if err != nil {
		return nil, err
	}
	config := source.ServerConfig()
	current := config.GetConfigForClient
	config.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		h.Conn.(*helloConn).usesHTTP1 = slices.Contains(h.SupportedProtos, "http/1.1")
		c, err := current(h)
		if err != nil {
			return nil, err
		}
		return policy.Apply(c)
	}
	return &tlsServer{TLSOptions: o, policy: policy, source: source, config: config}, nil
}

// helloConn is a connection before the TLS handshake. It records whether the client offers HTTP/1.
type helloConn struct {
	net.Conn
	usesHTTP1 bool
}

// handshake does the TLS handshake. onlyGRPC reports whether the client offers HTTP/2 but not
// HTTP/1. Clients that offer both may send JSON, even over HTTP/2.
func (s *tlsServer) handshake(c net.Conn) (secure *tls.Conn, onlyGRPC bool, err error) {
	hello := &helloConn{Conn: c}
	secure = tls.Server(hello, s.config)
	if err := secure.Handshake(); err != nil {
		return nil, false, err
	}
	onlyGRPC = !hello.usesHTTP1 && secure.ConnectionState().NegotiatedProtocol == protocolHTTP2
	return secure, onlyGRPC, nil
}

// metricsConfig returns a configuration for HTTP/1 with the same certificate.
func (s *tlsServer) metricsConfig(clientCerts bool) *tls.Config {
	config := s.source.ServerConfig()
	current := config.GetConfigForClient
	config.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := current(h)
		if err != nil {
			return nil, err
		}
		c = c.Clone()
		c.NextProtos = []string{"http/1.1"}
		if clientCerts {
			return s.policy.Apply(c)
		}
		c.ClientAuth = tls.NoClientCert
		return s.policy.Restrict(c)
	}
	return config
}

// secureListener accepts connections with TLS.
type secureListener struct {
	net.Listener
	config *tls.Config
}

// secureConn hides that a connection is a [tls.Conn]. Otherwise [http.Server] would answer a client
// without TLS in plain text.
type secureConn struct{ net.Conn }

// Accept implements net.Listener. The first read does the handshake.
func (l *secureListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return secureConn{tls.Server(c, l.config)}, nil
}

// clientState returns the connection state for handlers. Without ClientCertAuth it has no verified
// certificates, because they then do not identify a user.
func (s *tlsServer) clientState(state tls.ConnectionState) tls.ConnectionState {
	if !s.ClientCertAuth {
		state.VerifiedChains = nil
	}
	return state
}

// tlsCredentials gives gRPC's server the TLS state of connections whose handshake is complete.
type tlsCredentials struct {
	credentials.TransportCredentials
	*tlsServer
}

// ServerHandshake implements credentials.TransportCredentials.
func (c *tlsCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secure, ok := conn.(*tls.Conn)
	if !ok {
		return conn, nil, nil // from inside the process
	}
	level := credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}
	state := c.clientState(secure.ConnectionState())
	return secure, credentials.TLSInfo{State: state, CommonAuthInfo: level}, nil
}

// Clone implements credentials.TransportCredentials.
func (c *tlsCredentials) Clone() credentials.TransportCredentials { return c }

// serveMixed serves connections that can carry both gRPC and JSON.
func (s *Server) serveMixed(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS != nil {
			state := s.tls.clientState(*r.TLS)
			r.TLS = &state
		}
		isGRPC := r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"),
			"application/grpc")
		switch {
		case isGRPC && !s.Restrictions.separatesHTTP():
			s.grpc.ServeHTTP(w, r)
		case s.hasIgnoredCommonName(r):
			http.Error(w, "CommonName of client sending a request against gateway will be "+
				"ignored and not used as expected", http.StatusBadRequest)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// hasIgnoredCommonName reports whether a JSON request comes with a client certificate that names a
// user. As in etcd, such a certificate does not identify the user of a JSON request, so the request
// is refused while authentication is enabled.
func (s *Server) hasIgnoredCommonName(r *http.Request) bool {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return false
	}
	if r.TLS.VerifiedChains[0][0].Subject.CommonName == "" {
		return false
	}
	on := false
	_ = s.readState(func(state *mvcc.Store) error {
		answer, err := s.Authenticator.Query(state, &pb.AuthStatusRequest{})
		if st, ok := answer.(*pb.AuthStatusResponse); ok && err == nil {
			on = st.Enabled
		}
		return err
	})
	path := r.URL.Path
	return on && (strings.HasPrefix(path, "/v3/") || strings.HasPrefix(path, "/v3beta/"))
}
