package copytree

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/internal/sys/exit"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage/treecopy"
)

func TestCopyError(t *testing.T) {
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		ctx  context.Context
		err  error
		code int
	}{
		{t.Context(), errors.New("x"), exit.Unexpected},
		{t.Context(), &client.ConnectionError{Err: errors.New("x")}, ExitUnreachable},
		{t.Context(), context.DeadlineExceeded, ExitUnreachable},
		{t.Context(), treecopy.ErrNoSource, ExitNoNode},
		{t.Context(), proto.ErrNoAuth, exit.Unexpected},
		{cancelled, treecopy.ErrNoSource, ExitInterrupted},
	} {
		assert.Equal(t, c.code, exit.Code(new(Job).exitError(c.ctx, c.err)), "%v", c.err)
	}
}

func TestCopyProgress(t *testing.T) {
	for _, c := range []struct {
		now, before treecopy.Progress
		want        string
	}{
		{treecopy.Progress{Visited: 500, Total: 2000, Bytes: 3 << 20}, treecopy.Progress{Visited: 400}, "copy: 500 of 2000 nodes, 3072 KiB, 50 nodes/s, ETA 30s"},
		{treecopy.Progress{Visited: 500, Total: -1, Bytes: 30 << 20, Failed: 2}, treecopy.Progress{}, "copy: 500 nodes, 30 MiB, 250 nodes/s, 2 failed"},
		{treecopy.Progress{Visited: 500, Total: 499, Bytes: 7}, treecopy.Progress{Visited: 500}, "copy: 500 of 500 nodes, 7 B, 0 nodes/s"},
		{treecopy.Progress{Following: true, Changes: 7, Pending: 3, LagMillis: 1250, Created: 1}, treecopy.Progress{}, "following: 7 changes, 3 pending, lag 1.2s, 1 created, 0 updated, 0 deleted, 0 failed"},
		{treecopy.Progress{Following: true, SourceLost: true, LagMillis: 10}, treecopy.Progress{}, "copy: the source is lost; lag at least 1s"},
	} {
		assert.Equal(t, c.want, progressText("copy", c.now, c.before, 2*time.Second))
	}
}

// TestCopyIdentity checks how --src-auth is parsed.
func TestCopyIdentity(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(secret, []byte("joe:a:b\n"), 0o600))
	for _, c := range []struct {
		end, auth string
		// The user and password for etcd, the credentials for ZooKeeper, or a part of the error.
		want string
	}{
		{"etcd://h", "", ":[]"},
		{"etcd://h", "joe:secret", "joe:secret[]"},
		{"etcds://h", "@" + secret, "joe:a:b[]"},
		{"etcd://joe:secret@h", "", "joe:secret[]"},
		{"etcd://joe:secret@h", "joe:secret", "accepts only one user"},
		{"etcd://h", "joe:secret ann:secret", "accepts only one user"},
		{"etcd://h", "joe", "USER:PASSWORD"},
		{"etcd://h", "joe:", "USER:PASSWORD"},
		{"etcd://h", ":secret", "USER:PASSWORD"},
		{"etcd://h", "@/none/such", "no such file"},
		{"h", "@" + secret + " ip:1", ":[{joe a:b} {ip 1}]"},
	} {
		l, err := treecopy.ParseLocation(c.end)
		require.NoError(t, err)
		auths, err := ParseCredentials("src", &l, strings.Fields(c.auth), treecopy.TLS{}, &connect.Target{})
		got := fmt.Sprint(l.User, ":", l.Password, auths)
		if err != nil {
			got = err.Error()
		}
		assert.Contains(t, got, c.want, "%s %s", c.end, c.auth)
	}
}

func TestEndHint(t *testing.T) {
	for want, err := range map[string]*treecopy.EndError{
		"":                            {Err: errors.New("x")},
		"--dst-auth":                  {Destination: true, Err: rpctypes.ErrUserEmpty},
		"--src-auth":                  {Err: fmt.Errorf("x: %w", rpctypes.ErrAuthFailed)},
		"in the server's certificate": {Err: x509.HostnameError{Certificate: &x509.Certificate{}, Host: "h"}},
	} {
		got := endHint(err)
		assert.Contains(t, got, want, "%v", err)
		assert.Equal(t, want == "", got == "", "%v", err)
	}
}

func TestSummaryCountsCounters(t *testing.T) {
	for n, parts := range map[int64][]string{
		1: {"1 sequence counter advanced", "1 sequence counter is behind"},
		2: {"2 sequence counters advanced", "2 sequence counters are behind"},
	} {
		var s Summary
		s.CountersAdvanced, s.CountersBehind = n, n
		for _, want := range parts {
			assert.Contains(t, summaryText(s), want)
		}
	}
}

func TestAdviceKeepsACLsAndQuotas(t *testing.T) {
	assert.Contains(t, copyHint(proto.ErrInvalidACL), "enable its authProvider")
	assert.NotContains(t, copyHint(proto.ErrInvalidACL), "--acl=open")
	assert.Contains(t, summaryText(Summary{Progress: treecopy.Progress{Quotas: true}}),
		"has quotas")
}

func TestStepHasTheExactPath(t *testing.T) {
	for _, c := range []struct {
		job        Job
		path, want string
	}{
		{Job{}, "/a b", "create   /a b"},
		{Job{}, "/a\nb", `create   "/a\nb"`},
		{Job{}, "/\xff", `create   "/\xff"`},
		{Job{Restore: new(Restore)}, "/a b", `create   "/a b"`},
		{Job{JSON: true}, "/a\nb", `{"what":"create","path":"/a\nb"}`},
		{Job{JSON: true}, "/\xff", `{"what":"create","path":"\"/\\xff\""}`},
	} {
		var out strings.Builder
		c.job.out, c.job.progress = &out, ui.NewProgress(&out)
		c.job.printStep(treecopy.Step{What: "create", Path: c.path})
		assert.Equal(t, c.want+"\n", out.String())
	}
}

func TestFailedNodeIsNamed(t *testing.T) {
	var out strings.Builder
	j := Job{Restore: new(Restore), progress: ui.NewProgress(&out)}
	j.warn("/a", proto.ErrNoAuth)
	assert.Regexp(t, "^zebu: /a: .* with --auth", out.String())
}

func TestResultOfKeptNodes(t *testing.T) {
	for _, c := range []struct {
		follow      bool
		differences int64
		want        string
	}{
		{false, 0, `"result":"incomplete"`},
		{false, 2, `"result":"different"`},
		{true, 0, `"result":"done"`},
		{true, 2, "2 differences remain"},
	} {
		var out strings.Builder
		j := Job{Follow: c.follow, JSON: true, out: &out, progress: ui.NewProgress(&out)}
		err := j.finish(t.Context(), treecopy.Progress{Kept: 1, Differences: c.differences}, nil)
		assert.Contains(t, out.String(), c.want)
		assert.Equal(t, c.follow && c.differences == 0, err == nil, "%+v: %v", c, err)
	}
}
