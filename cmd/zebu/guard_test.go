package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"zebu/internal/access/guard"
)

func writeZooCfg(t *testing.T, lines string) string {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "zoo.cfg")
	text := "dataDir=" + dir + "\n" + strings.Join(strings.Fields(lines), "\n") + "\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestConfigCheckWarnsAboutAccess opens no port.
func TestConfigCheckWarnsAboutAccess(t *testing.T) {
	const (
		plain     = "clientPort=2181 "
		loopback  = plain + "clientPortAddress=127.0.0.1 "
		secure    = "secureClientPort=2281 ssl.keyStore.location=/a ssl.trustStore.location=/a "
		sasl      = plain + "sessionRequireClientSASLAuth=true authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider "
		discovery = "discovery.httpPort=8500 discovery.from.1=curator:/services admin.enableServer=false "
		open      = guard.OpenProblem
		shows     = "discovery shows"
	)
	for lines, want := range map[string]string{
		plain:                                   open,
		plain + "admin.serverAddress=127.0.0.1": "",
		plain + "zebu.admin.anonymous=deny":     "",
		plain + "admin.enableServer=false":      "",
		plain + "admin.snapshot.enabled=false":  open,
		plain + "admin.snapshot.enabled=false admin.restore.enabled=false": "",
		plain + "clientPortAddress=192.0.2.1":                              open,
		loopback:                                                           "",
		loopback + "etcd.clientPort=2379 etcd.clientPortAddress=0.0.0.0":   open,
		secure:                                "",
		secure + "ssl.clientAuth=want":        open,
		secure + "zebu.admin.anonymous=allow": open,
		sasl:                                  "",
		plain + discovery:                     "",
		secure + discovery:                    shows,
		sasl + discovery:                      shows,
		secure + loopback + discovery + "discovery.address=0.0.0.0": shows,
	} {
		out, _ := run(t, "config", "check", "--other-machine", "--given", writeZooCfg(t, lines))
		for _, text := range []string{open, shows} {
			if !strings.Contains(out, "Valid") || strings.Contains(out, text) != (text == want) {
				t.Errorf("%s: want the warning %q:\n%s", lines, want, out)
			}
		}
	}
}
