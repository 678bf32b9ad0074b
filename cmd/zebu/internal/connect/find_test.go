package connect

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/memberinfo"
	"zebu/proto"
	"zebu/test/harness/tooltest"
)

func newTarget(t *testing.T, o Options) *Target {
	t.Helper()
	t.Setenv("ZOOCFGDIR", t.TempDir())
	t.Setenv("CLIENT_JVMFLAGS", "")
	t.Setenv("JVMFLAGS", "")
	o.Timeout = time.Minute
	target, err := o.Target()
	require.NoError(t, err)
	return target
}

// adminServer serves the roster that r has at the time, and counts requests with credentials.
func adminServer(t *testing.T, self proto.ServerID, r *memberinfo.Roster, secrets *atomic.Int64) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Authorization") != "" {
			secrets.Add(1)
		}
		_ = json.NewEncoder(w).Encode(memberinfo.Roster{Self: self, Members: r.Members})
	}))
	t.Cleanup(s.Close)
	return strings.TrimPrefix(s.URL, "http://")
}

func member(id proto.ServerID, quorumPort int, admin string) memberinfo.Member {
	return memberinfo.Member{ID: id, Host: "127.0.0.1", Quorum: quorumPort, Announced: true, Ports: memberinfo.Ports{Admin: admin}}
}

// TestCredentialsGoOnlyToMembers has a member at whose address another ensemble's server answers.
func TestCredentialsGoOnlyToMembers(t *testing.T) {
	var ours, theirs memberinfo.Roster
	var secrets, leaked atomic.Int64
	first, second := adminServer(t, 1, &ours, &secrets), adminServer(t, 2, &ours, &secrets)
	stranger := adminServer(t, 3, &theirs, &leaked)
	theirs.Members = []memberinfo.Member{member(3, 99, stranger)}
	ours.Members = []memberinfo.Member{member(1, 1, first), member(2, 2, second), member(3, 3, stranger)}

	target := newTarget(t, Options{Servers: []string{"http://" + first}, Auth: []string{"digest:a:b"}})
	members := target.Find(t.Context())
	require.Len(t, members, 3)
	require.Equal(t, "http://"+second, members[1].Admin)
	require.Contains(t, members[2].NoAdmin, "a different server")
	resp, err := target.Get(t.Context(), members[1].Admin+"/x")
	require.NoError(t, err)
	resp.Body.Close()
	_, err = target.Get(t.Context(), "http://"+stranger+"/x")
	assert.ErrorIs(t, err, errNotMember)
	_, err = target.Connect(t.Context(), stranger)
	assert.ErrorIs(t, err, errNotMember)
	if secrets.Load() != 1 || leaked.Load() != 0 {
		t.Errorf("members got the credentials %d times, the stranger %d times; want 1 and 0",
			secrets.Load(), leaked.Load())
	}
}

func TestFollowClientSkipsAnUnresponsiveMember(t *testing.T) {
	var r memberinfo.Roster
	first, second := adminServer(t, 1, &r, new(atomic.Int64)), adminServer(t, 2, &r, new(atomic.Int64))
	frozen := httptest.NewUnstartedServer(nil)
	defer frozen.Close()
	third := frozen.Listener.Addr().String()
	r.Members = []memberinfo.Member{member(1, 1, first), member(2, 2, second), member(3, 3, third)}
	target, start := newTarget(t, Options{Servers: []string{"http://" + first}}), time.Now()
	_, err := target.FollowClient(t.Context())
	require.NoError(t, err)
	assert.Less(t, time.Since(start), target.Timeout)
}

func TestCertificateCountsOnlyIfAsked(t *testing.T) {
	for asks, want := range map[bool]string{true: "x509", false: "ip"} {
		var r memberinfo.Roster
		addr := adminServer(t, 1, &r, new(atomic.Int64))
		r.Members = []memberinfo.Member{member(1, 1, addr)}
		r.Members[0].AdminCerts = asks
		target := newTarget(t, Options{Servers: []string{"http://" + addr}})
		target.TLS.Cert = "me.pem"
		target.Find(t.Context())
		got, err := target.Authorization()
		assert.Equal(t, want, got, "err: %v", err)
	}
}

func TestTLSIsNeverDropped(t *testing.T) {
	s := &search{Target: newTarget(t, Options{Servers: []string{"https://zk1"}})}
	s.contacts = []*contact{{Member: Member{Admin: "https://zk1:8080"}}}
	c := &contact{line: member(2, 2, ":8080"), host: "zk2"}
	url, _ := s.chooseAdminServer(c, s.entryPorts())
	assert.Empty(t, url)
	assert.Contains(t, s.whyNoAdminServer(c), "no TLS")
	assert.True(t, s.usesTLS("zk2:2181"), "a client port gets plain text")
}

// TestFindZooKeeper finds members by the server lines in the answer to conf.
func TestFindZooKeeper(t *testing.T) {
	srvr := func(mode string) string { return tooltest.Srvr(tooltest.ApacheVersion, mode, "0x5") }
	leader, down := tooltest.FakeServer(t, tooltest.Limited(srvr("leader"))), tooltest.UnusedAddr(t)
	conf := fmt.Sprintf("serverId=1\nmembership: \nserver.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4;%s\n"+
		"server.3=127.0.0.1:5:6;%s\nserver.4=127.0.0.1:7:8\nversion=0", leader, down)
	follower := tooltest.FakeServer(t, tooltest.Words{"srvr": srvr("follower"), "conf": conf})
	m := newTarget(t, Options{Servers: []string{follower}}).FindClientPorts(t.Context())
	require.Len(t, m, 4)
	assert.EqualValues(t, 1, m[0].ID)
	assert.Equal(t, leader, m[1].Client)
	assert.True(t, m[0].isApache)
	assert.Equal(t, down, m[2].Unconfirmed)
	assert.False(t, m[2].MayBeUp)
	assert.Contains(t, m[3].NoClient, "unknown")

	live := Options{Servers: []string{follower, leader}}
	m = newTarget(t, live).FindClientPorts(t.Context())
	require.Len(t, m, 4, "the live servers hide the others")
	assert.Equal(t, down, m[2].Unconfirmed)
	live.Only = true
	assert.Len(t, newTarget(t, live).FindClientPorts(t.Context()), 2)
}

func TestFlagsComeBeforeVariables(t *testing.T) {
	for _, name := range []string{"SERVER", "AUTH", "CACERT", "CERT", "KEY"} {
		t.Setenv("ZEBU_"+name, name)
	}
	o := Options{Auth: []string{"flag"}}
	o.TLS.Cert, o.Local.File = "flag", "zoo.cfg"
	o.ReadVariables()
	assert.Equal(t, "[] [flag] {CACERT flag  --}", fmt.Sprint(o.Servers, o.Auth, o.Files()))
}

// A named server that is down cannot say which member it is.
func TestHostIdentifiesAMemberThatHasItAlone(t *testing.T) {
	for otherHost, want := range map[string]bool{"127.0.0.1": false, "127.0.0.2": true} {
		lines := []memberinfo.Member{member(1, 1, ""), member(2, 2, "")}
		lines[1].Host = otherHost
		s := &search{Target: new(Target), members: &memberinfo.Roster{Members: lines}}
		named := &contact{Member: Member{Client: "127.0.0.1:9"}, host: "127.0.0.1"}
		first := &contact{line: lines[0], host: lines[0].Host}
		assert.Equal(t, want, s.isSame(t.Context(), named, first), otherHost)
	}
}
