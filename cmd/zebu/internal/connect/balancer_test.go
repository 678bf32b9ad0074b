package connect

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/memberinfo"
	"zebu/proto"
	"zebu/test/harness/tooltest"
	"zebu/test/harness/wait"
)

// proxyOf answers in turn as each of the first n members.
func proxyOf(t *testing.T, r *memberinfo.Roster, n int64) string {
	var requests atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		self := proto.ServerID((requests.Add(1)-1)%n + 1)
		_ = json.NewEncoder(w).Encode(memberinfo.Roster{Self: self, Members: r.Members})
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func expectAdmins(t *testing.T, server string, want ...string) {
	t.Helper()
	var got []string
	for _, m := range newTarget(t, Options{Servers: []string{server}}).Find(t.Context()) {
		got = append(got, m.Admin)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the AdminServers %q, want %q", got, want)
	}
}

func TestBalancerIsReplacedButTunnelIsKept(t *testing.T) {
	var r memberinfo.Roster
	first, second := adminServer(t, 1, &r, new(atomic.Int64)), adminServer(t, 2, &r, new(atomic.Int64))
	r.Members = []memberinfo.Member{member(1, 1, first), member(2, 2, second)}
	expectAdmins(t, proxyOf(t, &r, 2), "http://"+first, "http://"+second)
	tunnel := proxyOf(t, &r, 1)
	expectAdmins(t, tunnel, tunnel, "http://"+second)
}

func TestBalancerIsKeptIfNoMemberAnswers(t *testing.T) {
	down := tooltest.UnusedAddr(t)
	r := memberinfo.Roster{Members: []memberinfo.Member{member(1, 1, down), member(2, 2, down)}}
	balancer := proxyOf(t, &r, 2)
	expectAdmins(t, balancer, balancer, "")
}

// The client port is silent until the AdminServer has been asked.
func TestPortsOfSilentMemberAreAskedTogether(t *testing.T) {
	client, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer client.Close()
	admin := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		client.Close()
	}))
	defer admin.Close()
	var r memberinfo.Roster
	first := adminServer(t, 1, &r, new(atomic.Int64))
	second := admin.Listener.Addr().String()
	r.Members = []memberinfo.Member{member(1, 1, first), member(2, 2, second)}
	r.Members[1].Client = client.Addr().String()
	target := newTarget(t, Options{Servers: []string{"http://" + first}})
	target.Timeout = 20 * time.Second
	if got := target.Find(t.Context())[1].Failure; strings.Contains(got, "no response") {
		t.Errorf("the client port has failed with %q, want a closed connection", got)
	}
}

func TestSpellingsOfServers(t *testing.T) {
	for text, want := range map[string]string{
		"zk://a,b:1/app":                "a,b:1/app",
		"zookeeper://a,zookeeper://b":   "a,b",
		"etcds://a,b:1":                 "https://a:2379,https://b:1",
		"http://a:8080/console/#events": "http://a:8080",
		"a/console":                     "a/console",
	} {
		assert.Equal(t, want, respell(text), text)
	}
}

func TestFileOfRunningServerComesFirst(t *testing.T) {
	leftover, used := t.TempDir(), t.TempDir()
	for command, want := range map[string]string{
		"zebu\x00server\x00" + used:        used,
		"vi\x00" + used:                    leftover,
		"zebu\x00server\x00" + t.TempDir(): leftover,
	} {
		proc := fstest.MapFS{"7/cmdline": {Data: []byte(command)}}
		assert.Equal(t, want, chooseFile([]string{leftover, used}, proc),
			"with the process %q", command)
	}
}

// The balancer's host is not that of a member whose own line has 0.0.0.0.
func TestHostBehindBalancerComesFromAnotherMember(t *testing.T) {
	own, named, second := member(1, 1, ""), member(1, 1, ""), member(2, 2, "")
	own.Host, named.Host = "0.0.0.0", "127.0.0.2"
	for want, lines := range map[string][]memberinfo.Member{
		named.Host: {named, second},
		own.Host:   {second},
	} {
		var roster atomic.Pointer[memberinfo.Roster]
		roster.Store(&memberinfo.Roster{Self: 1, Members: []memberinfo.Member{own, second}})
		balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(roster.Load())
		}))
		t.Cleanup(balancer.Close)
		s := &search{Target: newTarget(t, Options{Servers: []string{balancer.URL}})}
		s.contacts = []*contact{s.identify(t.Context(), s.names[0])}
		s.chooseEnsemble(t.Context())
		roster.Store(&memberinfo.Roster{Self: 2, Members: lines})
		// On a busy machine, the sampling can end before its first response.
		wait.Until(t, "the balancer", func() bool { return len(s.removeBalancers(t.Context())) > 0 })
		assert.Equal(t, want, s.members.Member(1).Host)
	}
}
