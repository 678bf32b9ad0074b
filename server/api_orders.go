package server

import (
	"context"
	"errors"
	"fmt"

	"zebu/internal/monitor/journal"
	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/replica"
	"zebu/server/clientlimit"
)

// AdminActions implements admin.Node.
func (s *Server) AdminActions() adminaction.List {
	r := s.state.RLock()
	defer s.state.RUnlock()
	return r.AdminActions().Current(s.env.Clock().Wall, func(id proto.SessionID) bool {
		_, exists := r.Sessions().Timeout(id)
		return exists
	})
}

// SessionOf implements admin.Node.
func (s *Server) SessionOf(path string) (proto.SessionID, error) {
	r := s.state.RLock()
	defer s.state.RUnlock()
	node := r.Tree().Lookup(path)
	if node == nil {
		return 0, fmt.Errorf("%s does not exist", journal.Quote(path))
	}
	if _, exists := r.Sessions().Timeout(node.Owner()); !exists {
		return 0, fmt.Errorf("%s is not an ephemeral node. The holder of a lock usually owns the "+
			"child with the lowest number", journal.Quote(path))
	}
	return node.Owner(), nil
}

// AdminAction implements admin.Node.
func (s *Server) AdminAction(
	ctx context.Context, req adminaction.Request, by audit.Caller,
) (adminaction.Answer, error) {
	action := &replica.AdminAction{Request: req}
	if _, err := s.call(ctx, replica.Call{Admin: action}); err != nil {
		return adminaction.Answer{}, errOrderUnconfirmed
	}
	a := action.Answer
	switch warning := clientlimit.Warning(a); {
	case a.Refusal != "" && warning != "":
		return a, errors.New(a.Refusal + ". " + warning)
	case a.Refusal != "":
		return a, errors.New(a.Refusal)
	case !req.DryRun:
		s.env.Journal.Record(describeOrder(req, by))
	}
	return a, nil
}

var errOrderUnconfirmed = errors.New("no leader confirmed the admin action, but it may still " +
	"take effect. Check the ensemble with 'zebu status', and retry")

func describeOrder(req adminaction.Request, by audit.Caller) journal.Event {
	in := journal.Event{
		Kind:    journal.Order,
		Routine: true,
		Text:    "an administrator",
		Facts:   map[string]string{"action": string(req.Action), "target": req.Target()},
	}
	if by.User != "" {
		in.Text, in.Users = journal.Quote(by.User), []string{by.User}
	}
	if by.IP != "" {
		in.Text += " at " + by.IP
	}
	switch req.Action {
	case adminaction.SetLimit:
		in.Text += fmt.Sprintf(" limited %v to %v, for %s",
			req.Client, req.Rates, journal.Span(req.For))
	case adminaction.LiftLimit:
		in.Text += fmt.Sprintf(" removed the rate limit for %v", req.Client)
	case adminaction.EndSession:
		in.Session = req.Session.String()
		in.Text += " requested termination of session " + in.Session
	}
	return in
}
