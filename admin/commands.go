package admin

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"zebu/internal/origin"
	"zebu/internal/terminal"
	"zebu/status"
)

// reply is the result of a command. If body is nil, the answer is a JSON object that contains data,
// the name of the command and err.
type reply struct {
	code   int // 0 means 200
	data   object
	err    string // null in JSON if empty
	header map[string]string
	body   io.ReadCloser // sent unchanged
}

// request is the HTTP request for a command.
type request struct {
	*http.Request
	w http.ResponseWriter
}

type command struct {
	names          []string // the first one is the primary name
	method         string   // GET if empty
	noServingCheck bool     // works even if the server does not serve clients
	auth           bool     // requires an identity with all permissions on the root node
	mutates        bool     // is refused if the Origin header names another server
	run            func(*commands, *request) reply
}

// table contains all commands in the order of their primary names.
var table = []*command{
	{names: []string{"configuration", "conf", "config"}, run: configuration},
	{names: []string{"connection_stat_reset", "crst"}, mutates: true, run: connectionStatReset},
	{names: []string{"connections", "cons"}, run: connections},
	{names: []string{"dirs"}, run: dirs},
	{names: []string{"dump"}, run: dump},
	{names: []string{"environment", "env", "envi"}, noServingCheck: true, run: environment},
	{names: []string{"get_trace_mask", "gtmk"}, noServingCheck: true, run: getTraceMask},
	{names: []string{"hash"}, run: hash},
	{names: []string{"initial_configuration", "icfg"}, run: initialConfiguration},
	{names: []string{"is_read_only", "isro"}, run: isReadOnly},
	{names: []string{"last_snapshot", "lsnp"}, run: lastSnapshot},
	{names: []string{"leader", "lead"}, run: leader},
	{names: []string{"monitor", "mntr"}, noServingCheck: true, run: monitor},
	{names: []string{"observer_connection_stat_reset", "orst"}, mutates: true, run: observerStatReset},
	{names: []string{"observers", "obsr"}, run: observers},
	{names: []string{"restore", "rest"}, method: http.MethodPost, auth: true, mutates: true, run: restore},
	{names: []string{"ruok"}, run: ruok},
	{names: []string{"server_stats", "srvr"}, run: serverStats},
	{names: []string{"set_trace_mask", "stmk"}, noServingCheck: true, mutates: true, run: setTraceMask},
	{names: []string{"snapshot", "snap"}, auth: true, mutates: true, run: snapshot},
	{names: []string{"stat_reset", "srst"}, mutates: true, run: statReset},
	{names: []string{"stats", "stat"}, run: stats},
	{names: []string{"system_properties", "sysp"}, noServingCheck: true, run: systemProperties},
	{names: []string{"voting_view"}, run: votingView},
	{names: []string{"watch_summary", "wchs"}, run: watchSummary},
	{names: []string{"watches", "wchc"}, run: watches},
	{names: []string{"watches_by_path", "wchp"}, run: watchesByPath},
	{names: []string{"zabstate"}, noServingCheck: true, run: zabState},
}

// commands is the handler for all commands.
type commands struct {
	Options
	table           []*command
	byName          map[string][]*command // more than one command if they differ in the method
	slots           chan struct{}         // semaphore for maxConcurrent commands
	snapshotLimiter *limiter
	restoreLimiter  *limiter
}

func newCommands(o Options) *commands {
	interval := o.RateInterval
	if interval == 0 {
		interval = 5 * time.Minute
	}
	c := &commands{
		Options: o, table: slices.Clone(table), byName: map[string][]*command{}, slots: make(chan struct{}, maxConcurrent),
		// ZooKeeper treats the interval for snapshots as microseconds.
		snapshotLimiter: &limiter{interval: interval / 1000}, restoreLimiter: &limiter{interval: interval},
	}
	if o.Level != nil {
		c.table = append(c.table, logLevelCommands...)
		slices.SortStableFunc(c.table, func(a, b *command) int { return strings.Compare(a.names[0], b.names[0]) })
	}
	for _, cmd := range c.table {
		for _, name := range cmd.names {
			c.byName[name] = append(c.byName[name], cmd)
		}
	}
	return c
}

// ServeHTTP implements http.Handler.
func (c *commands) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	deadline := time.Now().Add(answerTimeout)
	rc := http.NewResponseController(w)
	_ = rc.SetReadDeadline(deadline) // some ResponseWriters of tests do not support it
	_ = rc.SetWriteDeadline(deadline)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut:
	case http.MethodTrace:
		w.WriteHeader(http.StatusForbidden)
		return
	default:
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	name := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, c.CommandURL), "/")
	if name == "" {
		c.index(w)
		return
	}
	c.answer(w, r, name)
}

// index writes a list of links to all commands.
func (c *commands) index(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	base := escapePath(c.CommandURL)
	var last string
	for _, cmd := range c.table {
		if name := cmd.names[0]; name != last {
			_, _ = fmt.Fprintf(w, "<a href=\"%s/%s\">%s</a>\n<br/>\n", base, name, name)
			last = name
		}
	}
}

// answer runs a command and sends its result.
func (c *commands) answer(w http.ResponseWriter, r *http.Request, name string) {
	out, name := c.run(&request{r, w}, name)
	if out.body != nil {
		defer func() { _ = out.body.Close() }()
	}
	// A snapshot or a restore can take longer than the deadline that ServeHTTP has set.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(answerTimeout))
	h := w.Header()
	for k, v := range out.header {
		h[k] = []string{v} // set directly, because Set would change the case of the names
	}
	if out.code == 0 {
		out.code = http.StatusOK
	}
	if out.body != nil {
		h.Set("Content-Type", "application/octet-stream")
		w.WriteHeader(out.code)
		if _, err := io.Copy(&deadlineWriter{w: w, rc: http.NewResponseController(w)}, out.body); err != nil {
			c.Log.Warn("AdminServer: cannot send a snapshot", zap.Error(err))
		}
		return
	}
	out.data.set("command", name)
	if out.err != "" {
		out.data.set("error", out.err)
	} else if !slices.ContainsFunc(out.data, func(f field) bool { return f.name == "error" }) {
		out.data.set("error", nil)
	}
	h.Set("Content-Type", "application/json")
	w.WriteHeader(out.code)
	_, _ = w.Write(terminal.Printable(appendJSON(nil, out.data, "")))
}

// run runs a command. It returns the result and the command's name for the answer: the primary
// name, or the name in the request if the command was not run.
func (c *commands) run(r *request, name string) (reply, string) {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	cmd, methodAllowed := c.find(name, method)
	if cmd == nil {
		return reply{err: "Unknown command: " + name}, name
	}
	if !cmd.noServingCheck && !c.Report.Server().Serving {
		return reply{err: status.ErrNotServing}, name
	}
	if cmd.mutates && !origin.Allowed(r.Request, nil) && !origin.IsSameOrigin(r.Request, c.Names) {
		return reply{code: http.StatusForbidden,
			err: "Requests from web pages (with an Origin header) may not change anything"}, name
	}
	if cmd.auth {
		if refused := c.authorize(r); refused != nil {
			return *refused, name
		}
	}
	if !methodAllowed {
		return reply{code: http.StatusMethodNotAllowed, err: "Method not allowed"}, name
	}
	select {
	case c.slots <- struct{}{}:
		defer func() { <-c.slots }()
	case <-r.Context().Done():
		return reply{code: http.StatusServiceUnavailable, err: r.Context().Err().Error()}, name
	}
	return cmd.run(c, r), cmd.names[0]
}

// find returns the command with this name and reports whether it accepts the method. It returns nil
// if there is no such command.
func (c *commands) find(name, method string) (cmd *command, methodAllowed bool) {
	for _, cmd = range c.byName[name] {
		if method == cmp.Or(cmd.method, http.MethodGet) {
			return cmd, true
		}
	}
	return cmd, false
}

// authorize checks the header "Authorization: scheme data". It returns nil if the identity has all
// permissions on the root node, and the error reply otherwise.
func (c *commands) authorize(r *request) *reply {
	header := r.Header.Get("Authorization")
	if header == "" {
		return &reply{code: http.StatusUnauthorized, err: "Auth info is missing for the command"}
	}
	scheme, data, _ := strings.Cut(header, " ")
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	// The connection itself identifies the client, so these schemes need no data.
	byConnection := scheme == "ip" || scheme == "x509"
	if err != nil || strings.Contains(data, " ") || data == "" && !byConnection {
		return &reply{code: http.StatusUnauthorized, err: "Not authenticated"}
	}
	known, allowed := c.checkRootACL(r, scheme, data, remote.Addr().Unmap())
	switch {
	case !known:
		return &reply{code: http.StatusUnauthorized, err: "Not authenticated"}
	case !allowed:
		return &reply{code: http.StatusForbidden, err: "Not authorized"}
	}
	return nil
}
