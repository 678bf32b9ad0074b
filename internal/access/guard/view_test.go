package guard

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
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

// guardWith returns a guard of openServer with some changes.
func guardWith(names string) *Guard {
	return &Guard{Inspect: func(_ context.Context, _ Need, _ *Visit, f *Facts) error {
		*f = openServer()
		for name := range strings.FieldsSeq(names) {
			changes[name](f)
		}
		return nil
	}}
}

// Another web site could otherwise try passwords of viewers through a user's browser.
func TestViewerNeedsAHostNameOfTheServer(t *testing.T) {
	assert.NoError(t, guardWith("deny viewer").View(t.Context(), &Visit{}).Znodes)
	assert.Error(t, guardWith("deny viewer foreign-host").View(t.Context(), &Visit{}).Znodes)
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
		"":                       "znodes keys sessions",
		"shut-out":               "keys",
		"etcd-users":             "znodes sessions",
		"etcd-root":              "znodes keys sessions",
		"etcd-loopback":          "znodes sessions",
		"etcd-mtls etcd-root":    "znodes sessions",
		"deny":                   "",
		"no-permission":          "",
		"foreign-host":           "",
		"deny has-viewers":       "",
		"deny viewer etcd-users": "znodes keys",
		"deny has-viewers super": "znodes keys sessions",
		"shut-out has-viewers":   "keys",
		"etcd-users has-viewers": "znodes sessions",
	} {
		view := guardWith(facts).View(t.Context(), &Visit{Scheme: "digest"})
		assert.Equal(t, want, shown(view), "%q", facts)
	}
}

// With the id of a session, a client can take it over.
func TestStrictPoliciesHideSessions(t *testing.T) {
	for _, policy := range []string{conf.AnonymousOwner, conf.AnonymousDeny} {
		for facts, want := range map[string]bool{"": false, "viewer": false, "super": true} {
			g := guardWith(policy + " shut-out " + facts)
			g.Policy = policy
			err := g.Admit(t.Context(), Sessions, &Visit{})
			assert.Equal(t, want, err == nil, "%s %s: %v", policy, facts, err)
		}
	}
}

func TestViewAtEtcdPortNeedsRoot(t *testing.T) {
	for facts, seesKeys := range map[string]bool{"": true, "etcd-users": false, "etcd-root": true} {
		view := guardWith(facts).ViewAtEtcdPort(t.Context(), &Visit{})
		assert.Equal(t, seesKeys, view.Keys == nil, "%q", facts)
	}
}

// A warning about an open AdminServer appears only if the guard would let the visitor in.
func TestWarningsAgreeWithTheGuard(t *testing.T) {
	c := &conf.Admin{Enabled: true, Snapshot: true}
	for facts, want := range map[string]bool{"tls-only": true, "tls-only etcd-mtls": false} {
		assert.Equal(t, want, guardWith(facts).IsOpen(c, thisMachine), "%q", facts)
	}
	for facts, want := range map[string]bool{
		"at-localhost shut-out":          true,
		"at-localhost shut-out tls-only": false,
	} {
		assert.Equal(t, want, guardWith(facts).IsOpenLocally(c, localhost), "%q", facts)
	}
}

// etcd's root gives admin actions only where it could use the etcd API.
func TestAdminActionsOfEtcdsRoot(t *testing.T) {
	for facts, allowed := range map[string]bool{
		"zebu-etcd etcd-root":           true,
		"zebu-etcd etcd-root etcd-mtls": false,
	} {
		assert.Equal(t, allowed, guardWith(facts).Admit(t.Context(), Orders, &Visit{}) == nil, "%q", facts)
	}
}
