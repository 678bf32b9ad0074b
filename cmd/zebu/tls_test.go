package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/copytree"
	"zebu/internal/security/certs/ca"
	"zebu/internal/sys/exit"
	"zebu/server/servertest"
	"zebu/test/harness/certstest"
	"zebu/test/harness/need"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tooltest"
	"zebu/test/harness/zoocfg"
)

// startTLSServer starts a server behind TLS that requires certificates. It returns its address and
// a directory with the files that a client needs.
func startTLSServer(t *testing.T) (addr, files string) {
	t.Helper()
	authority := certstest.Authority(t, "authority")
	config := certstest.ServerConfig(t, authority, certstest.Server(t, authority, "localhost"))
	addr = certstest.Proxy(t, servertest.Start(t), config)
	files = certstest.Dir(t, certstest.Client(t, authority, "joe"), authority)
	return strings.Replace(addr, "127.0.0.1", "localhost", 1), files
}

// runStatus runs 'zebu status' with a timeout that is long enough for a busy machine.
func runStatus(t *testing.T, args ...string) (string, int) {
	t.Helper()
	return run(t, append([]string{"status", "--timeout=1m"}, args...)...)
}

// TestStatusTLS queries a server with the flags and with the properties of ZooKeeper's client.
func TestStatusTLS(t *testing.T) {
	addr, files := startTLSServer(t)
	cacert := filepath.Join(files, ca.TrustFile)
	out, code := runStatus(t, addr, "--cacert", cacert, "--cert", files)
	assert.Zero(t, code, out)
	assert.Contains(t, out, "standalone")
	out, code = runStatus(t, addr, "--cacert", cacert)
	assert.Equal(t, exit.Unexpected, code, out)
	assert.Contains(t, out, "set --cert")
	out, code = runStatus(t, addr, "--key", cacert)
	assert.Equal(t, exit.Invalid, code, out)
	t.Setenv("CLIENT_JVMFLAGS", "-Dzookeeper.client.secure=true "+
		"-Dzookeeper.ssl.keyStore.location="+files+" -Dzookeeper.ssl.trustStore.location="+files)
	out, code = runStatus(t, addr)
	assert.Zero(t, code, out)
	assert.Contains(t, out, "standalone")
}

// TestStatusOfThisMachine queries the server whose zoo.cfg is in ZOOCFGDIR. The certificate of the
// server is for another name, and its authority is not trusted.
func TestStatusOfThisMachine(t *testing.T) {
	authority := certstest.Authority(t, "authority")
	own := certstest.Member(t, nil, "zk1.example")
	addr := certstest.Proxy(t, servertest.Start(t), certstest.ServerConfig(t, own, own))
	_, port, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	dir, files := t.TempDir(), certstest.Dir(t, own, authority)
	text := fmt.Sprintf("dataDir=%s\nsecureClientPort=%s\nssl.keyStore.location=%s\n"+
		"ssl.trustStore.location=%s\n", dir, port, files, files)
	zoocfg.Write(t, dir, text)
	t.Setenv("ZOOCFGDIR", dir)
	for _, args := range [][]string{nil, {addr}} {
		out, code := runStatus(t, args...)
		assert.Zero(t, code, "%q: %s", args, out)
		assert.Contains(t, out, addr, "%q", args)
		assert.Contains(t, out, "standalone", "%q", args)
	}
	require.NoError(t, os.Remove(filepath.Join(files, ca.KeyFile)))
	out, _ := runStatus(t)
	assert.Contains(t, out, "ssl.keyStore.location: open", "without a key")
	plain := servertest.Start(t)
	out, code := runStatus(t, plain)
	assert.Zero(t, code, out)
}

// TestStatusOfFollower checks that a follower that is queried alone, as by a probe, is healthy.
func TestStatusOfFollower(t *testing.T) {
	addr := tooltest.FakeServer(t, tooltest.Limited(tooltest.Srvr(tooltest.ZebuVersion, "follower", "0x5")))
	host, port, err := net.SplitHostPort(addr)
	require.NoError(t, err)
	text := fmt.Sprintf("dataDir=/none\nclientPort=%s\nclientPortAddress=%s\n", port, host)
	file := zoocfg.Write(t, t.TempDir(), text)
	out, code := runStatus(t, "--config", file)
	assert.Zero(t, code, out)
	out, code = runStatus(t, addr)
	assert.Zero(t, code, out)
	assert.Contains(t, out, "no other member was asked")
}

// TestCopyZooKeeperTLS copies between ZooKeeper's ports with TLS.
func TestCopyZooKeeperTLS(t *testing.T) {
	src, srcFiles := startTLSServer(t)
	dst, dstFiles := startTLSServer(t)
	out, code := run(t, "cli", "-server", src, "-cacert", filepath.Join(srcFiles, ca.TrustFile),
		"-cert", srcFiles, "create", "/a", "data")
	require.Zero(t, code, out)
	both := " --src-cacert " + filepath.Join(srcFiles, ca.TrustFile) + " --src-cert " + srcFiles +
		" --dst-cacert " + filepath.Join(dstFiles, ca.TrustFile) + " --dst-cert "
	for _, c := range []struct {
		args string
		code int
		out  string
	}{
		{both + dstFiles, 0, "1 created"},
		{both + dstFiles + " --verify", 0, "equal"},
		{both + srcFiles, copytree.ExitUnreachable, "refuses our certificate"},
		{both + "/none", exit.Invalid, "--dst-cert: open /none"},
		{"", copytree.ExitUnreachable, "set --src-cacert"},
	} {
		args := append([]string{"copy", "zks://" + src + "/a", "zks://" + dst + "/b"},
			strings.Fields(c.args)...)
		if out, code := run(t, args...); code != c.code || !strings.Contains(out, c.out) {
			t.Errorf("copy %s: exit code %d, want %d: %s", c.args, code, c.code, out)
		}
	}
	out, code = run(t, "copy", "-q", src+"/a", dst+"/b")
	assert.Equal(t, copytree.ExitUnreachable, code, out)
	assert.Contains(t, out, "require TLS")
}

// TestTLSWithoutFlags runs cli and copy with the server's zoo.cfg, and with the properties of
// ZooKeeper's client.
func TestTLSWithoutFlags(t *testing.T) {
	addr, files := startTLSServer(t)
	plain := servertest.Start(t)
	expect := func(args string, wantCode int, want string) {
		t.Helper()
		out, code := run(t, strings.Fields(args)...)
		if code != wantCode || !strings.Contains(out, want) {
			t.Fatalf("%s: exit code %d, want %d and %q: %s", args, code, wantCode, want, out)
		}
	}
	dir := t.TempDir()
	host, port, _ := strings.Cut(addr, ":")
	text := fmt.Sprintf("dataDir=%s\nsecureClientPortAddress=%s\nsecureClientPort=%s\n"+
		"ssl.keyStore.location=%s\nssl.trustStore.location=%[4]s\n", dir, host, port, files)
	zoocfg.Write(t, dir, text)
	t.Setenv("ZOOCFGDIR", dir)
	expect("cli -server "+addr+" create /a data", 0, "/a")
	expect("cli get /a", 0, "data")
	expect("copy zks://"+addr+"/a "+plain+"/b", 0, "1 created")
	expect("cli -server "+plain+" get /b", 0, "data")
	expect("copy zks://"+plain+"/b zks://"+addr+"/c", copytree.ExitUnreachable, "plain text")

	t.Setenv("ZOOCFGDIR", t.TempDir())
	const secure = "-Dzookeeper.client.secure=true -Dzookeeper.ssl.keyStore.location="
	t.Setenv("CLIENT_JVMFLAGS", secure+files+" -Dzookeeper.ssl.trustStore.location="+files)
	expect("copy "+plain+"/b zks://"+addr+"/c", 0, "1 created")
	expect("cli -server "+addr+" get /c", 0, "data")
	t.Setenv("CLIENT_JVMFLAGS", secure+"/none")
	expect("copy "+plain+"/b zks://"+addr+"/d", exit.Invalid, "zookeeper.ssl.keyStore.location")
}

// TestServerWithOnlyTLS runs the commands that the server prints.
func TestServerWithOnlyTLS(t *testing.T) {
	need.Loopbacks(t)
	authority := certstest.Authority(t, "CA")
	files := certstest.Dir(t, certstest.Member(t, authority, "127.0.0.2"), authority)
	output := startServer(t, 1, fmt.Sprintf("admin.enableServer=false\n"+
		"secureClientPortAddress=127.0.0.2\nsecureClientPort=%d\n"+
		"ssl.keyStore.location=%s\nssl.trustStore.location=%[2]s\n",
		peertest.FreePorts(t, 1), files))

	joe := certstest.Dir(t, certstest.Client(t, authority, "joe"), authority)
	fill := strings.NewReplacer(
		"CA_FILE", joe+"/ca.crt", "CERT_FILE", joe+"/tls.crt", "KEY_FILE", joe+"/tls.key")
	for _, want := range []string{"CN=joe", "CN=member"} {
		command := fill.Replace(output.Await(t, `: zebu (cli .*)\n`)[1]) + " whoami"
		if out, code := run(t, strings.Fields(command)...); code != 0 || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d, want %s: %s", command, code, want, out)
		}
	}
	missing := filepath.Join(t.TempDir(), "missing.cfg")
	out, code := run(t, "cli", "--config", missing, "--server", tooltest.UnusedAddr(t), "whoami")
	assert.Equal(t, exit.Invalid, code, out)
	assert.Contains(t, out, missing)
}

// TestAllCommandsReadAllStores runs every command that connects to a server with stores of each
// format. All ports of the server require a client certificate.
func TestAllCommandsReadAllStores(t *testing.T) {
	authority := certstest.Authority(t, "CA")
	base := peertest.FreePorts(t, 3)
	ports := strings.NewReplacer("ZK", fmt.Sprint(base), "ADMIN", fmt.Sprint(base+1), "ETCD", fmt.Sprint(base+2),
		"CERTS", certstest.Dir(t, certstest.Member(t, authority, loopback), authority))
	startServer(t, 1, ports.Replace(`secureClientPortAddress=127.0.0.1
secureClientPort=ZK
ssl.keyStore.location=CERTS
ssl.trustStore.location=CERTS
admin.serverAddress=127.0.0.1
admin.serverPort=ADMIN
admin.forceHttps=true
admin.needClientAuth=true
admin.rateLimiterIntervalInMS=0
X509AuthenticationProvider.superUser=CN=joe
ssl.quorum.keyStore.location=CERTS
ssl.quorum.trustStore.location=CERTS
etcd.clientPortAddress=127.0.0.1
etcd.clientPort=ETCD
etcd.certFile=CERTS/tls.crt
etcd.keyFile=CERTS/tls.key
etcd.trustedCAFile=CERTS/ca.crt
`)).Await(t, "etcdctl")

	for format, stores := range tooltest.AllStores(t, certstest.Client(t, authority, "joe"), authority) {
		t.Run(format, func(t *testing.T) {
			flags := func(prefix string) string {
				return prefix + "cacert " + stores.Trust + " " + prefix + "cert " + stores.Key
			}
			fill := strings.NewReplacer("$TLS", flags("--"), "$SRC", flags("--src-"), "$DST", flags("--dst-"),
				"$KEYS", flags("--etcd-"), "$NODE", "/"+format, "$DIR", t.TempDir())
			args := func(line string) []string { return strings.Fields(fill.Replace(ports.Replace(line))) }
			expect := func(line, want string) {
				t.Helper()
				if out, code := run(t, args(line)...); code != 0 || !strings.Contains(out, want) {
					t.Errorf("%s: exit code %d, want %q:\n%s", line, code, want, out)
				}
			}

			t.Setenv("CLIENT_JVMFLAGS", stores.Properties())
			expect("cli -server 127.0.0.1:ZK whoami", "CN=joe")
			expect("status 127.0.0.1:ZK --timeout 1m", "standalone")

			t.Setenv("CLIENT_JVMFLAGS", stores.Passwords)
			expect("cli -server 127.0.0.1:ZK $TLS create $NODE data", format)
			expect("status 127.0.0.1:ZK $TLS --timeout 1m", "standalone")
			expect("doctor 127.0.0.1:ZK $TLS --timeout 1m", "Problems: 0")
			expect("copy zks://127.0.0.1:ZK$NODE etcds://127.0.0.1:ETCD$NODE $SRC $DST", "1 created")
			expect("backup 127.0.0.1:ADMIN $DIR $TLS", "Saved the state")
			expect("restore $DIR --dry-run --old 127.0.0.1:ADMIN $TLS", "has the same data")

			screen := startTopOnTerminal(t, args("127.0.0.1:ZK $TLS --timeout 1m --etcd-endpoint https://127.0.0.1:ETCD $KEYS")...)
			screen.Await(t, "standalone")
			screen.press("6")
			screen.Await(t, format) // the key that the copy has made
			screen.quit(t)
		})
	}
}
