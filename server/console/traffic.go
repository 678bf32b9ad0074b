package console

import (
	"net/http"
	"slices"
	"time"

	"zebu/internal/monitor/traffic"
	"zebu/proto/adminaction"
)

// trafficRows is the length of each list of the busiest.
const trafficRows = 8

type trafficQuery struct {
	Past  bool // the peaks of the whole history, not only the current rates
	Order traffic.Order
}

type trafficAnswer struct {
	*traffic.Summary
	Busiest []traffic.Row       `json:"busiest"`
	Notes   []note              `json:"notes"`
	Limits  []adminaction.Limit `json:"limits,omitempty"`
}

// traffic returns who and what is busiest in the ensemble.
func (c *console) traffic(r *request, in *trafficQuery) (any, error) {
	if !slices.Contains(traffic.Orders, in.Order) {
		return nil, fail(http.StatusBadRequest, "Unknown sort order.")
	}
	if r.view.Znodes != nil && r.view.Keys != nil {
		if r.lacksCredentials() {
			return nil, errSignInForClients
		}
		return nil, r.view.Znodes
	}
	var since time.Duration
	if in.Past {
		since = traffic.History
		select { // the whole history of a busy ensemble needs tens of MiB
		case c.history <- struct{}{}:
			defer func() { <-c.history }()
		case <-r.ctx.Done():
			return nil, r.ctx.Err()
		}
	}
	self := serverName(c.Server.ID())
	others, notes := askOthers[traffic.Report](c, r, traffic.URLPath(since), traffic.MaxReportSize)
	own := c.Server.Traffic().Report(time.Now(), since)
	var reports []*traffic.Report
	for _, o := range slices.Insert(others, 0, answerOf[traffic.Report]{self, own}) {
		theirs := o.answer.Withheld
		o.answer.Server, o.answer.Withheld = o.server, nil
		o.answer.Restrict(r.view.Znodes, r.view.Keys)
		o.answer.HideSessions(r.view.Sessions)
		mergePolls(o.answer)
		notes = addNotes(addNotes(notes, "", o.answer.Withheld), o.server, theirs)
		reports = append(reports, o.answer)
	}
	summary := traffic.Summarize(reports, in.Order, trafficRows)
	out := trafficAnswer{Summary: summary, Busiest: summary.Busiest(in.Order), Notes: notes}
	// Limits name the clients of both APIs. The state of a server that hangs cannot be read.
	if r.view.Znodes == nil && c.Server.Server().Serving {
		out.Limits = c.Server.AdminActions().Limits
	}
	return out, nil
}

// mergePolls makes all srvr requests of an address one client. Each has its own connection, so the
// polls of consoles would fill the list.
func mergePolls(report *traffic.Report) {
	for _, interval := range append([]traffic.Interval{report.Now}, report.Past...) {
		for i := range interval.Flows {
			if f := &interval.Flows[i]; f.Op == "srvr" {
				f.Port = 0
			}
		}
	}
}
