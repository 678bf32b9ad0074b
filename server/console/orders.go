package console

import (
	"errors"
	"net/http"

	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/server/clientlimit"
	"zebu/server/httpaccess"
)

// authorizeOrders checks a call that limits a client or ends a session, and sets r.visit.
func (c *console) authorizeOrders(r *request) error {
	v := httpaccess.NewVisit(r.Request, audit.Console)
	v.Event.Target, r.visit = r.URL.Path, v
	_ = v.ReadEtcdUser(r.Request) // an invalid header names no user
	if _, err := c.needOf(r, writeZnodes); err != nil {
		c.Guard.Record(v, audit.Failure)
		return err
	}
	err := c.Guard.Admit(r.ctx, httpaccess.Orders, v)
	if refusal, isRefused := errors.AsType[*httpaccess.Refusal](err); isRefused {
		return notAuthorized("Not authorized: ", refusal)
	}
	return err
}

// checkOrders lets the page test the user's rights before it shows a form.
func (*console) checkOrders(*request, *struct{}) (any, error) {
	return map[string]string{"fencing": clientlimit.Fencing}, nil
}

type orderAnswer struct {
	Timeout proto.Millis `json:"timeout"` // of a session that ends
	Warning string       `json:"warning,omitempty"`
}

// order returns the call for an action. Its fields are those of [clientlimit.ParseRequest].
func (c *console) order(action adminaction.Action) func(*request, *map[string]string) (any, error) {
	return func(r *request, in *map[string]string) (any, error) {
		r.visit.Event = audit.Event{Operation: audit.Operation(action)}
		req, err := clientlimit.ParseRequest(action, func(key string) string { return (*in)[key] })
		if err != nil {
			c.Guard.Record(r.visit, audit.Failure)
			return nil, fail(http.StatusBadRequest, err.Error())
		}
		r.visit.Event.Target = req.Target()
		answer, err := c.Server.AdminAction(r.ctx, req, r.visit.Caller())
		if err != nil {
			c.Guard.Record(r.visit, audit.Failure)
			return nil, fail(http.StatusConflict, err.Error())
		}
		c.Guard.Record(r.visit, audit.Success)
		return orderAnswer{answer.Timeout, clientlimit.Warning(answer)}, nil
	}
}
