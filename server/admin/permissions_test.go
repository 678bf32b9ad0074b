package admin

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/traffic"
	"zebu/proto"
	"zebu/server/httpaccess"
	"zebu/storage/backup"
	"zebu/test/harness/certstest"
)

var eachPermission = []int32{
	proto.PermRead, proto.PermWrite, proto.PermCreate, proto.PermDelete, proto.PermAdmin,
}

// inspect returns the facts about a visitor from another host.
func (g *guarded) inspect(need httpaccess.Need, scheme, data string) httpaccess.Facts {
	remote := netip.MustParseAddr(otherHost)
	f := httpaccess.Facts{Local: netip.MustParseAddr("192.0.2.1")}
	v := &httpaccess.Visit{Scheme: scheme, Data: data, Remote: remote}
	require.NoError(g.t, g.guard.Inspect(g.t.Context(), need, v, &f))
	return f
}

// An administrator needs all five permissions on /, with a password as with a certificate.
func TestFourPermissionsAreNotEnough(t *testing.T) {
	g := startGuarded(t, func(c *conf.Config) { c.Auth.Schemes = append(c.Auth.Schemes, "x509") })
	cert := certstest.Client(t, certstest.Authority(t, "clients"), "app")
	withCert := &httpaccess.Visit{Scheme: "x509", TLS: &tls.ConnectionState{PeerCertificates: cert.Chain()}}
	subject, _ := withCert.Subject()
	for _, missing := range append(eachPermission, 0) {
		granted := proto.PermAll &^ missing
		g.setACL("/", proto.ACL{Perms: granted, ID: ownerAll.ID}, grant(granted, "x509", subject))
		want := httpaccess.NoPermission
		if missing == 0 {
			want = httpaccess.NamedSecret
		}
		what := []any{"permissions %05b", granted}
		assert.Equal(t, want, g.inspect(httpaccess.Administration, "digest", "test:test").AuthLevel, what...)
		var f httpaccess.Facts
		require.NoError(t, g.guard.Inspect(t.Context(), httpaccess.Administration, withCert, &f))
		assert.Equal(t, want, f.AuthLevel, what...)
	}
	unknown := g.inspect(httpaccess.Administration, "unknown", "x")
	assert.Equal(t, httpaccess.BadCredentials, unknown.AuthLevel)
}

// A password that gives one permission more than anyone has is a credential.
func TestOneNamedPermissionIsNotAnonymous(t *testing.T) {
	g := startGuarded(t, nil)
	for _, named := range eachPermission {
		g.setACL("/", grant(proto.PermAll&^named, "world", "anyone"), proto.ACL{Perms: named, ID: ownerAll.ID})
		assert.Equal(t, httpaccess.NamedSecret, g.inspect(httpaccess.Administration, "digest", "test:test").AuthLevel,
			"permission %05b", named)
	}
}

// An anonymous visitor sees the members only if a client could.
func TestPermissionsOnTheConfiguration(t *testing.T) {
	g := startGuarded(t, func(c *conf.Config) { c.Quorum.Reconfig = true })
	for _, missing := range eachPermission {
		g.setACL("/zookeeper/config", grant(proto.PermAll&^missing, "world", "anyone"))
		assert.Equal(t, missing != proto.PermRead, g.server.RosterIsPublic(), "without %05b", missing)
	}
}

func TestRosterIsNotPublicIfClientsMustAuthenticate(t *testing.T) {
	g := startGuarded(t, func(c *conf.Config) { c.Auth.Enforce, c.Auth.EnforceSchemes = true, []string{"sasl"} })
	assert.False(t, g.server.RosterIsPublic())
}

func TestWebPagesCannotTakeBackups(t *testing.T) {
	g := startGuarded(t, nil)
	r, w := httptest.NewRequest(http.MethodGet, backup.Path+"snapshot", nil), httptest.NewRecorder()
	r.Header.Set("Authorization", asSuper)
	r.Header.Set("Origin", "http://page.example")
	g.handler.ServeHTTP(w, r)
	assert.Equal(t, http.StatusForbidden, w.Code)
}

func TestDisabledSnapshotsAlsoDisableBackups(t *testing.T) {
	g := startGuarded(t, nil)
	g.handler = g.with(Options{Report: g.server.Report(), NoSnapshot: true})
	for _, route := range []string{"position", "snapshot", "log"} {
		w := g.ask(visitor{auth: asSuper}, "GET "+backup.Path+route, nil)
		assert.Equal(t, http.StatusForbidden, w.Code, route)
		assert.Contains(t, w.Body.String(), "admin.snapshot.enabled is false", route)
	}
}

// The AdminServer has another trust store than the client ports, whose ACLs name subjects.
func TestSubjectCountsOnlyForAnAdministrator(t *testing.T) {
	cert := certstest.Client(t, certstest.Authority(t, "others"), "app")
	for _, tt := range []struct {
		adjust          func(*conf.Config)
		isInRootACL, ok bool
	}{
		{func(*conf.Config) {}, true, false},
		{withRootACL, false, false},
		{withRootACL, true, true},
		{func(c *conf.Config) { c.Auth.X509SuperUser = "CN=app" }, false, true},
	} {
		g := startGuarded(t, func(c *conf.Config) {
			c.Auth.Schemes = append(c.Auth.Schemes, "x509")
			withAuto(c)
			tt.adjust(c)
		})
		subject := grant(proto.PermAll, "x509", "CN=app")
		g.setACL("/a", subject)
		if tt.isInRootACL {
			g.setACL("/", anyoneAll, subject)
		}
		w := g.ask(visitor{auth: "x509", cert: cert}, "POST /console/api/znode/get", []byte(`{"Path":"/a"}`))
		assert.Equal(t, tt.ok, w.Code == http.StatusOK, "%+v: %s", tt, w.Body)
	}
}

func TestReportsRefuseForeignHosts(t *testing.T) {
	g := startGuarded(t, nil)
	for _, path := range []string{memberinfo.Path, traffic.Path, journal.Path} {
		assert.Equal(t, http.StatusOK, g.ask(visitor{}, "GET "+path, nil).Code, path)
		assert.Equal(t, http.StatusForbidden, g.ask(visitor{host: "page.example"}, "GET "+path, nil).Code, path)
	}
}

// A visitor can lose the permission after any check. Nothing that is written later may reach it.
func TestDownloadEndsWithThePermission(t *testing.T) {
	const secret = "written-afterwards"
	for _, download := range []string{
		guardedRoutes["snapshot"], guardedRoutes["backup"], "GET /zebu/backup/log",
	} {
		for passed := 1; ; passed++ {
			g := startGuarded(t, withAllow)
			position := g.ask(visitor{}, guardedRoutes["position"], nil).Body.String()
			route := download + "?token=" + regexp.MustCompile(`"token":"(.*?)"`).FindStringSubmatch(position)[1]
			inspect, checks := g.guard.Inspect, 0
			g.guard.Inspect = func(ctx context.Context, n httpaccess.Need, v *httpaccess.Visit, f *httpaccess.Facts) error {
				err := inspect(ctx, n, v, f)
				checks++
				if checks == passed {
					g.setACL("/", ownerAll)
					g.setACL("/"+secret, anyoneAll)
				}
				return err
			}
			w := g.ask(visitor{}, route, nil)
			require.NotContains(t, w.Body.String(), secret, "%s, after %d checks", route, passed)
			if checks == passed {
				require.Equal(t, http.StatusOK, w.Code, "%s: %s", route, w.Body)
				require.Contains(t, g.ask(visitor{auth: asOwner}, route, nil).Body.String(), secret, route)
				break
			}
		}
	}
}

// Otherwise anyone could keep the backups from running.
func TestRefusedBackupDoesNotUseUpTheRateLimit(t *testing.T) {
	g := startGuarded(t, withRootACL)
	g.handler = g.with(Options{Report: g.server.Report(), RateInterval: 1000 * time.Hour})
	g.setACL("/", ownerAll)
	assert.Equal(t, http.StatusForbidden, g.ask(visitor{}, guardedRoutes["backup"], nil).Code)
	assert.Equal(t, http.StatusOK, g.ask(visitor{auth: asOwner}, guardedRoutes["backup"], nil).Code)
}

func TestPositionNeedsThePermissionOfABackup(t *testing.T) {
	g := startGuarded(t, nil)
	refused := &backup.Request{Authorize: func() error { return backup.ErrDenied }}
	err := g.server.SendPosition(t.Context(), refused, backup.NewWriter(io.Discard))
	assert.ErrorIs(t, err, backup.ErrDenied)
}

// Metrics need no credentials, and some have the names of top-level znodes.
func TestMetricsNameOnlyZnodesThatAnyoneMayList(t *testing.T) {
	g := startGuarded(t, nil)
	g.setACL("/tenant", anyoneAll)
	for _, missing := range append(eachPermission, 0) {
		g.setACL("/", grant(proto.PermAll&^missing, "world", "anyone"))
		metrics := g.ask(visitor{}, "GET /commands/mntr", nil).Body.String()
		assert.Equal(t, missing != proto.PermRead, strings.Contains(metrics, "tenant"), "without %05b", missing)
	}
}
