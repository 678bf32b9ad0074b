package server

import (
	"context"
	"errors"
	"fmt"

	"zebu/internal/access/limit"
	"zebu/internal/incident"
	"zebu/internal/orders"
	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/replica"
)

// Orders implements [optional.OrderTaker].
func (s *Server) Orders() orders.List {
	r := s.state.RLock()
	defer s.state.RUnlock()
	return r.Orders().Current(s.env.Clock().Wall, func(id proto.SessionID) bool {
		_, exists := r.Sessions().Timeout(id)
		return exists
	})
}

// SessionOf implements [optional.OrderTaker].
func (s *Server) SessionOf(path string) (proto.SessionID, error) {
	r := s.state.RLock()
	defer s.state.RUnlock()
	node := r.Tree().Lookup(path)
	if node == nil {
		return 0, fmt.Errorf("%s does not exist", incident.Quote(path))
	}
	if _, exists := r.Sessions().Timeout(node.Owner()); !exists {
		return 0, fmt.Errorf("%s is not an ephemeral node. The holder of a lock usually owns the "+
			"child with the lowest number", incident.Quote(path))
	}
	return node.Owner(), nil
}

// Order implements [optional.OrderTaker].
func (s *Server) Order(
	ctx context.Context, req orders.Request, by audit.Caller,
) (orders.Answer, error) {
	call, err := s.call(ctx, replica.Call{Kind: replica.Order, Text: orders.Encode(req)})
	if err != nil {
		return orders.Answer{}, errOrderUnconfirmed
	}
	a, err := orders.Decode[orders.Answer](call.Text)
	switch warning := limit.Warning(a); {
	case err != nil:
		return a, fmt.Errorf("the leader's response: %w", err)
	case a.Refusal != "" && warning != "":
		return a, errors.New(a.Refusal + ". " + warning)
	case a.Refusal != "":
		return a, errors.New(a.Refusal)
	case !req.DryRun:
		s.env.Incidents.Record(describeOrder(req, by))
	}
	return a, nil
}

var errOrderUnconfirmed = errors.New("no leader confirmed the admin action, but it may still " +
	"take effect. Check the ensemble with 'zebu status', and retry")

func describeOrder(req orders.Request, by audit.Caller) incident.Event {
	in := incident.Event{
		Kind:    incident.Order,
		Routine: true,
		Text:    "an administrator",
		Facts:   map[string]string{"action": string(req.Action), "target": req.Target()},
	}
	if by.User != "" {
		in.Text, in.Users = incident.Quote(by.User), []string{by.User}
	}
	if by.IP != "" {
		in.Text += " at " + by.IP
	}
	switch req.Action {
	case orders.SetLimit:
		in.Text += fmt.Sprintf(" limited %v to %v, for %s",
			req.Client, req.Rates, incident.Span(req.For))
	case orders.LiftLimit:
		in.Text += fmt.Sprintf(" removed the rate limit for %v", req.Client)
	case orders.EndSession:
		in.Session = req.Session.String()
		in.Text += " requested termination of session " + in.Session
	}
	return in
}
