package admin

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
)

func startWithPolicy(t *testing.T, policy string) *guarded {
	return startGuarded(t, func(c *conf.Config) { c.Admin.Anonymous = policy })
}

// sessionRoutes show the ids of sessions, or the paths that they use.
var sessionRoutes = []string{
	"GET /commands/connections",
	"GET /commands/dump",
	"GET /commands/watches",
	"GET /commands/wchp",
	"POST /console/api/sessions",
	"POST /console/api/session",
}

func (g *guarded) wantSessions(v visitor, code int) {
	g.t.Helper()
	for _, route := range sessionRoutes {
		if w := g.ask(v, route, []byte(`{"id":"1"}`)); w.Code != code {
			g.t.Errorf("%s for %+v: got %d %s, want %d", route, v, w.Code, w.Body, code)
		}
	}
}

func TestSessionsFollowThePolicy(t *testing.T) {
	for policy, want := range map[string]struct{ withoutACLs, withACLs int }{
		conf.AnonymousAuto:  {http.StatusOK, http.StatusOK},
		conf.AnonymousAllow: {http.StatusOK, http.StatusOK},
		conf.AnonymousOwner: {http.StatusOK, http.StatusForbidden},
		conf.AnonymousDeny:  {http.StatusForbidden, http.StatusForbidden},
	} {
		t.Run(policy, func(t *testing.T) {
			g := startWithPolicy(t, policy)
			g.wantSessions(visitor{}, want.withoutACLs)
			g.setACL("/protected", ownerAll)
			g.wantSessions(visitor{}, want.withACLs)
			g.wantSessions(visitor{auth: asSuper}, http.StatusOK)
		})
	}
}

// These requests have no socket, so their user is not known.
func TestOwnerRefusesOtherLocalUsers(t *testing.T) {
	g := startWithPolicy(t, conf.AnonymousOwner)
	g.want(visitor{}, "", "")
	g.setACL("/protected", ownerAll)
	g.want(visitor{}, "snapshot restore backup position", "root or the server's user")
	g.want(visitor{auth: asSuper}, "", "")
}

func TestOwnerAdmitsTheUserOfTheServer(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux shows the user of a connection")
	}
	g := startWithPolicy(t, conf.AnonymousOwner)
	g.setACL("/protected", ownerAll)
	web := httptest.NewServer(g.handler)
	defer web.Close()
	for _, path := range []string{"/commands/snapshot", "/commands/dump"} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, web.URL+path, nil)
		require.NoError(t, err)
		request.Header.Set("Authorization", "ip")
		answer, err := web.Client().Do(request)
		require.NoError(t, err)
		answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			t.Errorf("%s: got %s, want 200", path, answer.Status)
		}
	}
}

func TestIsOpenLocally(t *testing.T) {
	for policy, trustsLocalUsers := range map[string]bool{
		conf.AnonymousAuto:  true,
		conf.AnonymousAllow: true,
		conf.AnonymousOwner: false,
		conf.AnonymousDeny:  false,
	} {
		g := startWithPolicy(t, policy)
		expect := func(when string, want bool) {
			assert.Equal(t, want, g.guard.IsOpenLocally(&g.cfg.Admin, netip.IPv6Unspecified()),
				"%s, %s", policy, when)
		}
		expect("without ACLs", false)
		g.setACL("/protected", ownerAll)
		expect("with a protected znode", trustsLocalUsers)
		g.setACL("/", anyoneRead, ownerAll)
		expect("with a restricted root", false)
	}
}
