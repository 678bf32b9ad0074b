package httpaccess

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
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
	assert.Empty(t, visitWith(proto.CommandHeader, "1").Host)
	assert.Equal(t, "page.example", visitWith().Host)
	assert.Equal(t, "page.example", visitWith(proto.CommandHeader, "1", "Origin", "null").Host)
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
		{"auto", Znodes, true},
		{"", Znodes, false},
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
	g := Guard{}
	g.Inspect = func(_ context.Context, _ Need, _ *Visit, f *Facts) error {
		*f = serverWith("super etcd-users")
		return failure
	}
	for need := Reports; need <= Clients; need++ {
		assert.ErrorIs(t, g.Admit(t.Context(), need, &Visit{}), failure, "need %d", need)
	}
	assert.Empty(t, shown(g.View(t.Context(), &Visit{EtcdUser: "root"})))
	assert.ErrorIs(t, g.ViewAtEtcdPort(t.Context(), &Visit{}).Keys, failure)

	// Probes and root must get their answers from such a server too.
	assert.NoError(t, g.Admit(t.Context(), Nothing, &Visit{}))
	assert.Zero(t, g.View(t.Context(), &Visit{socketUser: "unix:root"}))
}

// The time that the check takes tells whether the password is right.
func TestFailedInspectionChecksNoPassword(t *testing.T) {
	g := Guard{}
	g.Inspect = func(_ context.Context, _ Need, v *Visit, f *Facts) error {
		assert.Empty(t, v.EtcdPassword)
		*f = serverWith("etcd-users")
		return errors.New("not in sync")
	}
	g.View(t.Context(), &Visit{EtcdUser: "root", EtcdPassword: "guess"})
}

// Tools such as 'go tool pprof' cannot send the header Authorization.
func TestAddressIsTheDefaultIdentityForDiagnostics(t *testing.T) {
	for need, want := range map[Need]string{Diagnostics: "ip", Administration: ""} {
		v := &Visit{}
		assert.Error(t, guardWith("").Admit(t.Context(), need, v))
		assert.Equal(t, want, v.Scheme)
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
