package clients

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// combinedFile has a certificate and its key, which ZooKeeper expects in one file.
const combinedFile = "combined.pem"

// tlsServer is a server with a secure client port. CN=root is its super user.
type tlsServer struct {
	*peers.Server
	secure    string // address of the secure client port
	authority *ca.Pair
	files     string // directory of its certificates
}

// startTLSServer starts a server that trusts its own authority and the certificates in trusted.
func startTLSServer(t *testing.T, m peers.Factory, trusted []*ca.Pair, lines ...string) *tlsServer {
	t.Helper()
	port := nextPort(t)
	s := &tlsServer{secure: fmt.Sprint("127.0.0.1:", port), authority: certstest.Authority(t, "CA")}
	cert := certstest.Server(t, s.authority, "localhost", "127.0.0.1")
	s.files = certDir(t, cert, append([]*ca.Pair{s.authority}, trusted...)...)
	s.Server = peertest.StartServer(t, m, peers.Config{
		Dir: t.TempDir(),
		Extra: append([]string{
			fmt.Sprint("secureClientPort=", port), "secureClientPortAddress=127.0.0.1",
			"serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
			"ssl.keyStore.location=" + filepath.Join(s.files, combinedFile),
			"ssl.trustStore.location=" + filepath.Join(s.files, ca.TrustFile), "ssl.trustStore.type=PEM",
			"X509AuthenticationProvider.superUser=CN=root", "maxSessionTimeout=60000",
		}, lines...),
	})
	// ZooKeeper opens this port after the plain one, and may not answer while it starts.
	probe := certstest.Member(t, s.authority, "127.0.0.1")
	wait.Until(t, "answer on the secure port", func() bool {
		c := s.dial(t, "127.0.0.1")
		require.NoError(t, c.SetDeadline(time.Now().Add(5*time.Second)))
		return ruok(tls.Client(c, s.config(probe)))
	})
	return s
}

// dial opens a TCP connection to the secure port from a local address.
func (s *tlsServer) dial(t *testing.T, from string) (c net.Conn) {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	wait.Until(t, "connection to "+s.secure, func() bool {
		var err error
		c, err = d.DialContext(t.Context(), "tcp", s.secure)
		return err == nil
	})
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(peertest.StepTimeout)))
	return c
}

// config returns the configuration of a client that sends cert, whichever authority has signed it.
func (s *tlsServer) config(cert *ca.Pair) *tls.Config {
	c := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	c.RootCAs.AddCert(s.authority.Cert)
	if cert != nil {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair := cert.TLS()
			return &pair, nil
		}
	}
	return c
}

// userDir returns a directory with the files of a client.
func (s *tlsServer) userDir(t *testing.T, name string) string {
	t.Helper()
	return certDir(t, certstest.Client(t, s.authority, name), s.authority)
}

// certDir is [certstest.Dir] with combinedFile added.
func certDir(t *testing.T, cert *ca.Pair, trusted ...*ca.Pair) string {
	t.Helper()
	dir := certstest.Dir(t, cert, trusted...)
	require.NoError(t, os.Rename(certstest.Combined(t, cert), filepath.Join(dir, combinedFile)))
	return dir
}

// readTLSConfig returns the configuration of a client with the files from certDir.
func readTLSConfig(dir string) (*tls.Config, error) {
	trusted, err := os.ReadFile(filepath.Join(dir, ca.TrustFile))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(trusted)
	cert, err := tls.LoadX509KeyPair(filepath.Join(dir, ca.CertFile), filepath.Join(dir, ca.KeyFile))
	return &tls.Config{RootCAs: roots, ServerName: "localhost", Certificates: []tls.Certificate{cert}}, err
}

// ruok reports whether the server answers this four-letter word. It closes the connection.
func ruok(c net.Conn) bool {
	defer c.Close()
	if _, err := io.WriteString(c, "ruok"); err != nil {
		return false
	}
	answer, _ := io.ReadAll(c)
	return string(answer) == "imok"
}

// bothServers returns zebu and Apache ZooKeeper.
func bothServers(t *testing.T) []peers.Factory {
	t.Helper()
	factories := peertest.BothFactories(t)
	return []peers.Factory{factories[1], factories[0]}
}

// onEach runs a test with each of the servers.
func onEach(t *testing.T, servers []peers.Factory, test func(*testing.T, peers.Factory)) {
	t.Helper()
	for _, m := range servers {
		t.Run(m.Name(), func(t *testing.T) { test(t, m) })
	}
}

// tool returns a command for a program that the tests need.
func tool(t *testing.T, program string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	if cmd.Err != nil {
		peertest.RequirePeer(t, &peers.Missing{What: program, Why: cmd.Err.Error()})
	}
	return cmd
}

func nextPort(t *testing.T) int {
	t.Helper()
	port, err := freeport.Next()
	require.NoError(t, err)
	return port
}
