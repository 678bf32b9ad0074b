package clients

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestTLSClients expects the same results from both servers, with each client library and with
// openssl.
func TestTLSClients(t *testing.T) {
	t.Parallel()
	pinned := certstest.Expired(t, nil, "pinned")
	expiredCA := certstest.Issue(t, nil, ca.Request{
		Name:      "Ended CA",
		Authority: true,
		NotBefore: time.Now().AddDate(-1, 0, 0),
		NotAfter:  time.Now().AddDate(0, 0, -1),
	})
	onEach(t, level.Cases(bothServers(t), 1), func(t *testing.T, m peers.Factory) {
		s := startTLSServer(t, m, []*ca.Pair{pinned, expiredCA})
		for _, kind := range []*driverKind{javaDriver(), pythonDriver(), secureCDriver(), goDriver()} {
			t.Run(kind.name, func(t *testing.T) {
				d := steps{t, kind.start(t)}
				defer d.Close()
				useCertificates(d, s, kind)
				reconnectAfterRenewal(d, s, "/renewal-"+kind.name)
			})
		}
		t.Run("openssl", func(t *testing.T) { checkWithOpenSSL(t, s) })
		for name, tt := range map[string]struct {
			cert     *ca.Pair
			accepted bool
		}{
			"has expired and is in the trust store": {pinned, true},
			"is from an authority that has expired": {certstest.Client(t, expiredCA, "a"), true},
			"has expired":                           {certstest.Expired(t, s.authority, "a"), false},
		} {
			if got := ruok(tls.Client(s.dial(t, "127.0.0.1"), s.config(tt.cert))); got != tt.accepted {
				t.Errorf("a certificate that %s: accepted is %t", name, got)
			}
		}
	})
}

// useCertificates checks the identities and permissions of three clients.
func useCertificates(d steps, s *tlsServer, kind *driverKind) {
	const alice = `CN=alice,O=Acme\,Inc.`
	subject := pkix.Name{CommonName: "alice", Organization: []string{"Acme,Inc."}}
	cert := certstest.Issue(d.t, s.authority, ca.Request{Subject: subject})
	for session, dir := range map[string]string{
		"alice": certDir(d.t, cert, s.authority),
		"bob":   s.userDir(d.t, "bob"),
		"root":  s.userDir(d.t, "root"),
	} {
		d.expect("tls "+dir, "ok")
		d.connect(session, s.secure)
	}
	path, data := "/"+kind.name, strings.Repeat("ab", 10_000)
	d.expect("create alice "+path+" "+data+" 31:auth: 0", "path="+path)
	d.expect("getacl alice "+path, "acl=31:x509:"+alice+" ")
	d.expect("get bob "+path+" 0", "err=-102")
	d.expect("get root "+path+" 0", "data="+data+" ")
	d.expect("create alice "+path+"/bob 01 1:x509:CN=bob 0", "path=")
	if kind.name != "c" { // this client sends it only with its next ping
		d.expect("auth bob x509 ignored", "ok")
	}
	d.expect("get bob "+path+"/bob 0", "data=01 ")
	d.expect("set bob "+path+"/bob 02 -1", "err=-102")
	d.expect("create alice "+path+"/bad 01 1:x509:bob 0", "err=-114")
	// The server sends the event and the reply together.
	d.expect("exists alice "+path+" 1", "stat=")
	d.expect("set alice "+path+" 02 -1", "stat=")
	d.expect("events alice", "events=3:"+path)
	if kind.skipReason([]string{"whoami"}) == "" {
		d.expect("whoami alice", "ids=ip:127.0.0.1,x509:"+alice)
		d.expect("whoami root", "ids=ip:127.0.0.1,super:,x509:CN=root")
	}
}

// reconnectAfterRenewal replaces the server's certificate. A connection must stay open, and its
// session must continue on the next one.
func reconnectAfterRenewal(d steps, s *tlsServer, path string) {
	t := d.t
	proxy := peertest.NewProxy(t, s.secure)
	d.connect("A", proxy.Addr())
	renewed := certstest.Server(t, s.authority, "localhost", "127.0.0.1")
	require.NoError(t, os.Rename(certstest.Combined(t, renewed), filepath.Join(s.files, combinedFile)))
	c := tls.Client(s.dial(t, "127.0.0.1"), s.config(certstest.Client(t, s.authority, "probe")))
	if !ruok(c) || !c.ConnectionState().PeerCertificates[0].Equal(renewed.Cert) {
		t.Error("the server does not use the new certificate")
	}
	d.expect("create A "+path+" 01 31:auth: 1", "path=")
	proxy.Set(s.secure, true)
	d.expect("waitstate A disconnected", "state=disconnected")
	proxy.Set(s.secure, false)
	d.expect("waitstate A connected", "state=connected")
	d.expect("get A "+path+" 0", "data=01 ")
	d.expect("close A", "ok")
	// The close deletes the ephemeral node.
	wait.Until(t, "deletion of "+path, func() bool {
		out, _ := d.Do("exists root " + path + " 0")
		return out == "err=-101"
	})
}

// checkWithOpenSSL sends ruok in both versions of TLS. Only a client with a certificate gets an
// answer.
func checkWithOpenSSL(t *testing.T, s *tlsServer) {
	dir := s.userDir(t, "probe")
	for _, version := range []string{"-tls1_2", "-tls1_3"} {
		for flags, want := range map[string]string{"-cert " + combinedFile: "imok", "": ""} {
			cmd := tool(t, "openssl", append([]string{
				"s_client", "-quiet", version, "-connect", s.secure, "-CAfile", ca.TrustFile,
				"-verify_return_error", "-verify_hostname", "localhost",
			}, strings.Fields(flags)...)...)
			var log strings.Builder
			cmd.Dir, cmd.Stdin, cmd.Stderr = dir, strings.NewReader("ruok"), &log
			if out, err := cmd.Output(); string(out) != want {
				t.Errorf("%s %s: %q %v, want %q\n%s", version, flags, out, err, want, &log)
			}
		}
	}
}

// TestJavaKeyStores gives the server and the Java client stores that keytool has made. As in
// ZooKeeper's guide, the certificate is self-signed and in the trust store. One port accepts TLS
// and plain text.
func TestJavaKeyStores(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	dir := t.TempDir()
	for _, args := range []string{
		"-genkeypair -keyalg RSA -dname CN=app -ext san=dns:localhost,ip:127.0.0.1 -keystore key.p12",
		"-importkeystore -srckeystore key.p12 -srcstorepass secret -keystore key.jks -storetype JKS",
		"-exportcert -keystore key.p12 -file cert",
		"-importcert -file cert -keystore trust.p12",
		"-importcert -file cert -keystore trust.jks -storetype JKS",
	} {
		cmd := tool(t, "keytool", strings.Fields(args+" -noprompt -storepass secret")...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "keytool %s, out: %s", args, out)
	}
	stores := func(key, trust string) []string {
		return []string{
			"ssl.keyStore.location=" + filepath.Join(dir, key), "ssl.keyStore.password=secret",
			"ssl.trustStore.location=" + filepath.Join(dir, trust), "ssl.trustStore.password=secret",
		}
	}
	d := steps{t, javaDriver().start(t)}
	d.expect("property zookeeper.clientCnxnSocket org.apache.zookeeper.ClientCnxnSocketNetty", "ok")
	onEach(t, bothServers(t), func(t *testing.T, m peers.Factory) {
		d.t = t
		for _, lines := range [][]string{stores("key.p12", "trust.jks"), stores("key.jks", "trust.p12")} {
			for _, line := range lines {
				d.expect("property zookeeper."+strings.Replace(line, "=", " ", 1), "ok")
			}
			s := peertest.StartServer(t, m, peers.Config{
				Dir: t.TempDir(),
				Extra: append(lines,
					"serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
					"authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider",
					"client.portUnification=true", "maxSessionTimeout=60000"),
			})
			d.expect("property zookeeper.client.secure true", "ok")
			d.connect("A", s.Addr)
			d.expect("whoami A", "ids=ip:127.0.0.1,x509:CN=app")
			d.expect("create A /app 01 31:auth: 0", "path=")
			d.expect("property zookeeper.client.secure false", "ok")
			d.connect("B", s.Addr)
			d.expect("get B /app 0", "err=-102")
			d.expect("close A", "ok")
			d.expect("close B", "ok")
		}
	})
}

// TestHostNames compares the rules for names in certificates with those of ZooKeeper without
// fips-mode. With it, the JDK's rules apply, which ignore addresses when they check a name.
func TestHostNames(t *testing.T) {
	t.Parallel()
	classPath := peertest.Apache39(t).ClassPath()
	java := peertest.StartProcess(t, tool(t, "java", "-XX:TieredStopAtLevel=1", "-cp", classPath, "HostNames.java"))
	hosts := []string{"zk1", "ZK1.Example", "zk2.example", "a.zk1.example", "example", "10.0.0.1", "::1"}
	for _, name := range append([]string{"*", "*.example", "zk*.example", "a.*.example"}, hosts...) {
		for _, r := range []ca.Request{
			{Name: name},
			{Name: "other", Hosts: []string{name}},
			{Name: name, Hosts: []string{"other"}},
			{Name: name, Hosts: []string{"10.0.0.9"}},
		} {
			cert := certstest.Issue(t, nil, r).Cert
			for _, host := range hosts {
				asked := cert
				if len(cert.IPAddresses) > 0 && net.ParseIP(host) == nil {
					asked = certstest.Issue(t, nil, ca.Request{Name: r.Name}).Cert
				}
				want, err := java.Do(fmt.Sprintf("%s %x", host, asked.Raw))
				require.NoError(t, err)
				if name == "*" && host == "::1" {
					want = "false" // ZooKeeper accepts CN=* for every IPv6 address
				}
				if got := certs.MatchesHost(cert, []string{host}); fmt.Sprint(got) != want {
					t.Errorf("CN=%s with %q for %s: %t, ZooKeeper %s", r.Name, r.Hosts, host, got, want)
				}
			}
		}
	}
}
