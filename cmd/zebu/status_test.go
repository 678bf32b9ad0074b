package main

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/statusreport"
	"zebu/internal/monitor/status"
	"zebu/internal/security/certs/ca"
	"zebu/internal/sys/exit"
	"zebu/test/harness/certstest"
	"zebu/test/harness/tooltest"
)

// TestStatusDown queries a server that works, one that does not exist, and one that does not
// answer.
func TestStatusDown(t *testing.T) {
	addrs := []string{tooltest.FakeServer(t, tooltest.Full(tooltest.Srvr(tooltest.ZebuVersion, "leader", "0x100000009"))), tooltest.UnusedAddr(t)}
	out, code := runStatus(t, strings.Join(addrs, ",")+"/chroot", addrs[0])
	assert.Equal(t, exit.Unexpected, code, out)
	assert.Equal(t, 1, strings.Count(out, addrs[0]))
	assert.Regexp(t, `connection refused\nzebu: the ensemble is not healthy\n$`, out)

	out, code = run(t, "status", tooltest.FakeServer(t, nil), "--timeout", "100ms")
	assert.Equal(t, exit.Unexpected, code, out)
	assert.Contains(t, out, "is down: no response within 100ms\n")
}

func TestStatusUsage(t *testing.T) {
	for _, args := range [][]string{
		{"zk1:port:2181"}, {"zk1:0"}, {":2181"}, {"zk1,,zk2"}, {"zk1:99999"},
		{"-o", "xml"}, {"--timeout", "0s"}, {"--watch=-1s"}, {"--watch=often"}, {"--nonsense"},
	} {
		out, code := run(t, append([]string{"status"}, args...)...)
		assert.Equal(t, exit.Invalid, code, "%q: %s", args, out)
		assert.Contains(t, out, "zebu status --help", "%q", args)
	}
}

// reportWriter receives each printed report.
type reportWriter chan string

func (w reportWriter) Write(p []byte) (int, error) {
	w <- string(bytes.Clone(p))
	return len(p), nil
}

// TestStatusWatch checks that --watch runs until it is stopped, and that the exit code is that of
// the last report.
func TestStatusWatch(t *testing.T) {
	w := tooltest.Full(tooltest.Srvr(tooltest.ZebuVersion, "standalone", "0x5"))
	addr := tooltest.FakeServer(t, w)
	ctx, cancel := context.WithCancel(t.Context())
	seen, done := make(reportWriter), make(chan error, 1)
	root := newRootCommand()
	root.SetArgs([]string{"status", addr, "--watch=1ms", "--timeout=1m", "-o", "json"})
	root.SetOut(seen)
	go func() { done <- root.ExecuteContext(ctx) }()
	for range 3 {
		var e statusreport.Report
		text := <-seen
		require.NoError(t, json.Unmarshal([]byte(text), &e), text)
		assert.True(t, e.Healthy, text)
		assert.Equal(t, status.Standalone, e.Servers[0].Role)
		assert.Equal(t, 1, strings.Count(text, "\n"), text)
	}
	cancel()
	for ended := false; !ended; {
		select {
		case <-seen:
		case err := <-done:
			ended = true
			if err != nil {
				t.Errorf("ended with %v", err)
			}
		}
	}
}

func TestStatusShowsExpiry(t *testing.T) {
	root := certstest.Authority(t, "root")
	own := certstest.Issue(t, root, ca.Request{
		Name:      "zk",
		Hosts:     []string{loopback},
		NotBefore: time.Now().AddDate(0, 0, -90),
		NotAfter:  time.Now().Add(84 * time.Hour),
	})
	files := certstest.Dir(t, certstest.Client(t, root, "joe"), root)
	const overdue = "zk_tls_overdue_certificates\t1\nzk_tls_expires_in_days\t"
	for mntr, want := range map[string]string{
		tooltest.ApacheMntr: "ADDR 3 - - warning: ADDR: a certificate expires within 14 days",
		overdue + "0\n":     "ADDR 0 - - warning: ADDR: a certificate expires within 24 hours",
		overdue + "-1\nzk_quorum_tls_enabled\t0\nzk_quorum_plain_text_peer_ids\t1,3\n": "ADDR " +
			"-1 false 1,3 warning: ADDR: a certificate has expired",
	} {
		plain := tooltest.FakeServer(t, tooltest.Words{"srvr": tooltest.Srvr(tooltest.ZebuVersion, "leader", "0x5"), "mntr": mntr})
		addr := certstest.Proxy(t, plain, certstest.ServerConfig(t, root, own))
		out, code := run(t, "status", addr, "--cacert", files, "--cert", files, "--timeout=30s")
		got := strings.ReplaceAll(strings.Join(strings.Fields(out), " "), addr, "ADDR")
		if code != 0 || !strings.HasSuffix(got, want) {
			t.Errorf("exit code %d, want %q at the end of\n%s", code, want, out)
		}
	}
}
