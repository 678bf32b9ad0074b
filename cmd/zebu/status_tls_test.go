package main

import (
	"strings"
	"testing"
	"time"

	"zebu/internal/security/certs/ca"
	"zebu/internal/security/certs/certstest"
)

func TestStatusShowsExpiry(t *testing.T) {
	root := certstest.Authority(t, "root")
	own := certstest.Issue(t, root, ca.Request{
		Name: "zk", Hosts: []string{loopback}, NotAfter: time.Now().Add(84 * time.Hour),
	})
	files := certstest.Dir(t, certstest.Client(t, root, "joe"), root)
	for mntr, want := range map[string]string{
		apacheMntr: "ADDR 3 - - warning: ADDR: a certificate expires within 14 days",
		"zk_tls_expires_in_days\t-1\nzk_quorum_tls_enabled\t0\nzk_quorum_plain_text_peer_ids\t1,3\n": "ADDR -1 false 1,3 " +
			"warning: ADDR: a certificate has expired",
	} {
		plain := fakeServer(t, words{"srvr": srvrText(zebuVersion, "leader", "0x5"), "mntr": mntr})
		addr := certstest.Proxy(t, plain, certstest.ServerConfig(t, root, own))
		out, code := run(t, "status", addr, "--cacert", files, "--cert", files, "--timeout=30s")
		got := strings.ReplaceAll(strings.Join(strings.Fields(out), " "), addr, "ADDR")
		if code != 0 || !strings.HasSuffix(got, want) {
			t.Errorf("exit code %d, want %q at the end of\n%s", code, want, out)
		}
	}
}
