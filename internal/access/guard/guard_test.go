package guard

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/dev/must"
	"zebu/internal/dev/zoocfg"
	"zebu/internal/security/certs"
	"zebu/proto"
)

// visitWith returns the visit of a request with pairs of header names and values.
func visitWith(headers ...string) *Visit {
	r := httptest.NewRequest(http.MethodGet, "http://page.example/", nil)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return NewVisit(r, "")
}

func TestSchemeWithoutDataIsMalformed(t *testing.T) {
	for header, want := range map[string]bool{
		"":           false,
		"digest a:b": false,
		"digest":     true,
		"digest ":    true,
		"ip":         false,
		"x509":       false,
	} {
		assert.Equal(t, want, visitWith("Authorization", header).Malformed, "%q", header)
	}
	assert.True(t, NewVisit(&http.Request{RemoteAddr: "@"}, "").Malformed, "without an address")
}

func TestOnlyCommandsSkipTheHostCheck(t *testing.T) {
	assert.Empty(t, visitWith(CommandHeader, "1").Host)
	assert.Equal(t, "page.example", visitWith().Host)
	assert.Equal(t, "page.example", visitWith(CommandHeader, "1", "Origin", "null").Host)
}

func TestAuditLogGetsNoPassword(t *testing.T) {
	for header, want := range map[string]string{
		"digest bob:secret": "bob",
		"digest secret":     "",
		"Bearer sec:ret":    "",
	} {
		assert.Equal(t, want, visitWith("Authorization", header).Caller().User, header)
	}
}

// Routes use the identities of a visit to read and change znodes.
func TestOnlyAdmittedVisitorsKeepTheirIdentities(t *testing.T) {
	for _, tt := range []struct {
		facts string
		need  Need
		want  bool
	}{
		{"", Znodes, true},
		{"deny", Znodes, false},
		{"no-permission", Reports, false}, // admitted, because reports need no permission
	} {
		v := &Visit{IDs: []proto.ID{{Scheme: "digest", ID: "bob:hash"}}}
		err := guardWith(tt.facts).Admit(t.Context(), tt.need, v)
		assert.Equal(t, tt.want, v.IDs != nil, "%q: %v", tt.facts, err)
	}
}

// Incomplete facts can look like those of a server without ACLs and without etcd users.
func TestFailedInspectionRefusesEverything(t *testing.T) {
	failure := errors.New("not in sync")
	g := Guard{Policy: conf.AnonymousOwner}
	g.Inspect = func(_ context.Context, _ Need, _ *Visit, f *Facts) error {
		*f = openServer()
		return failure
	}
	for need := Reports; need <= Sessions; need++ {
		assert.ErrorIs(t, g.Admit(t.Context(), need, &Visit{}), failure, "need %d", need)
	}
	assert.Empty(t, shown(g.View(t.Context(), &Visit{EtcdUser: "root"})))
	assert.Empty(t, shown(g.ViewAtEtcdPort(t.Context(), &Visit{})))
}

// Being on the server's host is not enough to limit clients, nor to bypass ACLs under the policy
// owner.
func TestOnlyTheOwnerIsTrustedLocally(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux shows the user of a connection")
	}
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer listener.Close()
	conn := must.Get(net.Dial("tcp", listener.Addr().String()))(t)
	defer conn.Close()
	expect := func(want bool, remote, who string) {
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, listener.Addr())
		r := (&http.Request{RemoteAddr: remote}).WithContext(ctx)
		for need, policy := range map[Need]string{
			Orders:   conf.AnonymousAuto,
			Snapshot: conf.AnonymousOwner,
		} {
			g := Guard{Policy: policy}
			g.Inspect = func(_ context.Context, _ Need, _ *Visit, f *Facts) error {
				f.AuthLevel, f.ShutOut, f.ClientPorts = Anonymous, true, []Port{{Addr: localhost}}
				return nil
			}
			err := g.Admit(ctx, need, NewVisit(r, ""))
			assert.Equal(t, want, err == nil, "%s, need %d: %v", who, need, err)
		}
	}
	expect(true, conn.LocalAddr().String(), "the server's user")
	expect(false, "127.0.0.1:1", "an unknown user")

	socket := must.Get(conn.(*net.TCPConn).File())(t)
	defer socket.Close()
	if err := socket.Chown(os.Geteuid()+1, -1); err == nil { // only root may do that
		expect(false, conn.LocalAddr().String(), "another user")
	}
}

// Through the AdminServer, a visitor would otherwise get data without the certificate or the
// encryption that the port requires.
func TestPortsFollowTheirTLSSettings(t *testing.T) {
	var c conf.Config
	plain, open := Port{Addr: localhost}, Port{Addr: localhost, TLS: true}
	mutual := Port{Addr: localhost, TLS: true, NeedsCertificate: true}
	c.SSL.ClientAuth = certs.Need
	assert.Equal(t, mutual, ClientPort(&c, localhost, true))
	assert.Equal(t, plain, ClientPort(&c, localhost, false))
	c.SSL.ClientAuth = certs.Want
	assert.Equal(t, open, ClientPort(&c, localhost, true))

	assert.Equal(t, open, EtcdPort(&c, localhost, true))
	c.Etcd.TrustedCAFile = "ca.pem"
	assert.Equal(t, mutual, EtcdPort(&c, localhost, true))
	assert.Equal(t, plain, EtcdPort(&c, localhost, false))
	c.Etcd.TrustedCAFile, c.Etcd.ClientCertAuth = "", true
	assert.Equal(t, mutual, EtcdPort(&c, localhost, true))
}

// The warning is how an operator learns that a firewall for the client ports is not enough.
func TestOpenAdminServerIsRecognised(t *testing.T) {
	const (
		local = "clientPortAddress=127.0.0.1 "
		etcd  = "etcd.clientPort=2379 etcd.clientPortAddress=0.0.0.0 "
	)
	for settings, want := range map[string]bool{
		"":                                     true,
		"admin.restore.enabled=false":          true,
		"admin.snapshot.enabled=false":         true,
		"admin.serverAddress=zk1.invalid":      true,
		"admin.serverAddress=localhost":        false,
		"clientPortAddress=192.0.2.1":          true,
		local:                                  false,
		local + etcd:                           true,
		local + conf.AnonymousKey + "=allow":   true,
		etcd + conf.AnonymousKey + "=deny":     false,
		etcd + "admin.serverAddress=127.0.0.1": false,
	} {
		file := zoocfg.WriteSettings(t, "clientPort=2181 "+settings)
		c, err := conf.Load(conf.Options{File: file})
		require.NoError(t, err, settings)
		assert.Equal(t, want, MayBeOpen(c), "%q", settings)
	}
}

// Client certificates close the AdminServer only if it has no plain HTTP.
func TestOneHTTPSSettingLeavesTheAdminServerOpen(t *testing.T) {
	for _, force := range []bool{false, true} {
		for _, need := range []bool{false, true} {
			c := &conf.Admin{Enabled: true, Snapshot: true, ForceHTTPS: force, NeedClientAuth: need}
			want, what := !force || !need, []any{"forceHttps %t, needClientAuth %t", force, need}
			assert.Equal(t, want, guardWith("").IsOpen(c, everywhere), what...)
			assert.Equal(t, want, MayBeOpenLocally(c), what...)
		}
	}
}
