package admin

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/internal/security/certs/ca"
	"zebu/proto"
	"zebu/server"
	"zebu/server/console"
	"zebu/server/httpaccess"
	"zebu/test/harness/certstest"
)

// TestCommandsHaveANeed fails for a new command until its author has decided who may use it.
func TestCommandsHaveANeed(t *testing.T) {
	ofZooKeeper, err := os.ReadFile("testdata/apache-3.9.5/index.txt")
	require.NoError(t, err)
	for _, c := range slices.Concat(table, logLevelCommands) {
		isOwn := !bytes.Contains(ofZooKeeper, []byte(">"+c.names[0]+"<"))
		if c.need == 0 || (isOwn && c.need == open) {
			t.Errorf("%s: choose its need in package httpaccess", c.names[0])
		}
		if c.need > httpaccess.Diagnostics && c.audit == "" {
			t.Errorf("%s: choose its name in the audit log", c.names[0])
		}
	}
}

// guarded is a real server on loopback. Tests call its handler with any addresses.
type guarded struct {
	t       *testing.T
	cfg     *conf.Config
	server  *server.Server
	guard   *httpaccess.Guard
	handler http.Handler
}

const (
	superDigest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU=" // of super:test
	asSuper     = "digest super:test"
	otherHost   = "192.0.2.9"
)

func startGuarded(t *testing.T, adjust func(*conf.Config)) *guarded {
	c := conf.Default()
	c.DataDir = t.TempDir()
	c.DataLogDir, c.Log.PreAlloc, c.Log.ForceSync = c.DataDir, 1<<16, false
	c.Client.Addr, c.Etcd.Addr, c.Auth.SuperDigest = conf.Address("127.0.0.1",
		0), conf.HostPort{}, superDigest
	c.Admin.Anonymous = conf.AnonymousDeny // as with any configuration file
	if adjust != nil {
		adjust(c)
	}
	s, err := server.New(server.Options{Config: c, Log: zap.NewNop()})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})
	g, level := s.NewGuard(nil), zap.NewAtomicLevel()
	return &guarded{
		t:      t,
		cfg:    c,
		server: s,
		guard:  g,
		handler: Handler(Options{
			Node:         s,
			Report:       s.Report(),
			Log:          zap.NewNop(),
			Level:        &level,
			Pprof:        true,
			RateInterval: -1,
			TempDir:      t.TempDir(),
			Guard:        g,
			Console:      console.New(console.Options{Server: s, Config: c, Log: zap.NewNop(), Guard: g}),
		}),
	}
}

func allowAnonymous(c *conf.Config) { c.Admin.Anonymous = conf.AnonymousAllow }

// complete adds the server, its guard and a log to options. Their report may be that of a fake.
func (g *guarded) complete(o Options) Options {
	o.Node, o.Guard, o.Log = g.server, g.guard, cmp.Or(o.Log, zap.NewNop())
	return o
}

// with returns a handler for the completed options.
func (g *guarded) with(o Options) http.Handler { return Handler(g.complete(o)) }

// visitor describes requests. Empty fields stand for "ip" and 127.0.0.1.
type visitor struct {
	auth, host, from, at string
	cert                 *ca.Pair
}

// guardedRoutes has one request for each kind of guarded route.
var guardedRoutes = map[string]string{
	"snapshot": "GET /commands/snapshot",
	"restore":  "POST /commands/restore",
	"backup":   "GET /zebu/backup/snapshot",
	"position": "GET /zebu/backup/position",
	"level":    "PUT /commands/log_level?level=info",
	"shed":     "POST /commands/shed",
	"pprof":    "GET /debug/pprof/cmdline",
	"list":     "POST /console/api/znode/list",
	"cons":     "GET /commands/cons",
}

const (
	adminRoutes = "snapshot restore backup position level pprof cons"
	allRoutes   = adminRoutes + " list"
)

func withAuto(c *conf.Config) { c.Admin.Anonymous = conf.AnonymousAuto }

func withAllow(c *conf.Config) { c.Admin.Anonymous, c.Admin.SuperOnly = conf.AnonymousAllow, false }

func withRootACL(c *conf.Config) { c.Admin.SuperOnly = false }

func (g *guarded) ask(v visitor, route string, body []byte) *httptest.ResponseRecorder {
	return g.send(v, route, bytes.NewReader(body))
}

func (g *guarded) send(v visitor, route string, body io.Reader) *httptest.ResponseRecorder {
	or := func(text string) string {
		if text == "" {
			return "127.0.0.1"
		}
		return text
	}
	method, path, _ := strings.Cut(route, " ")
	local := &net.TCPAddr{IP: net.ParseIP(or(v.at))}
	ctx := context.WithValue(g.t.Context(), http.LocalAddrContextKey, local)
	r := httptest.NewRequestWithContext(ctx, method, path, body)
	r.Host, r.RemoteAddr = or(v.host)+":8080", or(v.from)+":5000"
	r.Header.Set("Authorization", "ip")
	if v.auth != "" {
		r.Header.Set("Authorization", v.auth)
	}
	if v.cert != nil {
		r.TLS = &tls.ConnectionState{PeerCertificates: v.cert.Chain()}
	}
	w := httptest.NewRecorder()
	g.handler.ServeHTTP(w, r)
	return w
}

// want checks that exactly the named routes are refused, with a text. A restore changes nothing.
func (g *guarded) want(v visitor, refused, text string) {
	g.t.Helper()
	for name, route := range guardedRoutes {
		body := []byte(`{"Path":"/"}`)
		if name == "shed" {
			body, name = []byte(`{"percentage":0}`), "level" // both have the same rules
		}
		if name == "restore" {
			var b bytes.Buffer
			_, err := g.server.WriteSnapshot(&b)
			require.NoError(g.t, err)
			body = b.Bytes()
		}
		w := g.ask(v, route, body)
		if !slices.Contains(strings.Fields(refused), name) {
			if w.Code != http.StatusOK {
				g.t.Errorf("%s for %+v: %d %s, want 200", name, v, w.Code, w.Body)
			}
		} else if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), text) {
			g.t.Errorf("%s for %+v: %d %.300q, want 403 with %q", name, v, w.Code, w.Body, text)
		}
	}
	for _, command := range []string{"ruok", "mntr", "srvr", "zabstate"} {
		w := g.ask(v, "GET /commands/"+command, nil)
		assert.Equal(g.t, http.StatusOK, w.Code, "%s for %+v", command, v)
	}
	// stat is a health check too. It lists the clients for those who may use cons.
	w := g.ask(v, "GET /commands/stat", nil)
	assert.Equal(g.t, http.StatusOK, w.Code, "stat for %+v", v)
	assert.Contains(g.t, w.Body.String(), "server_state")
	for _, field := range []string{`"connections"`, `"secure_connections"`} {
		isShown := strings.Contains(w.Body.String(), field)
		assert.Equal(g.t, !strings.Contains(refused, "cons"), isShown, "%s for %+v", field, v)
	}
}

// setACL gives a znode an ACL, and creates it if necessary.
func (g *guarded) setACL(path string, acl ...proto.ACL) {
	g.t.Helper()
	dial := func(context.Context, string, string) (net.Conn, error) {
		return g.server.DialLocal(netip.MustParseAddrPort("127.0.0.1:1"),
			[]proto.ID{{Scheme: "super"}})
	}
	c, err := client.New(client.Options{Servers: "127.0.0.1:1", Dial: dial})
	require.NoError(g.t, err)
	ctx := g.t.Context()
	defer c.Close(ctx)
	c.Create(ctx, client.Create{Path: path, ACL: acl})
	_, err = c.SetACL(ctx, path, acl, -1)
	require.NoError(g.t, err)
}

func grant(perms int32, scheme, id string) proto.ACL {
	return proto.ACL{Perms: perms, ID: proto.ID{Scheme: scheme, ID: id}}
}

var (
	anyoneAll  = grant(proto.PermAll, "world", "anyone")
	anyoneRead = grant(proto.PermRead, "world", "anyone")
	ownerAll   = grant(proto.PermAll, "digest", "test:V28q/NynI4JI3Rk54h0r8O5kMug=") // test:test
)

const asOwner = "digest test:test"

func TestForeignHost(t *testing.T) {
	g := startGuarded(t, func(c *conf.Config) {
		withAllow(c)
		c.Admin.HostNames = []string{"zk.example"}
	})
	hostname, err := os.Hostname()
	require.NoError(t, err)
	for _, host := range []string{"localhost", "[::1]", "ZK.example.", hostname} {
		g.want(visitor{host: host}, "", "")
	}
	const page = "page.example"
	g.want(visitor{host: page}, allRoutes, conf.HostNamesKey)
	g.want(visitor{host: page, auth: "digest made:up"}, allRoutes, conf.HostNamesKey)
	g.want(visitor{host: page, auth: asSuper}, "", "")
	for _, route := range []string{"GET /commands/log_level", "POST /console/api/sessions"} {
		w := g.ask(visitor{host: page}, route, []byte("{}"))
		assert.Equal(t, http.StatusForbidden, w.Code, route)
	}
}

func TestClientPortWithCertificates(t *testing.T) {
	clients, others := certstest.Authority(t, "clients"), certstest.Authority(t, "others")
	dir := certstest.Dir(t, certstest.Server(t, clients, "127.0.0.1"), clients)
	tlsOnly := func(c *conf.Config) {
		c.Client.Addr, c.Client.SecureAddr = conf.HostPort{}, conf.Address("127.0.0.1", 0)
		c.SSL.KeyStore.Location, c.SSL.TrustStore.Location = dir, dir
		withAuto(c)
	}
	g := startGuarded(t, tlsOnly)
	g.want(visitor{}, allRoutes, conf.SuperDigestKey)
	g.want(visitor{auth: "x509", cert: certstest.Client(t, others, "app")}, allRoutes, "")
	g.want(visitor{auth: "x509", cert: certstest.Client(t, clients, "app")}, adminRoutes, "")
	g.want(visitor{auth: asSuper}, "", "")
	startGuarded(t, func(c *conf.Config) {
		tlsOnly(c)
		withAllow(c)
	}).want(visitor{}, "", "")
}

func TestClientPortWithAuthentication(t *testing.T) {
	requireSASL := func(c *conf.Config) {
		withAuto(c)
		c.Auth.Enforce, c.Auth.EnforceSchemes = true, []string{"sasl"}
	}
	g := startGuarded(t, requireSASL)
	g.want(visitor{auth: "digest made:up"}, allRoutes, conf.SuperDigestKey)
	g.want(visitor{auth: asSuper}, "list", "enforce.auth.schemes")

	g = startGuarded(t, func(c *conf.Config) {
		requireSASL(c)
		withAllow(c)
	})
	g.want(visitor{}, "", "")
	w := g.ask(visitor{}, "POST /console/api/znode/create", []byte(`{"Path":"/a"}`))
	assert.Equal(t, 200, w.Code, "%s", w.Body)
}

func TestClientPortOnLoopback(t *testing.T) {
	g := startGuarded(t, withAuto)
	g.want(visitor{}, adminRoutes, conf.SuperDigestKey)
	g.want(visitor{from: otherHost, at: "192.0.2.1"}, allRoutes, conf.SuperDigestKey)
}

func TestSkipACLNamesNoAdministrator(t *testing.T) {
	g := startGuarded(t, func(c *conf.Config) { c.Tree.SkipACL, c.Admin.SuperOnly = true, false })
	g.setACL("/", ownerAll)
	g.want(visitor{}, allRoutes, conf.SuperDigestKey)
	g.want(visitor{auth: asOwner}, "", "")
}

// While the ACL of / has its default, any client can name itself there.
func TestRootACLNamesAdministratorsOnlyIfChosen(t *testing.T) {
	for _, acl := range [][]proto.ACL{{anyoneAll, ownerAll}, {anyoneRead, ownerAll}} {
		g := startGuarded(t, nil)
		g.setACL("/", acl...)
		g.want(visitor{auth: asOwner}, allRoutes, conf.SuperOnlyKey+"=false")
		g.want(visitor{auth: asSuper}, "", "")

		g = startGuarded(t, withRootACL)
		g.want(visitor{auth: asOwner}, allRoutes, "the ACL of / names")
		g.setACL("/", acl...)
		g.want(visitor{auth: asOwner}, "", "")
	}
}

// readerFunc is an empty reader that calls a function.
type readerFunc func()

func (f readerFunc) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestRestoreThatLosesItsPermission(t *testing.T) {
	g := startGuarded(t, withAllow)
	var snapshot bytes.Buffer
	_, err := g.server.WriteSnapshot(&snapshot)
	require.NoError(t, err)
	restrict := readerFunc(func() { g.setACL("/", ownerAll) })
	body := io.MultiReader(io.LimitReader(&snapshot, 20), restrict, &snapshot)
	w := g.send(visitor{from: otherHost}, guardedRoutes["restore"], body)
	assert.Equal(t, http.StatusForbidden, w.Code, "%s", w.Body)
}

func TestCommandLineIsHidden(t *testing.T) {
	g := startGuarded(t, nil)
	for _, path := range []string{"/debug/pprof/cmdline", "/debug/vars", "/commands/envi", "/commands/sysp"} {
		w := g.ask(visitor{auth: asSuper}, "GET "+path, nil)
		assert.NotContains(t, w.Body.String(), "-test.", path)
	}
}
