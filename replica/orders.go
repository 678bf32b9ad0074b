package replica

import (
	"fmt"
	"slices"

	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/replica/internal/conns"
	"zebu/replica/internal/requests"
)

// This file plans and enforces admin actions (rate limits and session termination). Package
// adminaction defines them; "order" is their older name.
//
// To terminate a session, each server closes the session's connections without a response, as if
// the network had failed. The session then expires normally. So no session lease is cut short, and
// a client that learns of the expiry finds its ephemeral nodes already deleted.

// appliedAdminActions is the decoded content of the znode that stores the admin actions.
type appliedAdminActions struct {
	adminaction.List
	data string // the znode's data, from which List was decoded
}

// AdminActions returns the admin actions in force. The caller must hold the state lock.
func (r *Replica) AdminActions() adminaction.List { return r.orders.List }

// isBeingTerminated reports whether an admin action to terminate session s is in force, and s has
// not expired yet.
func (r *Replica) isBeingTerminated(s proto.SessionID) bool {
	return r.orders.Ends(s) && r.sessionExists(s)
}

// closeTerminated closes c, because an administrator is terminating its session.
func (x exclusive) closeTerminated(c *conns.Conn) {
	c.Refusal = "an administrator was terminating the session"
	x.conns.Close(c)
}

// enforceAdminActions reloads the admin actions from the tree if they have changed, and closes the
// connections of the sessions that they terminate.
func (x exclusive) enforceAdminActions() {
	var data []byte
	tree := x.state.Tree
	n := tree.Lookup(adminaction.Path)
	if n != nil && slices.Equal(tree.ACL(n), adminaction.ACL()) {
		data = n.Data()
	}
	if string(data) == x.orders.data {
		return
	}
	x.orders = appliedAdminActions{data: string(data)}
	if list, err := adminaction.Decode[adminaction.List](x.orders.data); err == nil {
		x.orders.List = list
	}
	for _, s := range x.orders.Sessions {
		if c := x.conns.OfSession(s); c != nil {
			x.closeTerminated(c)
		}
	}
}

// adminActions is the protocol that passes an admin action to the leader, and finds the members
// that would not enforce it. Planning and enforcing are methods of Replica, because a standalone
// server needs them too.
type adminActions struct{ *memberState }

// route plans an admin action on the leader, or forwards it there. A learner rejects the action if
// its leader does not support admin actions.
func (a adminActions) route(c *Call) {
	switch {
	case a.r.mode == leading:
		a.r.planAdminCall(c, a.findNonEnforcingMembers())
	case a.r.mode == forwarding && !a.peers.Has(a.leaderID, proto.ExtAdminActions):
		c.Admin.Answer = adminaction.Answer{
			Refusal: fmt.Sprintf("server %d, which this server follows, does not support admin "+
				"actions: it runs ZooKeeper, or it is an observer master. "+
				"Use a voter, and restart a ZooKeeper leader so that another server leads",
				a.leaderID),
		}
		a.r.kv.Finish(c, nil)
	default:
		a.r.Call(c)
	}
}

// findNonEnforcingMembers returns the initial response to an admin action. It lists the members
// that do not enforce admin actions (NotObeying), and those for which that is unknown (Unknown).
func (a adminActions) findNonEnforcingMembers() (answer adminaction.Answer) {
	ids := a.leader.links.IDs()
	committed, newest := a.leader.Configs()
	for _, s := range slices.Concat(committed.Members, newest.Members) {
		ids = append(ids, s.ID)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		switch {
		case id == a.o.ID, a.peers.Has(id, proto.ExtAdminActions):
		case a.peers.Knows(id) && a.leader.links.Has(id):
			answer.NotObeying = append(answer.NotObeying, id)
		default:
			answer.Unknown = append(answer.Unknown, id)
		}
	}
	return answer
}

// planAdminCall plans the admin action in c, adds the result to the initial response a, and stores
// that response in c. If a transaction was planned, the call finishes only when the client's own
// server has applied it.
func (r *Replica) planAdminCall(c *Call, a adminaction.Answer) {
	var awaited proto.Zxid
	before := r.proposed
	if err := r.planAdminRequest(c.Admin, &a); err != nil {
		a.Refusal = err.Error()
	} else if r.proposed > before {
		awaited = r.proposed
	}
	c.Admin.Answer = a
	r.kv.FinishAfter(c, awaited)
}

// The response to an EndSession action lists at most maxPathsInAnswer of the session's ephemeral
// nodes, and omits any path longer than maxPathBytes. That keeps it far below the maximum packet
// size.
const maxPathsInAnswer, maxPathBytes = 3, 4096

// planAdminRequest validates an admin action, and plans it unless it is a dry run. It adds the
// details of the result to a.
func (r *Replica) planAdminRequest(action *AdminAction, a *adminaction.Answer) error {
	if action.Malformed != nil {
		return action.Malformed
	}
	req := action.Request
	switch req.Action {
	case adminaction.SetLimit:
		a.Until = r.now.Wall + req.For
	case adminaction.EndSession:
		timeout, exists := r.planning.sessions.Timeout(req.Session)
		if !exists {
			return fmt.Errorf("session %v does not exist, or is a local session", req.Session)
		}
		node := r.state.Tree.Lookup(req.Path)
		if req.Path != "" && (node == nil || node.Owner() != req.Session) {
			return fmt.Errorf("session %v no longer owns that znode", req.Session)
		}
		// A member that is down does not block the action. At worst, it restarts without support
		// for admin actions, and keeps the session alive.
		if len(a.NotObeying) > 0 {
			return fmt.Errorf("session %v can be terminated only if all members enforce "+
				"admin actions", req.Session)
		}
		a.Timeout = proto.Millis(timeout)
		a.Paths, a.Ephemerals = r.state.Tree.SomeEphemerals(req.Session, maxPathsInAnswer)
		a.Paths = slices.DeleteFunc(a.Paths, func(p string) bool { return len(p) > maxPathBytes })
	}
	list, err := r.activeAdminActions().With(req, r.now.Wall)
	if err != nil || req.DryRun {
		return err
	}
	return r.planAdminActionsWrite(list)
}

// activeAdminActions returns the admin actions, including those that are only planned. It omits
// expired rate limits, and terminations of sessions that have ended.
func (r *Replica) activeAdminActions() adminaction.List {
	return r.planning.orders.Current(r.now.Wall, r.sessionExists)
}

// dropExpiredAdminActions plans a transaction that removes the stored admin actions that are no
// longer active, if there are any.
func (r *Replica) dropExpiredAdminActions() {
	if list := r.activeAdminActions(); list.Len() < r.planning.orders.Len() {
		_ = r.planAdminActionsWrite(list) // if this fails, the entries stay but have no effect
		r.planning.orders = list
	}
}

// planAdminActionsWrite plans the transaction that stores list in the znode for admin actions. An
// empty list deletes the znode.
func (r *Replica) planAdminActionsWrite(list adminaction.List) error {
	plan := func(op proto.OpCode, body interface{ Append([]byte) []byte }) proto.ErrCode {
		req := requests.Request{Op: op, Body: body.Append(nil), IDs: []proto.ID{{Scheme: "super"}}}
		return errorOfTxn(r.plan(nil, 0, 0, &req))
	}
	data := []byte(adminaction.Encode(list))
	create := &proto.CreateRequest{Path: adminaction.Path, Data: data, ACL: adminaction.ACL()}
	remove := &proto.PathVersion{Path: adminaction.Path, Version: -1}
	var code proto.ErrCode
	switch {
	case list.Len() == 0:
		code = plan(proto.OpDelete, remove)
	case r.planning.orders.Len() > 0:
		set := &proto.SetDataRequest{Path: adminaction.Path, Data: data, Version: -1}
		code = plan(proto.OpSetData, set)
	default:
		code = plan(proto.OpCreate, create)
	}
	if code == proto.ErrNodeExists { // a client created the znode under an older leader
		code = plan(proto.OpDelete, remove)
		if code == proto.OK {
			code = plan(proto.OpCreate, create)
		}
	}
	if code != proto.OK {
		return fmt.Errorf("the leader cannot write %s: %w", adminaction.Path, code)
	}
	r.planning.orders = list
	return nil
}

// errorOfTxn returns the error code of an error transaction, and OK for any other transaction.
func errorOfTxn(txn []byte) proto.ErrCode {
	var hdr proto.TxnHeader
	d := proto.NewDecoder(txn)
	hdr.Decode(&d)
	if hdr.Type != proto.OpError {
		return proto.OK
	}
	return proto.ErrCode(d.Int32())
}
