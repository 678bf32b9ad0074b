package admin

import (
	"net/http"
	"strings"
	"time"

	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/server/clientlimit"
	"zebu/server/httpaccess"
)

// This file has the commands that limit a client or end a session. ZooKeeper does not have them.

func orderCommand(name string, action adminaction.Action) *command {
	return &command{
		names:          []string{name},
		method:         http.MethodPost,
		noServingCheck: true, // an order waits for the end of an election
		need:           httpaccess.Orders,
		audit:          audit.Operation(action),
		mutates:        true,
		run:            func(c *commands, r *request) reply { return giveOrder(c, r, action) },
	}
}

func giveOrder(c *commands, r *request, action adminaction.Action) reply {
	query := r.URL.Query()
	var path string
	if strings.HasPrefix(query.Get("session"), "/") {
		path = query.Get("session")
		owner, err := c.Node.SessionOf(path)
		if err != nil {
			return reply{code: http.StatusConflict, err: err.Error()}
		}
		query.Set("session", owner.String())
	}
	req, err := clientlimit.ParseRequest(action, query.Get)
	if err != nil {
		return reply{code: http.StatusBadRequest, err: err.Error()}
	}
	req.Path, r.visit.Event.Target = path, req.Target()
	if query.Has("dry_run") {
		req.DryRun, r.visit.Event.Operation = true, ""
	}
	a, err := c.Node.AdminAction(r.Context(), req, r.visit.Caller())
	if err != nil {
		return reply{code: http.StatusConflict, err: err.Error()}
	}
	if action == adminaction.EndSession {
		return reply{data: describeEnding(req.Session, a)}
	}
	data := describeLimit(adminaction.Limit{Client: req.Client, Rates: req.Rates, Until: a.Until})
	data.set("notObeying", serverIDs(a.NotObeying))
	data.set("unknown", serverIDs(a.Unknown))
	return reply{data: data}
}

func describeEnding(s proto.SessionID, a adminaction.Answer) object {
	var paths list
	for _, path := range a.Paths {
		paths = append(paths, path)
	}
	return object{
		{"session", s.String()},
		{"timeout", int64(a.Timeout)},
		{"ephemerals", a.Ephemerals},
		{"paths", paths},
		{"unknown", serverIDs(a.Unknown)},
	}
}

func serverIDs(ids []proto.ServerID) (out list) {
	for _, id := range ids {
		out = append(out, int64(id))
	}
	return out
}

func listOrders(c *commands, _ *request) reply {
	var limits, sessions list
	all := c.Node.AdminActions()
	for _, l := range all.Limits {
		limits = append(limits, describeLimit(l))
	}
	for _, s := range all.Sessions {
		sessions = append(sessions, s.String())
	}
	// 'zebu end-session' asks several times a second, so only refusals are logged.
	return reply{data: object{{"limits", limits}, {"sessions", sessions}}, recorded: true}
}

// describeLimit leaves out the fields that are not set.
func describeLimit(l adminaction.Limit) (out object) {
	add := func(isSet bool, name string, value any) {
		if isSet {
			out.set(name, value)
		}
	}
	add(l.Address != "", "address", l.Address)
	add(l.Identity != "", "identity", l.Identity)
	add(l.Requests > 0, "requestsPerSecond", l.Requests)
	add(l.Bytes > 0, "bytesPerSecond", l.Bytes)
	add(l.Until > 0, "until", time.UnixMilli(int64(l.Until)).UTC().Format(time.RFC3339))
	return out
}
