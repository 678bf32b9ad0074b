package statusreport

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/internal/security/certs/ca"
	"zebu/proto"
	"zebu/test/harness/certstest"
	"zebu/test/harness/must"
	"zebu/test/harness/tooltest"
)

// A cloned machine keeps its myid. Its log then blames the election port.
func TestTwoServersWithOneID(t *testing.T) {
	const want = "a:1 and b:1 both have the id 2"
	for _, c := range []struct {
		a, b  status.Mode
		warns bool
	}{
		{status.Follower, Looking, true},
		{status.Follower, status.Leader, true},
		{Looking, Looking, true},
		{status.Follower, status.Follower, false}, // one server at two addresses
		{Down, status.Follower, false},            // the id is only that of its line
		{status.Follower, Unknown, false},
	} {
		r := &Report{Servers: []Server{
			{Address: "a:1", Role: c.a, ID: new(int64(2))},
			{Address: "c:1", Role: Looking, ID: new(int64(3))},
			{Address: "d:1", Role: Looking},
			{Address: "b:1", Role: c.b, ID: new(int64(2))},
		}}
		r.checkIDs()
		assert.Empty(t, r.Problems, "the servers may be correct")
		if assert.Equal(t, c.warns, len(r.Warnings) == 1, "%v: %q", c, r.Warnings) && c.warns {
			assert.Contains(t, r.Warnings[0], want)
			assert.NotContains(t, r.Warnings[0], "stop")
		}
	}
	member := func(role string) string {
		return tooltest.FakeServer(t, tooltest.Words{
			"srvr": tooltest.Srvr(tooltest.ApacheVersion, role, "0x100000009"),
			"conf": "serverId=2\n",
		})
	}
	out, healthy := report(t, []string{member("leader"), member("follower")}, false)
	assert.True(t, healthy, "they may be in two ensembles")
	assert.Contains(t, out, "both have the id 2")
}

// Behind a firewall that rejects connections, a member believes that the others are down.
func TestMemberThatCannotReachTheQuorum(t *testing.T) {
	const hint = "cannot reach servers that have a leader"
	leader := tooltest.FakeServer(t, tooltest.Words{"srvr": tooltest.Srvr(tooltest.ZebuVersion, "leader", "0x1")})
	looking := func(reason string) string {
		return tooltest.FakeServer(t, tooltest.Words{"srvr": tooltest.ApacheNotServing + reason + "\n"})
	}
	alone := looking("No quorum: servers 2 and 3 are down. Start the missing servers")
	out, _ := report(t, []string{alone, leader}, false)
	assert.Contains(t, out, "127.0.0.1:20001 "+hint)
	out, _ = report(t, []string{alone}, false)
	assert.NotContains(t, out, hint)
	out, _ = report(t, []string{looking("its history is damaged"), leader}, false)
	assert.NotContains(t, out, hint)
}

// An operator who reads "down" may restart a healthy member, or begin a recovery.
func TestMemberThatRequiresACertificateIsNotDown(t *testing.T) {
	authority, other := certstest.Authority(t, "ours"), certstest.Authority(t, "theirs")
	config := certstest.ServerConfig(t, authority, certstest.Server(t, authority, "127.0.0.1"))
	config.ClientAuth = tls.RequireAndVerifyClientCert
	trust := filepath.Join(certstest.Dir(t, certstest.Client(t, authority, "joe"), authority), ca.TrustFile)
	run := func(server string, settings client.TLSSettings) *Report {
		settings.CACert = trust
		o := connect.Options{Servers: []string{server}, Timeout: time.Minute, TLS: settings}
		target := must.Get(o.Target())(t)
		return NewClientPortQuery(t.Context(), target).AlsoByHTTP(target).Run(t.Context())
	}
	strict := certstest.Proxy(t, tooltest.FakeServer(t, tooltest.NotServing), config)
	expired := certstest.Dir(t, certstest.Expired(t, authority, "joe"), other)
	for _, settings := range []client.TLSSettings{{}, {Cert: expired}} {
		r := run(strict, settings)
		assert.Equal(t, Unknown, r.Servers[0].Role)
		assert.False(t, r.Healthy)
		require.Len(t, r.Problems, 1)
		assert.Regexp(t, "responds, but its state is unknown: .*certificate", r.Problems[0])
	}

	// A member of 'zebu etcd' on this machine, which another one names.
	first := httptest.NewUnstartedServer(nil)
	first.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/version":
			fmt.Fprint(w, `{"etcdserver":"3.6.0"}`)
		case "/zebu" + memberinfo.Path:
			list := memberinfo.Roster{Self: 1, Summary: tooltest.Srvr(tooltest.ZebuVersion, "follower", "0x1")}
			for i, addr := range []string{first.Listener.Addr().String(), strict} {
				m := memberinfo.Member{ID: proto.ServerID(i + 1), Host: "127.0.0.1", Quorum: i + 1}
				m.Announced, m.Heard, m.SecureEtcd = true, true, addr
				list.Members = append(list.Members, m)
			}
			assert.NoError(t, json.NewEncoder(w).Encode(list))
		default:
			http.NotFound(w, r)
		}
	})
	first.TLS = config.Clone()
	first.TLS.ClientAuth = tls.NoClientCert
	first.StartTLS()
	defer first.Close()
	r := run(first.URL, client.TLSSettings{})
	require.Len(t, r.Servers, 2)
	assert.Equal(t, Unknown, r.Servers[1].Role)
	assert.True(t, r.Healthy, "%q", r.Problems)
	require.Len(t, r.Warnings, 1)
	assert.Contains(t, r.Warnings[0], "responds, but its state is unknown: requires a certificate: set --cert")
}

// Probes and scripts rely on the exit code. An absent member fails it unless it is known to serve,
// or the user has asked only about another one.
func TestWhichAbsentMembersAreProblems(t *testing.T) {
	leader := func(synced string) Server {
		return Server{Role: status.Leader, Monitor: fourletter.Values{"synced_followers": synced, "quorum_size": "3"}}
	}
	unreachable := Server{Address: "a:1", Role: Down, Reason: "timeout", mayBeUp: true}
	foreign := Server{Address: "a:1", Role: Down, Reason: "timeout", foreign: true}
	isDown := []string{"a:1 is down: timeout"}
	for name, c := range map[string]struct {
		absent, other      Server
		problems, warnings []string
	}{
		"the leader has it":   {unreachable, leader("2"), nil, []string{"a:1 cannot be reached from here, but may be up: timeout"}},
		"the leader lacks it": {unreachable, leader("1"), isDown, nil},
		"no quorum":           {unreachable, Server{Role: Looking}, isDown, nil},
		"not asked about":     {foreign, leader("1"), nil, isDown},
	} {
		r := &Report{Servers: []Server{c.absent, c.other}}
		r.checkServer(&c.absent)
		assert.Equal(t, c.problems, r.Problems, name)
		assert.Equal(t, c.warnings, r.Warnings, name)
	}
}
