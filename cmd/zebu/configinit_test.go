package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestConfigInitAndCert(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "ensemble")
	expect := func(want string, args ...string) {
		t.Helper()
		out, code := run(t, append([]string{"config"}, args...)...)
		assert.Zero(t, code, out)
		assert.Contains(t, out, want)
	}
	expectUsageError(t, "expected --out", "config", "init", "zk1")
	expectUsageError(t, "expected the host names", "config", "init", "--out", dir)
	expect("Plain text:  zk1:2181,zk2:2181", "init", "zk1", "zk2", "--plain-clients", "--out", dir)
	expect(`"hosts":["zk1","a"]`, "cert", "zk1", "--host", "--alt-name", "a", "--out", dir, "-ojson")
	expect("Renewed a certificate for zk1 in", "cert", "zk1", "--host", "--alt-name=", "--out", dir)
	expect("It has all permissions", "cert", "admin", "--admin", "--out", dir)
	expect("Issued a certificate for x509:CN=billing", "cert", "billing", "--out", dir)
	expectUsageError(t, "add --admin", "config", "cert", "admin", "--out", dir)
	expectUsageError(t, "expected --out", "config", "cert", "billing")
	expectUsageError(t, "cannot be combined", "config", "cert", "a", "--host", "--admin", "--out", dir)
}
