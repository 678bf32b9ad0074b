package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/monitor/status"
	"zebu/internal/monitor/status/statustest"
	"zebu/proto"
)

// ask sends a request and returns the status code, the header and the body of the answer.
func ask(t *testing.T, h http.Handler, method, path, auth, body string) (int, http.Header, string) {
	t.Helper()
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.Host, r.RemoteAddr = "127.0.0.1:8080", "127.0.0.1:5000"
	if auth != "" {
		r.Header.Set("Authorization", auth)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Code, w.Result().Header, w.Body.String()
}

func get(t *testing.T, h http.Handler, path string) string {
	t.Helper()
	_, _, body := ask(t, h, http.MethodGet, path, "", "")
	return body
}

var (
	version  = regexp.MustCompile(`3\.9\.5-\S+, built on .* UTC`)
	digits   = regexp.MustCompile(`-?\d+(\.\d+)?`)
	envValue = regexp.MustCompile(`(?m) : ".*",$`)
	zebuLine = "  \"zebu.version\" :\n"
	zebuOnly = regexp.MustCompile(`(?m)^  "(\w*zebu|op_count|ttl_node)_.*\n`)
)

// withoutShed removes the commands that ZooKeeper 3.9 lacks from the index.
func withoutShed(index string) string {
	return regexp.MustCompile(`.*>(shed_connections|move_leader|end_session|\w+_limit|orders)<.*\n<br/>\n`).ReplaceAllString(index, "")
}

// apacheCases are requests and the names of files in testdata with the answers of Apache ZooKeeper
// 3.9.5.
var apacheCases = []struct {
	golden, method, path, auth string
	norm                       func(string) string
}{
	{golden: "index", path: "", norm: withoutShed},
	{golden: "index", path: "/", norm: withoutShed},
	{golden: "configuration", path: "/configuration"},
	{golden: "configuration", path: "/conf"},
	{golden: "connection_stat_reset", path: "/crst"},
	{golden: "connections", path: "/cons"},
	{golden: "dirs", path: "/dirs"},
	{
		golden: "dump",
		path:   "/dump",
		norm: func(s string) string {
			// Apache also prints empty buckets
			return regexp.MustCompile(`(?m)^.*: \[ \],\n`).ReplaceAllString(s, "")
		},
	},
	{
		golden: "environment",
		path:   "/envi",
		norm: func(s string) string {
			return strings.Replace(envValue.ReplaceAllString(s, " :"), zebuLine, "", 1)
		},
	},
	{golden: "get_trace_mask", path: "/gtmk"},
	{golden: "hash", path: "/hash"},
	{golden: "initial_configuration", path: "/icfg"},
	{golden: "is_read_only", path: "/isro"},
	{golden: "last_snapshot", path: "/lsnp"},
	{golden: "leader", path: "/lead"},
	{
		golden: "monitor",
		path:   "/mntr",
		norm: func(s string) string {
			s = zebuOnly.ReplaceAllString(s, "")
			return sorted(regexp.MustCompile(`: \d+\.\d+`).ReplaceAllString(regexp.MustCompile(`(?m): -?\d+,?$`).ReplaceAllString(s, ": INTEGER"), ": FLOAT"))
		},
	},
	{golden: "nosuch", path: "/nosuch"},
	{golden: "observer_connection_stat_reset", path: "/orst"},
	{golden: "observers", path: "/obsr"},
	{golden: "restore", method: http.MethodPost, path: "/rest", norm: func(s string) string { return strings.ReplaceAll(s, `"rest"`, `"restore"`) }},
	{golden: "ruok", path: "/ruok"},
	{golden: "server_stats", path: "/srvr", norm: maskNumbers},
	{golden: "snap_3", path: "/snapshot", auth: "digest a b"},
	{golden: "snap_badauth", path: "/snapshot", auth: "digest"},
	{golden: "snap_noscheme", path: "/snapshot", auth: "foo bar"},
	{golden: "snapshot", path: "/snapshot"},
	{golden: "stat_reset", path: "/srst"},
	{golden: "stats", path: "/stat", norm: maskNumbers},
	{golden: "stmk1", path: "/stmk"},
	{golden: "stmk2", path: "/stmk?traceMask=zz"},
	{golden: "stmk3", path: "/set_trace_mask?traceMask=306"},
	{golden: "voting_view", path: "/voting_view"},
	{golden: "watch_summary", path: "/wchs"},
	{golden: "watches", path: "/wchc", norm: sorted},
	{golden: "watches_by_path", path: "/wchp", norm: sorted},
	{golden: "zabstate", path: "/zabstate"},
}

func maskNumbers(s string) string { return digits.ReplaceAllString(s, "N") }

// sorted sorts lines and lists, because Apache prints them in the order of its hash tables.
func sorted(s string) string {
	lines := strings.Split(s, "\n")
	for i := range lines {
		lines[i] = strings.TrimSuffix(lines[i], ",")
		lines[i] = strings.Replace(lines[i], `"/app/e1", "/app"`, `"/app", "/app/e1"`, 1)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// TestCommandsAsApache compares the commands with the answers of Apache ZooKeeper 3.9.5 in the same
// state. They must have the same bytes, except for the version and what norm removes.
// remedy matches what zebu adds to ZooKeeper's refusals.
var remedy = regexp.MustCompile(`: this needs an administrator[^"]*`)

func TestCommandsAsApache(t *testing.T) {
	g := startGuarded(t, allowAnonymous)
	for _, tt := range apacheCases {
		b, err := os.ReadFile(filepath.Join("testdata", "apache-3.9.5", tt.golden+".txt"))
		require.NoError(t, err)
		code, want, _ := strings.Cut(string(b), "\n")
		norm, method := tt.norm, cmp.Or(tt.method, http.MethodGet)
		if norm == nil {
			norm = func(s string) string { return s }
		}
		h := g.with(Options{Report: statustest.New().Report()})
		gotCode, header, got := ask(t, h, method, "/commands"+tt.path, tt.auth, "")
		if strconv.Itoa(gotCode) != code {
			t.Errorf("%s: status %d, Apache %s", tt.golden, gotCode, code)
		}
		got = remedy.ReplaceAllString(got, "")
		got, want = norm(version.ReplaceAllString(got, "VERSION")), norm(version.ReplaceAllString(want, "VERSION"))
		if got != want {
			t.Errorf("%s:\n%s\nApache:\n%s", tt.golden, got, want)
		}
		if kind := header.Get("Content-Type"); tt.golden != "index" && kind != "application/json" {
			t.Errorf("%s: content type %s, want application/json", tt.golden, kind)
		}
	}
}

func TestEveryAliasIsJSON(t *testing.T) {
	g := startGuarded(t, allowAnonymous)
	h := g.with(Options{Report: statustest.New().Report()})
	for _, cmd := range table {
		for _, name := range cmd.names {
			var v map[string]any
			if err := json.Unmarshal([]byte(get(t, h, "/commands/"+name)), &v); err != nil {
				t.Errorf("%s: the answer is not JSON: %v", name, err)
			} else if got := v["command"]; got != cmd.names[0] && cmd.need == open {
				t.Errorf("%s calls itself %v", name, got)
			}
		}
	}
}

func TestNotServing(t *testing.T) {
	g := startGuarded(t, nil)
	f := statustest.New()
	f.Now.Serving = false
	h := g.with(Options{Report: f.Report()})
	for path, serves := range map[string]bool{"ruok": false, "srvr": false, "restore": false, "envi": true, "mntr": true, "zabstate": true} {
		code, _, body := ask(t, h, http.MethodGet, "/commands/"+path, "", "")
		assert.NotEqual(t, serves, strings.Contains(body, status.ErrNotServing),
			"%s, body: %s", path, body)
		assert.Equal(t, http.StatusOK, code, "%s, body: %s", path, body)
	}
}

func TestMethods(t *testing.T) {
	g := startGuarded(t, nil)
	h := g.with(Options{Report: statustest.New().Report()})
	for _, tt := range []struct {
		method, path string
		code         int
	}{
		{http.MethodHead, "/commands/ruok", 200}, {http.MethodPost, "/commands/ruok", 405}, {http.MethodPut, "/commands/ruok", 405},
		{http.MethodTrace, "/commands/ruok", 403}, {http.MethodDelete, "/commands/ruok", 405}, {http.MethodGet, "/commands/restore", 405},
		// Without Options.Level, log_level is an unknown command.
		{http.MethodGet, "/", 404}, {http.MethodGet, "/debug/pprof/", 404}, {http.MethodPost, "/commands/log_level?level=debug", 200},
	} {
		code, _, body := ask(t, h, tt.method, tt.path, "digest super:test", "")
		assert.Equal(t, tt.code, code, "%s %s, body: %s", tt.method, tt.path, body)
	}
}

// rawHeader returns a header field whose name is not in canonical form.
func rawHeader(h map[string][]string, name string) string { return strings.Join(h[name], ",") }

// longInterval is a RateInterval that allows one snapshot in an hour.
const longInterval = 1000 * time.Hour

func TestSnapshot(t *testing.T) {
	g := startGuarded(t, nil)
	dir := t.TempDir()
	f := statustest.New()
	report := f.Report()
	h := g.with(Options{Report: report, RateInterval: longInterval, TempDir: dir})
	const path, super = "/commands/snapshot", "digest super:test"
	code, _, body := ask(t, h, http.MethodGet, path, "digest other:test", "")
	assert.Equal(t, 403, code, "not allowed")
	assert.Contains(t, body, `"Not authorized: this needs an administrator`, "not allowed")
	code, _, _ = ask(t, h, http.MethodGet, path, "ip", "")
	assert.Equal(t, 403, code, "by address")
	code, header, body := ask(t, h, http.MethodGet, path, super, "")
	assert.Equal(t, 200, code)
	assert.Equal(t, statustest.Snapshot, body)
	assert.Equal(t, "application/octet-stream", header.Get("Content-Type"))
	assert.Equal(t, "0x92", rawHeader(header, "last_zxid"))
	assert.Equal(t, "10", rawHeader(header, "snapshot_size"))
	code, _, _ = ask(t, h, http.MethodGet, path, super, "")
	assert.Equal(t, 429, code, "second")
	assert.EqualValues(t, 1, report.Metrics.SnapshotRateLimitedCount.Count(), "second")
	h = g.with(Options{Report: report, RateInterval: -1, TempDir: dir})
	code, header, body = ask(t, h, http.MethodGet, path+"?streaming=false", super, "")
	if code != 200 || rawHeader(header, "last_zxid") != "0x92" || !strings.Contains(body, `"command" : "snapshot"`) {
		t.Errorf("not streaming: %d %v %s", code, header, body)
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err, "left behind")
	assert.Empty(t, left, "left behind")
	h = g.with(Options{Report: report, NoSnapshot: true})
	code, _, _ = ask(t, h, http.MethodGet, path, super, "")
	assert.Equal(t, 503, code, "switched off")
}

func TestRestore(t *testing.T) {
	g := startGuarded(t, nil)
	report := statustest.New().Report()
	h := g.with(Options{Report: report, RateInterval: -1})
	const path, super = "/commands/restore", "digest super:test"
	code, _, body := ask(t, h, http.MethodPost, path, super, statustest.Snapshot)
	assert.Equal(t, 200, code)
	assert.Equal(t,
		"{\n  \"last_zxid\" : 146,\n  \"command\" : \"restore\",\n  \"error\" : null\n}", body)
	code, _, _ = ask(t, h, http.MethodPost, path, super, "junk")
	assert.Equal(t, 500, code, "junk")
	assert.EqualValues(t, 1, report.Metrics.RestoreErrorCount.Count(), "junk")
	h = g.with(Options{Report: report})
	for _, want := range []int{200, 429} {
		code, _, _ := ask(t, h, http.MethodPost, path, super, statustest.Snapshot)
		assert.Equal(t, want, code)
	}
	h = g.with(Options{Report: report, NoRestore: true})
	code, _, _ = ask(t, h, http.MethodPost, path, super, statustest.Snapshot)
	assert.Equal(t, 503, code, "switched off")
}

// TestErrorMessages checks that no failed command answers with "error": null.
func TestErrorMessages(t *testing.T) {
	g := startGuarded(t, nil)
	const super = "digest super:test"
	report := statustest.New().Report()
	limited := Options{Report: report, RateInterval: longInterval, TempDir: t.TempDir()}
	for _, tt := range []struct {
		name         string
		options      Options
		method, path string
		times        int
		want         string
	}{
		{"restore fails", limited, http.MethodPost, "restore", 1, statustest.ErrBadSnapshot.Error()},
		{"restore too soon", limited, http.MethodPost, "restore", 2, "admin.rateLimiterIntervalInMS"},
		{"snapshot too soon", limited, http.MethodGet, "snapshot", 2, "admin.rateLimiterIntervalInMS"},
		{"snapshot fails", Options{Report: report, TempDir: "/nowhere"}, http.MethodGet, "snapshot", 1, "/nowhere"},
		{"restore off", Options{Report: report, NoRestore: true}, http.MethodPost, "restore", 1, "admin.restore.enabled"},
		{"snapshot off", Options{Report: report, NoSnapshot: true}, http.MethodGet, "snapshot", 1, "admin.snapshot.enabled"},
	} {
		h := g.with(tt.options)
		var code int
		var body string
		for range tt.times {
			code, _, body = ask(t, h, tt.method, "/commands/"+tt.path, super, "junk")
		}
		if code < 400 || !strings.Contains(body, tt.want) || strings.Contains(body, `"error" : null`) {
			t.Errorf("%s: %d %s, want %s", tt.name, code, body, tt.want)
		}
	}
}

func TestForwardedForIsIgnored(t *testing.T) {
	g := startGuarded(t, func(c *conf.Config) { c.Admin.SuperOnly = false })
	g.setACL("/", grant(proto.PermAll, "ip", "10.0.0.0/8"))
	h := g.with(Options{Report: statustest.New().Report()})
	r := httptest.NewRequest(http.MethodGet, "/commands/snapshot", nil)
	r.RemoteAddr = "127.0.0.1:5000"
	r.Header.Set("Authorization", "ip")
	r.Header.Set("X-Forwarded-For", "10.0.0.1")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	assert.Equal(t, http.StatusForbidden, w.Code)
	granted := g.ask(visitor{from: "10.0.0.1"}, guardedRoutes["snapshot"], nil)
	assert.Equal(t, http.StatusOK, granted.Code, "from that address: %s", granted.Body)
}

func TestLogLevel(t *testing.T) {
	g := startGuarded(t, nil)
	level := zap.NewAtomicLevel()
	h := g.with(Options{Report: statustest.New().Report(), Level: &level})
	const path = "/commands/log_level"
	assert.Contains(t, get(t, h, path), `"level" : "info"`)
	code, _, _ := ask(t, h, http.MethodPut, path+"?level=debug", "", "")
	assert.Equal(t, 401, code, "without authentication")
	assert.Equal(t, "info", level.String(), "without authentication")
	code, _, body := ask(t, h, http.MethodPost, path+"?level=debug", "digest super:test", "")
	assert.Equal(t, 200, code, body)
	assert.Equal(t, "debug", level.String())
	for _, bad := range []string{"loud", "fatal", ""} {
		code, _, _ := ask(t, h, http.MethodPost, path+"?level="+bad, "digest super:test", "")
		assert.Equal(t, 400, code, "level %q", bad)
		assert.Equal(t, "debug", level.String(), "level %q", bad)
	}
	body = get(t, h, "/commands")
	assert.Contains(t, body, `/log_level">`, "log_level is not listed once")
	assert.Equal(t, 2, strings.Count(body, "log_level"), "log_level is not listed once")
}

func TestSystemProperties(t *testing.T) {
	g := startGuarded(t, allowAnonymous)
	body := get(t, g.with(Options{Report: statustest.New().Report()}), "/commands/sysp")
	assert.Regexp(t,
		`^\{\n  "zookeeper\.preAllocSize" : "64",\n  "zookeeper\.snapCount" : "100",\n`, body)
}

func TestCommandURLAndPprof(t *testing.T) {
	g := startGuarded(t, allowAnonymous)
	h := g.with(Options{Report: statustest.New().Report(), CommandURL: "/zk/", Pprof: true})
	assert.Contains(t, get(t, h, "/zk/ruok"), `"ruok"`)
	assert.Contains(t, get(t, h, "/zk"), `<a href="/zk/ruok">`)
	code, _, _ := ask(t, h, http.MethodGet, "/debug/pprof/cmdline", "", "")
	assert.Equal(t, 200, code, "pprof")
}

func TestRunServesAndStops(t *testing.T) {
	g := startGuarded(t, nil)
	s, err := New(g.complete(Options{Report: statustest.New().Report(), Addr: "127.0.0.1:0"}))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	res, err := http.Get("http://" + s.Addr().String() + "/commands/ruok")
	require.NoError(t, err)
	body, _ := io.ReadAll(res.Body)
	_ = res.Body.Close()
	assert.Contains(t, string(body), `"command" : "ruok"`)
	cancel()
	assert.NoError(t, <-done)
	_, err = New(g.complete(Options{Report: statustest.New().Report(), Addr: "127.0.0.1:65536"}))
	assert.Error(t, err, "an impossible address is accepted")
}

func TestHandlerPanicIsLogged(t *testing.T) {
	g := startGuarded(t, nil)
	core, logs := observer.New(zap.InfoLevel)
	s, err := New(g.complete(Options{
		Report:  statustest.New().Report(),
		Log:     zap.New(core),
		Addr:    "127.0.0.1:0",
		Console: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("a bug") }),
	}))
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	// Package http logs the panic before it closes the connection.
	if res, err := http.Get("http://" + s.Addr().String() + "/console/"); err == nil {
		_ = res.Body.Close()
		t.Fatalf("status %d, want a closed connection", res.StatusCode)
	}
	if logs.FilterMessageSnippet("a bug").Len() != 1 {
		t.Errorf("the log has %v, want one line about a bug", logs.All())
	}
}

func TestJSONStrings(t *testing.T) {
	for in, want := range map[string]string{
		"a\"\\/\n\t\x01é\xff": `"a\"\\/\n\t\u0001é` + "\uFFFD" + `"`,
		"":                    `""`,
	} {
		assert.Equal(t, want, string(appendString(nil, in)), "%q", in)
	}
}

// TestTextIsEscaped checks that answers contain no control characters of a terminal and lose no
// text.
func TestTextIsEscaped(t *testing.T) {
	g := startGuarded(t, nil)
	const name = "größe\x1b[2J\u009b1m\u202e\n"
	h := g.with(Options{Report: statustest.New().Report()})
	body := get(t, h, "/commands/"+url.PathEscape(name))
	var answer struct{ Command string }
	err := json.Unmarshal([]byte(body), &answer)
	require.NoError(t, err)
	assert.Equal(t, name, answer.Command)
	assert.Contains(t, body, "größe")
	assert.NotRegexp(t, "[\x1b\u009b\u202e]", body)
}

// TestCommandURLIsLiteral uses paths that have a meaning for ServeMux, or that other handlers have.
func TestCommandURLIsLiteral(t *testing.T) {
	g := startGuarded(t, nil)
	for path, escaped := range map[string]string{
		"/a{":                "/a%7B",
		"/{a}":               "/%7Ba%7D",
		"/a b":               "/a%20b",
		`/a/"%`:              "/a/%22%25",
		"/debug/pprof":       "/debug/pprof",
		"/debug/pprof/trace": "/debug/pprof/trace",
	} {
		h := g.with(Options{Report: statustest.New().Report(), CommandURL: path, Pprof: true})
		code, _, body := ask(t, h, http.MethodGet, escaped+"/ruok", "", "")
		assert.Equal(t, 200, code, "%s, body: %s", path, body)
		assert.Contains(t, get(t, h, escaped), `href="`+escaped+`/ruok"`, path)
	}
}
