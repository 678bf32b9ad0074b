package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"zebu/internal/security/certs/ca"
	"zebu/internal/security/certs/certstest"
	"zebu/internal/sys/exit"
	"zebu/internal/tool/copytree"
	"zebu/internal/tool/tooltest"
	"zebu/server/servertest"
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
	if code != 0 || !strings.Contains(out, "standalone") {
		t.Errorf("flags: exit code %d: %s", code, out)
	}
	out, code = runStatus(t, addr, "--cacert", cacert)
	if code != exit.Unexpected || !strings.Contains(out, "set --cert") {
		t.Errorf("no certificate: exit code %d: %s", code, out)
	}
	out, code = runStatus(t, addr, "--key", cacert)
	if code != exit.Invalid {
		t.Errorf("a key alone: exit code %d: %s", code, out)
	}
	t.Setenv("CLIENT_JVMFLAGS", "-Dzookeeper.client.secure=true "+
		"-Dzookeeper.ssl.keyStore.location="+files+" -Dzookeeper.ssl.trustStore.location="+files)
	out, code = runStatus(t, addr)
	if code != 0 || !strings.Contains(out, "standalone") {
		t.Errorf("properties: exit code %d: %s", code, out)
	}
}

// TestStatusOfThisMachine queries the server whose zoo.cfg is in ZOOCFGDIR. The certificate of the
// server is for another name, and its authority is not trusted.
func TestStatusOfThisMachine(t *testing.T) {
	authority := certstest.Authority(t, "authority")
	own := certstest.Member(t, nil, "zk1.example")
	addr := certstest.Proxy(t, servertest.Start(t), certstest.ServerConfig(t, own, own))
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	dir, files := t.TempDir(), certstest.Dir(t, own, authority)
	text := fmt.Sprintf("dataDir=%s\nsecureClientPort=%s\nssl.keyStore.location=%s\n"+
		"ssl.trustStore.location=%s\n", dir, port, files, files)
	if err := os.WriteFile(filepath.Join(dir, "zoo.cfg"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Setenv("ZOOCFGDIR", dir)
	for _, args := range [][]string{nil, {addr}} {
		out, code := runStatus(t, args...)
		if code != 0 || !strings.Contains(out, addr) || !strings.Contains(out, "standalone") {
			t.Errorf("%q: exit code %d: %s", args, code, out)
		}
	}
	if err := os.Remove(filepath.Join(files, ca.KeyFile)); err != nil {
		t.Fatal(err)
	}
	if out, _ := runStatus(t); !strings.Contains(out, "ssl.keyStore.location: open") {
		t.Errorf("without a key: %s", out)
	}
	plain := servertest.Start(t)
	if out, code := runStatus(t, plain); code != 0 {
		t.Errorf("another port: exit code %d: %s", code, out)
	}
}

// TestStatusOfFollower checks that a follower that is queried alone, as by a probe, is healthy.
func TestStatusOfFollower(t *testing.T) {
	addr := tooltest.FakeServer(t, tooltest.Limited(tooltest.Srvr(tooltest.ZebuVersion, "follower", "0x5")))
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "zoo.cfg")
	text := fmt.Sprintf("dataDir=/none\nclientPort=%s\nclientPortAddress=%s\n", port, host)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, code := runStatus(t, "--config", file); code != 0 {
		t.Errorf("exit code %d: %s", code, out)
	}
	if out, code := runStatus(t, addr); code != exit.Unexpected {
		t.Errorf("with an address: exit code %d: %s", code, out)
	}
}

// TestCopyZooKeeperTLS copies between ZooKeeper's ports with TLS.
func TestCopyZooKeeperTLS(t *testing.T) {
	src, srcFiles := startTLSServer(t)
	dst, dstFiles := startTLSServer(t)
	if out, code := run(t, "cli", "-server", src, "-cacert", filepath.Join(srcFiles, ca.TrustFile),
		"-cert", srcFiles, "create", "/a", "data"); code != 0 {
		t.Fatal(out)
	}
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
	if out, code := run(t, "copy", "-q", src+"/a", dst+"/b"); code != copytree.ExitUnreachable || !strings.Contains(out, "require TLS") {
		t.Errorf("zk://: exit code %d: %s", code, out)
	}
}
