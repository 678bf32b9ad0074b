package connect

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/memberinfo"
	"zebu/internal/sys/localsocket"
	"zebu/test/harness/tooltest"
)

// serveSocket gives a port the socket of a standalone server, and fails if credentials arrive.
func serveSocket(t *testing.T, addr string, ports memberinfo.Ports) {
	t.Helper()
	l, err := localsocket.Listen(localsocket.Name(netip.MustParseAddrPort(addr)))
	require.NoError(t, err)
	answer := func(w http.ResponseWriter, r *http.Request) {
		assert.Empty(t, r.Header.Get("Authorization")+r.Header.Get("Zebu-Etcd-User"))
		if r.URL.Path == "/commands/connections" {
			fmt.Fprint(w, `{"command": "connections", "connections": [{"session_id": 3}]}`)
			return
		}
		self := memberinfo.Member{Announced: true, Ports: ports}
		_ = json.NewEncoder(w).Encode(memberinfo.Roster{Members: []memberinfo.Member{self}})
	}
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(answer)}}
	s.Start()
	t.Cleanup(s.Close)
}

func TestSocketGetsNoCredentials(t *testing.T) {
	addr := tooltest.FakeServer(t, tooltest.Limited(tooltest.Srvr("3.9.5-zebu", "standalone", "0x1")))
	serveSocket(t, addr, memberinfo.Ports{Client: addr})
	o := Options{Servers: []string{addr}, Auth: []string{"digest:a:b"}, EtcdUser: "root:secret"}
	target := newTarget(t, o)
	url := target.Find(t.Context())[0].AdminURL()
	require.Equal(t, "local://"+addr, url)
	resp, err := target.Get(t.Context(), url+memberinfo.Path)
	require.NoError(t, err)
	resp.Body.Close()
}

func TestSocketWithoutItsPortIsIgnored(t *testing.T) {
	addr := tooltest.UnusedAddr(t)
	serveSocket(t, addr, memberinfo.Ports{Client: addr})
	assert.Empty(t, newTarget(t, Options{Servers: []string{addr}}).Find(t.Context())[0].Socket)
}

func TestSocketOfEtcdNeedsNoCertificate(t *testing.T) {
	port := httptest.NewTLSServer(http.NotFoundHandler())
	defer port.Close()
	addr := port.Listener.Addr().String()
	serveSocket(t, addr, memberinfo.Ports{SecureEtcd: addr})
	for _, name := range []string{port.URL, addr} {
		named := newTarget(t, Options{Servers: []string{name}})
		assert.Equal(t, "local://"+addr, named.Find(t.Context())[0].Socket, name)
	}

	byDefault := newTarget(t, Options{Servers: []string{tooltest.UnusedAddr(t)}})
	byDefault.Local, byDefault.defaultEtcd = true, addr
	assert.Empty(t, byDefault.Find(t.Context())[0].Socket, "ZOOCFGDIR means another server")
	t.Setenv("ZOOCFGDIR", "")
	m := byDefault.Find(t.Context())[0]
	assert.Equal(t, "local://"+addr, m.Socket)
	assert.Equal(t, port.URL, m.Etcd)
}

// TestNamedAdminServerIsAskedAtItsSocket also names a tunnel to another machine's server, which has
// the same client port as the local one.
func TestNamedAdminServerIsAskedAtItsSocket(t *testing.T) {
	addr := tooltest.FakeServer(t, tooltest.Limited(tooltest.Srvr("3.9.5-zebu", "standalone", "0x1")))
	r, secrets := new(memberinfo.Roster), new(atomic.Int64)
	own, tunnel := adminServer(t, 0, r, secrets), adminServer(t, 0, r, secrets)
	ports := memberinfo.Ports{Client: addr, Admin: withoutScheme(own)}
	r.Members = []memberinfo.Member{{Announced: true, Ports: ports}}
	serveSocket(t, addr, ports)
	socket := func(url string, auth ...string) string {
		o := Options{Servers: []string{"http://" + withoutScheme(url)}, Auth: auth}
		return newTarget(t, o).Find(t.Context())[0].Socket
	}
	assert.Equal(t, "local://"+addr, socket(own))
	assert.Empty(t, socket(own, "digest:a:b"))
	assert.Empty(t, socket(tunnel))
}

func TestSocketListsClientsIfAdminServerRefuses(t *testing.T) {
	addr, admin := tooltest.FakeServer(t, tooltest.Words{}), connectionsServer(t, "", "other")
	serveSocket(t, addr, memberinfo.Ports{Client: addr})
	target := newTarget(t, Options{Servers: []string{addr}, Auth: []string{"digest:a:b"}})
	m := &Member{Client: addr, Admin: admin, Commands: defaultCommands}
	r, err := target.Connections(t.Context(), m)
	require.NoError(t, err)
	assert.EqualValues(t, 3, r.All()[0].Session)
}

func TestUnnamedMemberIsAskedAtItsSocket(t *testing.T) {
	addr := tooltest.FakeServer(t, tooltest.Words{})
	serveSocket(t, addr, memberinfo.Ports{Client: addr})
	for _, c := range []*contact{
		{Member: Member{Client: addr}},
		{line: memberinfo.Member{Heard: true, Ports: memberinfo.Ports{SecureClient: addr}}},
	} {
		c.host, c.nearby = hostOf(addr), true
		s := &search{Target: newTarget(t, Options{Servers: []string{addr}}), contacts: []*contact{c}}
		s.chooseSockets(t.Context())
		assert.Equal(t, "local://"+addr, c.Socket)
	}
}

func TestTunnelWithTheSamePortIsNotTheLocalServer(t *testing.T) {
	s := &search{Target: new(Target)}
	for own, want := range map[string]bool{"0.0.0.0:9": true, "127.0.0.1:9": true, "127.0.0.2:9": false} {
		r := &memberinfo.Roster{Self: 1, Members: []memberinfo.Member{member(1, 1, own)}}
		assert.Equal(t, want, s.hasAdminServer(t.Context(), r, "http://127.0.0.1:9"), own)
	}
}
