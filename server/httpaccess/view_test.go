package httpaccess

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPasswordIsCheckedOnlyForVisitorsOfTheEtcdAPI(t *testing.T) {
	for _, needsCertificate := range []bool{false, true} {
		checked := false
		g := Guard{Inspect: func(_ context.Context, _ Need, v *Visit, f *Facts) error {
			f.AuthLevel, f.EtcdUsers, f.EtcdRoot = Anonymous, true, v.EtcdPassword == "secret"
			f.EtcdPorts = []Port{{Addr: localhost, TLS: true, NeedsCertificate: needsCertificate}}
			checked = checked || v.EtcdPassword != ""
			return nil
		}}
		v := &Visit{Remote: localhost, Local: localhost, EtcdUser: "root", EtcdPassword: "secret"}
		view := g.View(t.Context(), v)
		if checked == needsCertificate || (view.Keys != nil) != needsCertificate {
			t.Errorf("certificate needed: %v; checked: %v; keys: %v; "+
				"want keys if it is needed, and else a check", needsCertificate, checked, view.Keys)
		}
	}
}

// guardWith returns a guard of defaultServer with some changes.
func guardWith(names string) *Guard {
	return &Guard{Inspect: func(_ context.Context, _ Need, _ *Visit, f *Facts) error {
		*f = serverWith(names)
		return nil
	}}
}

// Another web site could otherwise try passwords of viewers through a user's browser.
func TestViewerNeedsAHostNameOfTheServer(t *testing.T) {
	assert.NoError(t, guardWith("viewer").View(t.Context(), &Visit{}).Znodes)
	assert.Error(t, guardWith("viewer foreign-host").View(t.Context(), &Visit{}).Znodes)
}

// shown names the parts of a view that the visitor may see.
func shown(v View) string {
	var parts []string
	for i, err := range []error{v.Znodes, v.Keys, v.Sessions} {
		if err == nil {
			parts = append(parts, []string{"znodes", "keys", "sessions"}[i])
		}
	}
	return strings.Join(parts, " ")
}

// Reports name the znodes and keys that clients use, which only their readers may learn.
func TestViewShowsOnlyWhatTheVisitorCouldRead(t *testing.T) {
	for facts, want := range map[string]string{
		"":                    "",
		"auto":                "keys",
		"auto etcd-users":     "",
		"auto etcd-loopback":  "",
		"auto no-permission":  "",
		"auto foreign-host":   "",
		"auto has-viewers":    "keys",
		"allow":               "znodes keys sessions",
		"super":               "znodes keys sessions",
		"super etcd-users":    "znodes sessions",
		"super has-viewers":   "znodes keys sessions",
		"etcd-root":           "keys",
		"etcd-root etcd-mtls": "",
		"has-viewers":         "",
		"viewer etcd-users":   "znodes keys",
	} {
		view := guardWith(facts).View(t.Context(), &Visit{Scheme: "digest"})
		assert.Equal(t, want, shown(view), "%q", facts)
	}
}

func TestViewAtEtcdPortNeedsRoot(t *testing.T) {
	for facts, seesKeys := range map[string]bool{"": true, "etcd-users": false, "etcd-root": true} {
		view := guardWith(facts).ViewAtEtcdPort(t.Context(), &Visit{})
		assert.Equal(t, seesKeys, view.Keys == nil, "%q", facts)
	}
}

// A viewer who mistypes the password must not be told to become an administrator.
func TestWrongPasswordOfAViewerIsNamed(t *testing.T) {
	for _, tt := range []struct {
		facts, scheme, etcdUser string
		znodes, keys            bool
	}{
		{"has-viewers", "digest", "", true, true},
		{"has-viewers", "digest", "app", true, false},
		{"has-viewers auto", "digest", "", true, false},
		{"has-viewers super", "digest", "", false, false},
		{"has-viewers", "ip", "", false, false},
		{"", "digest", "", false, false},
	} {
		view := guardWith(tt.facts).View(t.Context(), &Visit{Scheme: tt.scheme, EtcdUser: tt.etcdUser})
		assert.Equal(t, tt.znodes, errors.Is(view.Znodes, errNoViewer), "%+v", tt)
		assert.Equal(t, tt.keys, errors.Is(view.Keys, errNoViewer), "%+v", tt)
	}
}

func TestRoleReportsAFailedInspection(t *testing.T) {
	failure := errors.New("no state")
	g := &Guard{Inspect: func(_ context.Context, _ Need, _ *Visit, f *Facts) error {
		f.IsViewer = true
		return failure
	}}
	role, err := g.Role(t.Context(), &Visit{})
	assert.ErrorIs(t, err, failure)
	assert.Empty(t, role)
}
