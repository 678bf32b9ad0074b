package recipes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
)

// tlsServer is a zebu whose certificate is for the name localhost, but not for its address.
type tlsServer struct {
	*peers.Server
	authority *ca.Pair
	files     string
	port      int
}

func startTLSServer(t *testing.T) *tlsServer {
	t.Helper()
	s := &tlsServer{authority: certstest.Authority(t, "CA"), port: must.Get(freeport.Next())(t)}
	s.files = certstest.Dir(t, certstest.Server(t, s.authority, "localhost"), s.authority)
	config := peers.Config{
		Dir: t.TempDir(),
		Extra: []string{
			fmt.Sprint("secureClientPort=", s.port), "secureClientPortAddress=127.0.0.1",
			"ssl.keyStore.location=" + s.files, "ssl.trustStore.location=" + s.files,
			"maxSessionTimeout=60000",
		},
	}
	zebu := must.Get(peers.BuildZebu(t.Context(), false))(t)
	s.Server = must.Get(peers.Start(t.Context(), zebu, config))(t)
	t.Cleanup(func() { s.Kill() })
	return s
}

// connect returns a client that trusts the server's authority. Its nodes are only for itself.
func (s *tlsServer) connect(t *testing.T, host string, config *tls.Config) *Client {
	t.Helper()
	config.RootCAs = x509.NewCertPool()
	config.RootCAs.AddCert(s.authority.Cert)
	loopback := func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil }
	c := must.Get(Connect([]string{fmt.Sprint(host, ":", s.port)}, Options{
		TLS:            config,
		ACL:            zk.AuthACL(zk.PermAll),
		SessionTimeout: time.Minute,
		HostProvider:   &hosts{lookup: loopback},
	}))(t)
	t.Cleanup(c.Close)
	return c
}

// TestTLS holds a lock while the server is killed and both certificates are replaced.
func TestTLS(t *testing.T) {
	t.Parallel()
	s := startTLSServer(t)
	var own atomic.Pointer[ca.Pair]
	own.Store(certstest.Client(t, s.authority, "alice"))
	c := s.connect(t, "localhost", &tls.Config{
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair := own.Load().TLS()
			return &pair, nil
		},
	})
	lease := must.Get(NewMutex(c, "/lock", LockOptions{}).Lock(testContext(t)))(t)
	acl, _, err := c.Conn().GetACL("/lock")
	require.NoError(t, err, "ACL of the lock")
	assert.Equal(t, "CN=alice", acl[0].ID, "ACL of the lock")

	s.Kill()
	next := certstest.Authority(t, "Next CA")
	require.NoError(t, certstest.Server(t, s.authority, "localhost").Write(s.files, next))
	own.Store(certstest.Client(t, next, "alice"))
	s.Server = must.Get(peers.Start(t.Context(), s.Factory, s.Config))(t)
	require.NoError(t, lease.Release(testContext(t)))
}

// TestTLSErrors checks that a call says why it has no connection when its context ends.
func TestTLSErrors(t *testing.T) {
	t.Parallel()
	s := startTLSServer(t)
	for _, tt := range []struct{ host, serverName, want string }{
		{"127.0.0.1", "", "cannot validate certificate for 127.0.0.1"},
		{"localhost", "zk2.example", "valid for localhost, not zk2.example"},
		{"localhost", "", "certificate required"},
	} {
		c := s.connect(t, tt.host, &tls.Config{ServerName: tt.serverName})
		var err error
		for all := testContext(t); err == nil || !strings.Contains(err.Error(), tt.want); {
			if all.Err() != nil {
				t.Fatalf("%v, want %s", err, tt.want)
			}
			ctx, cancel := context.WithTimeout(all, 50*time.Millisecond)
			_, err = NewMutex(c, "/lock", LockOptions{}).Lock(ctx)
			cancel()
		}
	}
}
