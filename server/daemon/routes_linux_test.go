package daemon

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/test/harness/must"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tcpproxy"
	"zebu/test/harness/wait"
	"zebu/test/harness/zoocfg"
)

// What only the owner of /vault, or an administrator, may learn.
const (
	hiddenValue = "hidden-value"
	hiddenName  = "hidden-name"
	hiddenNote  = "hidden-password" // in a comment of zoo.cfg
)

// httpRoute is a request.
type httpRoute struct{ method, url, body string }

// protectedServer has default settings, a password for super, and a client with a protected znode.
type protectedServer struct {
	t                   *testing.T
	admin, metrics, api string // addresses
	zk                  *client.Client
}

func startProtected(t *testing.T, settings string) *protectedServer {
	base, dir := peertest.FreePorts(t, 4), t.TempDir()
	addr := func(i int) string { return fmt.Sprint("127.0.0.1:", base+i) }
	text := fmt.Sprintf(`# ssl.keyStore.password=%s
dataDir=%s
preAllocSize=1024
clientPortAddress=127.0.0.1
clientPort=%d
admin.serverAddress=127.0.0.1
admin.serverPort=%d
admin.rateLimiterIntervalInMS=0
metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
metricsProvider.httpHost=127.0.0.1
metricsProvider.httpPort=%d
etcd.clientPortAddress=127.0.0.1
etcd.clientPort=%d
zebu.pprof=true
`, hiddenNote, dir, base, base+1, base+2, base+3)
	start(t, Options{Config: zoocfg.LoadMember(t, dir, 1, text+superDigest+settings), Log: zap.NewNop()})

	ctx, zk := t.Context(), must.Get(client.New(client.Options{Servers: addr(0)}))(t)
	t.Cleanup(func() { zk.Close(ctx) })
	require.NoError(t, zk.AddAuth(ctx, "digest", []byte("owner:pw")))
	private := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}}
	for _, c := range []client.Create{
		{Path: "/vault", Data: []byte(hiddenValue), ACL: private},
		{Path: "/vault/" + hiddenName, ACL: client.OpenACL(), Mode: proto.Ephemeral},
		{Path: "/open", ACL: client.OpenACL()},
	} {
		_, _, err := zk.Create(ctx, c)
		require.NoError(t, err)
	}
	for _, path := range []string{"/vault/" + hiddenName, "/open"} {
		_, _, err := zk.Get(ctx, path, true)
		require.NoError(t, err)
	}
	return &protectedServer{t, addr(1), addr(2), addr(3), zk}
}

// routes returns requests for all commands and calls, and for the other routes of the list in
// package lint. Each can be repeated.
func (s *protectedServer) routes() (routes []httpRoute) {
	get := func(addr string, paths string) {
		for path := range strings.FieldsSeq(paths) {
			routes = append(routes, httpRoute{"GET", "http://" + addr + path, ""})
		}
	}
	position := s.send(new(net.Dialer).DialContext, asSuper,
		httpRoute{"GET", "http://" + s.admin + "/zebu/backup/position", ""})
	token := regexp.MustCompile(`"token":"(\w+)"`).FindStringSubmatch(position)[1]
	get(s.admin, "/ /console/ /commands /metrics /addresses /zebu/events /zebu/traffic "+
		"/zebu/events?kind=session /zebu/backup/position /zebu/backup/snapshot "+
		"/zebu/backup/log?token="+token+" /debug/pprof/goroutine?debug=2 /commands/log_level")
	get(s.metrics, "/metrics")
	get(s.api, "/metrics /health /version /zebu/addresses /zebu/events /zebu/traffic")

	index := s.send(new(net.Dialer).DialContext, "", httpRoute{"GET", "http://" + s.admin + "/commands", ""})
	commands := regexp.MustCompile(`>(\w+)</a>`).FindAllStringSubmatch(index, -1)
	require.Greater(s.t, len(commands), 25, index)
	for _, name := range commands {
		url := "http://" + s.admin + "/commands/" + name[1]
		routes = append(routes, httpRoute{"GET", url, ""}, httpRoute{"POST", url, ""})
	}

	source := string(must.Get(os.ReadFile("../console/console.go"))(s.t))
	calls := regexp.MustCompile(`(?m)^\t\t"([a-z/]+)": `).FindAllStringSubmatch(source, -1)
	require.Greater(s.t, len(calls), 25)
	for _, name := range calls {
		for _, path := range []string{"/", "/vault", "/open"} {
			body := map[string]any{
				"path":    path,
				"name":    []byte(path),
				"prefix":  []byte(path),
				"root":    []byte(path),
				"zxid":    "0x3",
				"preview": true,
				"past":    true,
				"order":   "load",
				"text":    "hidden",
				"kind":    "session",
				"id":      s.zk.SessionID().String(),
			}
			if strings.HasSuffix(name[1], "/changes") && path != "/" {
				continue // a stream takes half a second
			}
			if name[1] == "sessions" {
				delete(body, "text")
			}
			url := "http://" + s.admin + "/console/api/" + name[1]
			routes = append(routes, httpRoute{"POST", url, string(must.Get(json.Marshal(body))(s.t))})
		}
	}
	return routes
}

type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

// send returns the body of the response, or the first batch of a stream.
func (s *protectedServer) send(dial dialFunc, auth string, route httpRoute) string {
	r := must.Get(http.NewRequestWithContext(s.t.Context(), route.method, route.url,
		strings.NewReader(route.body)))(s.t)
	if auth != "" {
		r.Header.Set("Authorization", auth)
	}
	resp := must.Get((&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(r))(s.t)
	defer resp.Body.Close()
	if strings.HasSuffix(route.url, "/changes") {
		var batch json.RawMessage
		require.NoError(s.t, json.NewDecoder(resp.Body).Decode(&batch))
		return string(batch)
	}
	return string(must.Get(io.ReadAll(resp.Body))(s.t))
}

var base64Text = regexp.MustCompile(`"([A-Za-z0-9+/]{8,}=*)"`)

// secretsIn returns the kinds of secrets in a response.
func (s *protectedServer) secretsIn(response string) (found []string) {
	for _, quoted := range base64Text.FindAllStringSubmatch(response, -1) {
		decoded, _ := base64.StdEncoding.DecodeString(quoted[1])
		response += string(decoded)
	}
	id := int64(s.zk.SessionID())
	for kind, texts := range map[string][]string{
		"value":   {hiddenValue},
		"name":    {hiddenName},
		"comment": {hiddenNote},
		"session": {fmt.Sprintf("%x", id), fmt.Sprint(id), string(proto.AppendInt64(nil, id))},
	} {
		for _, text := range texts {
			if strings.Contains(response, text) {
				found = append(found, kind)
				break
			}
		}
	}
	return found
}

// visitors returns the ways in which somebody without a password can connect.
func (s *protectedServer) visitors() map[string]dialFunc {
	stranger := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 9)}}
	otherUser := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			_ = syscall.Fchown(int(fd), os.Geteuid()+1, -1) // only root may do that
		})
	}}
	proxies := map[string]string{}
	for _, addr := range []string{s.admin, s.metrics, s.api} {
		proxies[addr] = tcpproxy.Start(s.t, func(ctx context.Context, c net.Conn) {
			assert.NoError(s.t, tcpproxy.Forward(context.WithoutCancel(ctx), c, addr))
		}).Addr()
	}
	return map[string]dialFunc{
		"a stranger":         stranger.DialContext,
		"another local user": otherUser.DialContext,
		"a user of a proxy": func(ctx context.Context, network, addr string) (net.Conn, error) {
			return stranger.DialContext(ctx, network, proxies[addr])
		},
	}
}

func TestNoRouteShowsWhatACLsHide(t *testing.T) {
	for name, settings := range map[string]string{"default": "", "auto": "zebu.admin.anonymous=auto\n"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startProtected(t, settings)
			routes, direct := s.routes(), new(net.Dialer).DialContext
			for _, traffic := range []httpRoute{
				{"GET", "http://" + s.admin + "/zebu/traffic", ""},
				{"POST", "http://" + s.admin + "/console/api/traffic", `{"order":"load","past":true}`},
			} {
				wait.Until(t, "the name in the traffic", func() bool {
					must.Get(s.zk.Exists(t.Context(), "/vault/"+hiddenName, false))(t)
					return strings.Contains(s.send(direct, asSuper, traffic), hiddenName)
				})
				assert.Empty(t, s.secretsIn(s.send(direct, "ip", traffic)), traffic.url)
			}
			var visits sync.WaitGroup
			for visitor, dial := range s.visitors() {
				visits.Go(func() {
					for _, route := range routes {
						for _, auth := range []string{"", "digest super:guess", "ip"} {
							response := s.send(dial, auth, route)
							assert.Empty(t, s.secretsIn(response), "%s with %q at %v", visitor, auth, route)
						}
					}
				})
			}
			visits.Wait()

			shown := map[string][]string{}
			for _, route := range routes {
				_, path, _ := strings.Cut(strings.TrimPrefix(route.url, "http://"), "/")
				path, _, _ = strings.Cut(path, "?")
				shown[path] = append(shown[path], s.secretsIn(s.send(direct, asSuper, route))...)
				assert.NotContains(t, shown[path], "comment", path)
			}
			for path, want := range map[string]string{
				"commands/connections":      "session",
				"commands/dump":             "session name",
				"commands/snapshot":         "session name value",
				"commands/watches":          "session name",
				"commands/watches_by_path":  "session name",
				"zebu/backup/snapshot":      "session name value",
				"zebu/events":               "session",
				"console/api/events":        "session",
				"console/api/sessions":      "session",
				"console/api/session":       "name",
				"console/api/znode/list":    "name",
				"console/api/znode/search":  "name",
				"console/api/znode/get":     "session value",
				"console/api/znode/history": "session name value",
				"console/api/znode/changes": "name",
			} {
				assert.Subset(t, shown[path], strings.Fields(want), "what super gets at %s", path)
			}
		})
	}
}
