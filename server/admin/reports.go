package admin

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/internal/monitor/traffic"
	"zebu/internal/text/terminal"
	"zebu/server/httpaccess"
)

// reports serves zebu's own reports about clients, on the AdminServer and on the client ports of
// 'zebu etcd'. They need neither a leader nor a loop that runs.
type reports struct {
	node   Node
	report *status.Report
	// view returns an error if the visitor gets no answer at all.
	view  func(*http.Request, *httpaccess.Visit) (httpaccess.View, error)
	slots chan struct{} // semaphore for maxConcurrent requests
}

// mount adds the routes.
func (h *reports) mount(mux *http.ServeMux) {
	h.slots = make(chan struct{}, maxConcurrent)
	mux.Handle("GET "+traffic.Path, h.handler(trafficOf(h.node, h.report)))
	mux.Handle("GET "+journal.Path, h.handler(eventsOf(h.node)))
}

func addReports(mux *http.ServeMux, o Options) {
	h := &reports{node: o.Node, report: o.Report}
	h.view = func(r *http.Request, v *httpaccess.Visit) (httpaccess.View, error) {
		if err := o.Guard.Admit(r.Context(), httpaccess.Reports, v); err != nil {
			return httpaccess.View{}, err
		}
		if o.NoSnapshot {
			return httpaccess.View{Znodes: errNoSnapshot, Keys: errNoSnapshot}, nil
		}
		return o.Guard.View(r.Context(), v), nil
	}
	h.mount(mux)
}

var (
	errNoSnapshot = errors.New("admin.snapshot.enabled is false")
	errNoKeysHere = errors.New(
		"the JSON gateway is disabled on this address (--enable-grpc-gateway=false)")
)

// EtcdReports returns the handler for zebu's reports on the ports of the etcd API. Those check
// certificates, hosts and origins themselves. servesKeys is false if clients get no keys there.
func EtcdReports(
	node Node, report *status.Report, g *httpaccess.Guard, servesKeys bool,
) http.Handler {
	h, mux := &reports{node: node, report: report}, http.NewServeMux()
	h.view = func(r *http.Request, v *httpaccess.Visit) (httpaccess.View, error) {
		view := g.ViewAtEtcdPort(r.Context(), v)
		if view.Keys == nil && !servesKeys {
			view.Keys = errNoKeysHere
		}
		return view, nil
	}
	h.mount(mux)
	answer := func(_ *http.Request, view httpaccess.View) (any, error) {
		members := report.Roster()
		// While etcd's users are enabled, MemberList needs one too.
		if view.Keys == nil || errors.Is(view.Keys, errNoKeysHere) {
			return members, nil
		}
		// A member without keys knows no users, and 'zebu status' must still find the way out.
		if r := members.Remains; r == nil || !r.LacksKeys || members.Member(members.Self) == nil {
			return nil, forbidden{view.Keys}
		}
		if members.Remains.HasAuth {
			members.Members = []memberinfo.Member{*members.Member(members.Self)}
			members.Summary, _, _ = strings.Cut(members.Summary, "\n")
		}
		return members, nil
	}
	mux.Handle("GET /zebu"+memberinfo.Path, h.handler(answer))
	return mux
}

// reportFunc returns what a visitor may see of a report, or why the request is not valid.
type reportFunc func(*http.Request, httpaccess.View) (any, error)

// forbidden is the error of a [reportFunc] if the visitor may see no part of the report.
type forbidden struct{ error }

// handler sends a report as JSON, and an error as one line of text.
func (h *reports) handler(answer reportFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		rc, deadline := http.NewResponseController(w), time.Now().Add(answerTimeout)
		_, _ = rc.SetReadDeadline(deadline), rc.SetWriteDeadline(deadline) // see commands.ServeHTTP
		text, refusal := h.encode(r, answer)
		if refusal.err != "" {
			http.Error(w, terminal.Line(refusal.err), refusal.code)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(append(terminal.Printable(text), '\n'))
	}
}

func (h *reports) encode(r *http.Request, answer reportFunc) (text []byte, refusal reply) {
	select {
	case h.slots <- struct{}{}:
		defer func() { <-h.slots }()
	case <-r.Context().Done():
		return nil, reply{code: http.StatusServiceUnavailable, err: r.Context().Err().Error()}
	}
	v := newVisit(r, "")
	_ = v.ReadEtcdUser(r) // an invalid header names no user
	view, err := h.view(r, v)
	if err != nil {
		return nil, refusalReply(err)
	}
	data, err := answer(r, view)
	if _, ok := errors.AsType[forbidden](err); ok {
		return nil, reply{code: http.StatusForbidden, err: err.Error()}
	}
	if err != nil {
		return nil, reply{code: http.StatusBadRequest, err: err.Error()}
	}
	if text, err = json.Marshal(data); err != nil {
		return nil, reply{code: http.StatusInternalServerError, err: err.Error()}
	}
	return text, reply{}
}

func eventsOf(node Node) reportFunc {
	return func(r *http.Request, view httpaccess.View) (any, error) {
		q, err := journal.ParseQuery(r.URL.Query())
		if err != nil {
			return nil, err
		}
		answer := node.Journal().Answer(node.ID(), q, view.Znodes, view.Keys)
		answer.HideSessions(view.Sessions)
		return answer, nil
	}
}
