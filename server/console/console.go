// Package console implements the web console on the AdminServer's port (docs/console.md).
//
// The page is in the directory web and needs no build step. It calls the server with POST requests
// to api/NAME, with JSON in both directions. Even reads use POST, because browsers then always send
// the header Origin. The calls are private to the page and may change with each release.
//
// The package works only while it answers a request. The page keeps the history for the graphs.
// Lists and searches read an image of the tree, without a lock. Changes and watches use a client
// session inside the process, so that ACLs, quotas and the audit log apply to them.
// So the console has no code on the write path. The history and restores read the server's files,
// with the code of 'zebu history' and 'zebu restore'.
package console

import (
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"net/http"
	"path"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/server"
	"zebu/server/httpaccess"
)

const (
	pageSize    = 200     // entries of a list in one answer
	pageBytes   = 1 << 20 // a list ends early after this many bytes
	maxCalls    = 4       // calls that run at the same time; others wait
	maxReports  = 8       // the same for calls that wait for other members
	maxStreams  = 8       // streams of changes; others are refused
	callTimeout = 30 * time.Second
	maxBody     = 64 << 10 // bytes of a request, without the data that it stores
)

// policy allows only the console's own files. It also makes browsers refuse to parse strings as
// HTML, so stored data cannot become markup.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'"

//go:embed web
var web embed.FS

// contentTypes replaces the system's table, which is wrong for scripts on some machines.
var contentTypes = map[string]string{
	".html": "text/html",
	".css":  "text/css",
	".js":   "text/javascript",
	".svg":  "image/svg+xml",
}

// Options are the settings of [New].
type Options struct {
	Server *server.Server
	Config *conf.Config
	Log    *zap.Logger
	Guard  *httpaccess.Guard
	Dial   client.DialFunc  // connects to the client ports of the other members
	Etcd   *grpc.ClientConn // nil if the server has no etcd API
}

type console struct {
	Options
	calls, uploads, reports, history, streams chan struct{} // semaphores
	jobs, runningJob                          chan struct{} // semaphores
	peers                                     peerCache
	others                                    *http.Client // for the AdminServers of the other members
	othersWithCert                            *http.Client // the same, with this server's certificate
}

// request is a call of the page.
type request struct {
	*http.Request
	ctx   context.Context   // has the etcd token, if there is one
	ids   []proto.ID        // nil if the user has not signed in
	view  httpaccess.View   // is set for the access reports
	visit *httpaccess.Visit // is set for the access giveOrders
}

// New returns the handler of the console. It serves the page at /.
func New(o Options) http.Handler {
	c := &console{
		Options:    o,
		calls:      make(chan struct{}, maxCalls),
		uploads:    make(chan struct{}, maxCalls),
		streams:    make(chan struct{}, maxStreams),
		reports:    make(chan struct{}, maxReports),
		history:    make(chan struct{}, 1),
		jobs:       make(chan struct{}, maxJobs),
		runningJob: make(chan struct{}, 1),
	}
	c.others, c.othersWithCert = c.newOthersClient(false), c.newOthersClient(true)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{file...}", serveFile)
	for name, h := range map[string]http.HandlerFunc{
		"overview":      call(c, public, c.overview),
		"traffic":       call(c, reports, c.traffic),
		"events":        call(c, reports, c.events),
		"signin":        call(c, reports, c.signIn),
		"signin/help":   call(c, reports, c.signInHelp),
		"sessions":      call(c, sessions, c.sessions),
		"session":       call(c, sessions, c.session),
		"order/check":   call(c, giveOrders, c.checkOrders),
		"order/limit":   call(c, giveOrders, c.order(adminaction.SetLimit)),
		"order/lift":    call(c, giveOrders, c.order(adminaction.LiftLimit)),
		"order/end":     call(c, giveOrders, c.order(adminaction.EndSession)),
		"znode/check":   call(c, readZnodes, c.check),
		"znode/list":    call(c, readZnodes, c.listZnodes),
		"znode/search":  call(c, readZnodes, c.searchZnodes),
		"znode/get":     call(c, readZnodes, c.getZnode),
		"znode/create":  call(c, writeZnodes, c.createZnode),
		"znode/set":     call(c, writeZnodes, c.setZnode),
		"znode/delete":  call(c, writeZnodes, c.deleteZnode),
		"znode/acl":     call(c, writeZnodes, c.setACL),
		"znode/history": jobCall(c, readZnodes, c.znodeHistory),
		"znode/restore": jobCall(c, writeZnodes, c.restoreZnodes),
		"znode/changes": c.stream(readZnodes, c.watchZnodes),
		"etcd/signin":   call(c, signInEtcd, c.signInToEtcd),
		"etcd/check":    call(c, readKeys, c.check),
		"etcd/list":     call(c, readKeys, c.listKeys),
		"etcd/get":      call(c, readKeys, c.getKey),
		"etcd/put":      call(c, writeKeys, c.putKey),
		"etcd/delete":   call(c, writeKeys, c.deleteKey),
		"etcd/history":  jobCall(c, readKeys, c.keyHistory),
		"etcd/restore":  jobCall(c, writeKeys, c.restoreKeys),
		"etcd/changes":  c.stream(readKeys, c.watchKeys),
	} {
		mux.Handle("POST /api/"+name, h)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rc := http.NewResponseController(w)
		_ = rc.SetReadDeadline(time.Now().Add(callTimeout))
		_ = rc.SetWriteDeadline(time.Now().Add(2 * callTimeout))
		w.Header().Set("Content-Security-Policy", policy)
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		mux.ServeHTTP(w, withPlainDigest(r))
	})
}

func serveFile(w http.ResponseWriter, r *http.Request) {
	name := cmp.Or(r.PathValue("file"), "index.html")
	content, err := web.ReadFile("web/" + name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", contentTypes[path.Ext(name)]+"; charset=utf-8")
	_, _ = w.Write(content)
}

// call returns the handler of a call with one answer.
func call[In any](c *console, a access, run func(*request, *In) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, hr *http.Request) {
		ctx, cancel := context.WithTimeout(hr.Context(), callTimeout)
		defer cancel()
		r, slots := &request{Request: hr, ctx: ctx}, c.calls
		if a == reports || a == sessions || a == giveOrders {
			slots = c.reports
		}
		// Large requests and responses are in memory only while they have a slot. Small ones are
		// transferred without one, so that a slow browser does not delay others.
		var in In
		isLarge := a.writes() && (hr.ContentLength < 0 || hr.ContentLength > maxBody)
		if isLarge {
			slots = c.uploads
		}
		err := c.authorize(r, a)
		if err == nil && !isLarge {
			err = decode(w, r, maxBody, &in)
		}
		if err != nil {
			writeError(w, err)
			return
		}
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			writeError(w, ctx.Err())
			return
		}
		release := sync.OnceFunc(func() { <-slots })
		defer release()
		if isLarge {
			err = decode(w, r, c.bodyLimit(&in), &in)
		}
		var out any
		if err == nil {
			out, err = run(r, &in)
		}
		if err != nil {
			release()
			writeError(w, err)
			return
		}
		writeJSON(releasingWriter{w, release}, http.StatusOK, out)
	}
}

// releasingWriter releases the slot of a call before it writes a small response.
type releasingWriter struct {
	http.ResponseWriter
	release func()
}

func (w releasingWriter) Write(response []byte) (int, error) {
	if len(response) <= maxBody {
		w.release()
	}
	return w.ResponseWriter.Write(response)
}

// bodyLimit returns the maximum size of a request. Only those with data may be large: a list can
// need many times more memory than its JSON.
func (c *console) bodyLimit(in any) int64 {
	switch in.(type) {
	case *znodeEdit, *keyEdit: // base64 is a third longer than the data
		return maxBody + 2*int64(max(c.Config.Limits.MaxBuffer, c.Config.Etcd.MaxRequest))
	}
	return maxBody
}

// accept checks the credentials of a request and decodes its body into in.
func (c *console) accept(w http.ResponseWriter, r *request, a access, in any) error {
	if err := c.authorize(r, a); err != nil {
		return err
	}
	return decode(w, r, maxBody, in)
}

func decode(w http.ResponseWriter, r *request, limit int64, in any) error {
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, limit)).Decode(in); err != nil {
		return fail(http.StatusBadRequest, "Invalid request: "+err.Error())
	}
	return nil
}

func writeJSON(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(v) // fails if the browser has disconnected
}
