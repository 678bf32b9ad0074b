package admin

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/monitor/status"
	"zebu/internal/security/audit"
	"zebu/internal/security/origin"
	"zebu/internal/text/terminal"
	"zebu/proto/adminaction"
	"zebu/server/httpaccess"
)

// reply is the result of a command. If body is nil, the answer is a JSON object that contains data,
// the name of the command and err.
type reply struct {
	code   int // 0 means 200
	data   object
	err    string // null in JSON if empty
	header map[string]string
	body   io.ReadCloser // sent unchanged
	// recorded is true if the audit log has the result already.
	recorded bool
}

// request is the HTTP request for a command.
type request struct {
	*http.Request
	w     http.ResponseWriter
	visit *httpaccess.Visit
}

type command struct {
	names          []string // the first one is the primary name
	method         string   // GET if empty
	noServingCheck bool     // works even if the server does not serve clients
	need           httpaccess.Need
	audit          audit.Operation // its name in the audit log, if it is logged
	mutates        bool            // is refused if the Origin header names another server
	run            func(*commands, *request) reply
}

// open is the need of ZooKeeper's commands that show no data, secret or client.
const open = httpaccess.Nothing

// table contains all commands in the order of their primary names.
var table = []*command{
	{names: []string{"configuration", "conf", "config"}, need: open, run: configuration},
	{
		names:   []string{"connection_stat_reset", "crst"},
		mutates: true,
		need:    httpaccess.Diagnostics,
		run:     connectionStatReset,
	},
	{names: []string{"connections", "cons"}, need: httpaccess.Diagnostics, run: connections},
	{names: []string{"dirs"}, need: open, run: dirs},
	{names: []string{"dump"}, need: httpaccess.Diagnostics, run: dump},
	orderCommand("end_session", adminaction.EndSession),
	{
		names:          []string{"environment", "env", "envi"},
		noServingCheck: true,
		need:           open,
		run:            environment,
	},
	{
		names:          []string{"get_trace_mask", "gtmk"},
		noServingCheck: true,
		need:           open,
		run:            getTraceMask,
	},
	{names: []string{"hash"}, need: open, run: hash},
	{
		names: []string{"initial_configuration", "icfg"},
		need:  httpaccess.Diagnostics,
		run:   initialConfiguration,
	},
	{names: []string{"is_read_only", "isro"}, need: open, run: isReadOnly},
	{names: []string{"last_snapshot", "lsnp"}, need: open, run: lastSnapshot},
	{names: []string{"leader", "lead"}, need: open, run: leader},
	orderCommand("lift_limit", adminaction.LiftLimit),
	{names: []string{"monitor", "mntr"}, noServingCheck: true, need: open, run: monitor},
	{
		names:   []string{"move_leader"},
		method:  http.MethodPost,
		need:    httpaccess.Administration,
		audit:   audit.MoveLeader,
		mutates: true,
		run:     moveLeader,
	},
	{
		names:   []string{"observer_connection_stat_reset", "orst"},
		mutates: true,
		need:    httpaccess.Diagnostics,
		run:     observerStatReset,
	},
	{names: []string{"observers", "obsr"}, need: open, run: observers},
	{names: []string{"orders"}, need: httpaccess.Orders, audit: audit.ListOrders, run: listOrders},
	{
		names:   []string{"restore", "rest"},
		method:  http.MethodPost,
		need:    httpaccess.Administration,
		audit:   audit.Restore,
		mutates: true,
		run:     restore,
	},
	{names: []string{"ruok"}, need: open, run: ruok},
	{names: []string{"server_stats", "srvr"}, need: open, run: serverStats},
	orderCommand("set_limit", adminaction.SetLimit),
	{
		names:          []string{"set_trace_mask", "stmk"},
		noServingCheck: true,
		mutates:        true,
		need:           httpaccess.Diagnostics,
		run:            setTraceMask,
	},
	{
		names:   []string{"shed_connections", "shed"},
		method:  http.MethodPost,
		need:    httpaccess.Administration,
		audit:   audit.Shed,
		mutates: true,
		run:     shedConnections,
	},
	{
		names:   []string{"snapshot", "snap"},
		need:    httpaccess.Administration,
		audit:   audit.Snapshot,
		mutates: true,
		run:     snapshot,
	},
	{
		names:   []string{"stat_reset", "srst"},
		mutates: true,
		need:    httpaccess.Diagnostics,
		run:     statReset,
	},
	{names: []string{"stats", "stat"}, need: open, run: stats},
	{
		names:          []string{"system_properties", "sysp"},
		noServingCheck: true,
		need:           httpaccess.Diagnostics,
		run:            systemProperties,
	},
	{names: []string{"voting_view"}, need: open, run: votingView},
	{names: []string{"watch_summary", "wchs"}, need: open, run: watchSummary},
	{names: []string{"watches", "wchc"}, need: httpaccess.Diagnostics, run: watches},
	{names: []string{"watches_by_path", "wchp"}, need: httpaccess.Diagnostics, run: watchesByPath},
	{names: []string{"zabstate"}, noServingCheck: true, need: open, run: zabState},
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
		Options: o,
		table:   slices.Clone(table),
		byName:  map[string][]*command{},
		slots:   make(chan struct{}, maxConcurrent),
		// ZooKeeper treats the interval for snapshots as microseconds.
		snapshotLimiter: &limiter{interval: interval / 1000},
		restoreLimiter:  &limiter{interval: interval},
	}
	if o.Level != nil {
		c.table = append(c.table, logLevelCommands...)
		slices.SortStableFunc(c.table, func(a, b *command) int {
			return strings.Compare(a.names[0], b.names[0])
		})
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
	out, name := c.run(&request{Request: r, w: w}, name)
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
		to := &deadlineWriter{w: w, rc: http.NewResponseController(w)}
		if _, err := io.Copy(to, out.body); err != nil {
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
	r.visit = newVisit(r.Request, cmd.audit)
	_ = r.visit.ReadEtcdUser(r.Request) // an invalid header names no user
	if refusal := refusalForWebPage(r.Request, c.Guard.Names); cmd.mutates && refusal != "" {
		c.Guard.Record(r.visit, audit.Failure)
		return reply{code: http.StatusForbidden, err: refusal}, name
	}
	if err := c.Guard.Admit(r.Context(), cmd.need, r.visit); err != nil {
		return refusalReply(err), name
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
	out := cmd.run(c, r)
	switch {
	case out.recorded:
	case out.err != "":
		c.Guard.Record(r.visit, audit.Failure)
	default:
		c.Guard.Record(r.visit, audit.Success)
	}
	return out, cmd.names[0]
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

// refusalForWebPage returns why a request may not change anything, or "" if no page of another
// server can have caused it.
func refusalForWebPage(r *http.Request, names []string) string {
	switch {
	case !origin.Allowed(r, nil) && !origin.IsSameOrigin(r, names):
		return "Requests from web pages (with an Origin header) may not change anything"
	case origin.MayBeForeignLink(r, names):
		advice := "Use the link in this server's list of commands, or a program such as curl"
		if !origin.IsOwnHost(r.Host, names) {
			advice += ". For the link to work, add this host name to " + conf.HostNamesKey
		}
		return "Another web site may have caused this request, so it may not change anything. " +
			advice
	}
	return ""
}
