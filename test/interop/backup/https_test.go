//go:build unix

package backup

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
	"zebu/test/harness/peertest"
)

func TestMissingCertificatesAreNamed(t *testing.T) {
	t.Parallel()
	cert := certstest.Combined(t, certstest.Member(t, certstest.Authority(t, "ca"), "127.0.0.1"))
	port := peertest.FreePort(t)
	n := startNode(t, "zebu.admin.socket=false", "admin.forceHttps=true", "ssl.clientAuth=none",
		fmt.Sprint("secureClientPort=", port), "secureClientPortAddress=127.0.0.1",
		"ssl.keyStore.location="+cert, "ssl.quorum.keyStore.location="+cert,
		"ssl.quorum.trustStore.location="+cert)
	zebu(t, 1, "requires TLS", "backup", t.TempDir(), "--server", loopback(port))
	zebu(t, 1, "TLS", "backup", t.TempDir(), "--server", "http://"+n.admin)
}

// TestHTTPS uses an AdminServer that trusts two authorities, of which the etcd API trusts one.
func TestHTTPS(t *testing.T) {
	t.Parallel()
	both, adminOnly := certstest.Authority(t, "both"), certstest.Authority(t, "admin only")
	serverCert := certstest.Member(t, both, "127.0.0.1")
	files, dir := certstest.Dir(t, serverCert, both), t.TempDir()
	n := startNode(t, "zebu.admin.anonymous=deny", "admin.portUnification=true", "admin.needClientAuth=true",
		"ssl.quorum.keyStore.location="+certstest.Combined(t, serverCert), "ssl.quorum.trustStore.type=PEM",
		"ssl.quorum.trustStore.location="+certstest.Dir(t, serverCert, both, adminOnly)+"/ca.crt",
		"etcd.certFile="+files+"/tls.crt", "etcd.keyFile="+files+"/tls.key",
		"etcd.trustedCAFile="+files+"/ca.crt", "etcd.clientCertAuth=true")
	const auth = "--auth=digest:super:test"
	as := func(authority *ca.Pair, name string) []string {
		cert := certstest.Combined(t, certstest.Client(t, authority, name))
		return []string{"backup", n.admin, dir, auth, "--cacert", files + "/ca.crt", "--cert", cert}
	}
	zebu(t, 1, "needs HTTPS", "backup", n.admin, dir, auth)
	zebu(t, 1, "certificate", "backup", "https://"+n.admin, dir, auth)
	zebu(t, 1, "certificate that the etcd API accepts", as(adminOnly, "root")...)
	zebu(t, 0, "Saved", as(both, "app")...)

	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{serverCert.TLS()}}
	config.RootCAs.AddCert(both.Cert)
	e, err := clientv3.New(clientv3.Config{Endpoints: []string{"https://" + n.etcd}, TLS: config, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer e.Close()
	enableUsers(t, e)
	zebu(t, 1, "role root", as(both, "app")...)
	p := follow(t, as(both, "root")[1:]...)
	awaitSaved(t, dir, n.create("/a"))
	p.stop()
}
