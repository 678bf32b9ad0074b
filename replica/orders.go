package replica

import (
	"fmt"
	"slices"

	"zebu/internal/orders"
	"zebu/proto"
	"zebu/replica/internal/conns"
	"zebu/replica/internal/etcdcalls"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/requests"
)

// This file carries out the administrators' orders; see package orders.
//
// The order to end a session cuts its client off, as a fault of the network would: each server that
// has applied it closes the session's connections without an answer. The session then expires in
// the ordinary way. So no lease is cut short, and a client that learns of the expiry finds its
// ephemeral nodes gone.

// appliedOrders are the orders in the tree.
type appliedOrders struct {
	orders.List
	data string // of the znode
}

// Orders returns the administrators' orders. The caller must hold the state lock.
func (r *Replica) Orders() orders.List { return r.orders.List }

// isCutOff reports whether a session is to end, and has not ended yet.
func (r *Replica) isCutOff(s proto.SessionID) bool { return r.orders.Ends(s) && r.sessionExists(s) }

// cutOff closes a connection of such a session.
func (x exclusive) cutOff(c *conns.Conn) {
	c.Refusal = "an administrator was terminating the session"
	x.conns.Close(c)
}

// obeyOrders reads the orders from the tree, and closes the connections of sessions that are to
// end.
func (x exclusive) obeyOrders() {
	var data []byte
	tree := x.state.Tree
	if n := tree.Lookup(orders.Path); n != nil && slices.Equal(tree.ACL(n), orders.ACL()) {
		data = n.Data()
	}
	if string(data) == x.orders.data {
		return
	}
	x.orders = appliedOrders{data: string(data)}
	if list, err := orders.Decode[orders.List](x.orders.data); err == nil {
		x.orders.List = list
	}
	for _, s := range x.orders.Sessions {
		if c := x.conns.OfSession(s); c != nil {
			x.cutOff(c)
		}
	}
}

// adminActions passes an admin action to the leader, and finds the members that would not enforce
// it. The Replica plans and enforces the action, because a standalone server does that too.
type adminActions struct{ *memberState }

// order handles a call of the kind Order on a member.
func (a adminActions) order(c *etcdcalls.Call) {
	switch {
	case a.r.mode == leading:
		a.r.order(c, a.whoIgnoresOrders())
	case a.r.mode == forwarding && !a.peers.Has(a.leaderID, extension.Orders):
		c.Text = orders.Encode(orders.Answer{
			Refusal: fmt.Sprintf("server %d, which this server follows, does not support admin "+
				"actions: it runs ZooKeeper or zebu up to 0.3.0, or it is an observer master. "+
				"Use a voter, and restart an old leader so that another server leads", a.leaderID),
		})
		a.r.kv.Finish(c, nil)
	default:
		a.r.call(c)
	}
}

// whoIgnoresOrders returns an answer with the members that are not known to obey.
func (a adminActions) whoIgnoresOrders() (answer orders.Answer) {
	ids := a.leader.links.IDs()
	committed, newest := a.leader.Configs()
	for _, s := range slices.Concat(committed.Members, newest.Members) {
		ids = append(ids, s.ID)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		switch {
		case id == a.o.ID, a.peers.Has(id, extension.Orders):
		case a.peers.Knows(id) && a.leader.links.Has(id):
			answer.NotObeying = append(answer.NotObeying, id)
		default:
			answer.Unknown = append(answer.Unknown, id)
		}
	}
	return answer
}

// order plans the request of a call, which is answered when that is applied on the caller's server.
func (r *Replica) order(c *etcdcalls.Call, a orders.Answer) {
	var awaited proto.Zxid
	before := r.proposed
	if err := r.planRequest(c.Text, &a); err != nil {
		a.Refusal = err.Error()
	} else if r.proposed > before {
		awaited = r.proposed
	}
	c.Text = orders.Encode(a)
	r.kv.FinishAfter(c, awaited)
}

// These keep an answer far below the size of a packet.
const maxPathsInAnswer, maxPathBytes = 3, 4096

func (r *Replica) planRequest(text string, a *orders.Answer) error {
	req, err := orders.Decode[orders.Request](text)
	if err != nil {
		return err
	}
	switch req.Action {
	case orders.SetLimit:
		a.Until = r.now.Wall + req.For
	case orders.EndSession:
		timeout, exists := r.planning.sessions.Timeout(req.Session)
		if !exists {
			return fmt.Errorf("session %v does not exist, or is a local session", req.Session)
		}
		node := r.state.Tree.Lookup(req.Path)
		if req.Path != "" && (node == nil || node.Owner() != req.Session) {
			return fmt.Errorf("session %v no longer owns that znode", req.Session)
		}
		// A member that is down is no obstacle. At worst it returns, and prolongs the session.
		if len(a.NotObeying) > 0 {
			return fmt.Errorf("session %v can be terminated only if all members enforce "+
				"admin actions", req.Session)
		}
		a.Timeout = proto.Millis(timeout)
		a.Paths, a.Ephemerals = r.state.Tree.SomeEphemerals(req.Session, maxPathsInAnswer)
		a.Paths = slices.DeleteFunc(a.Paths, func(p string) bool { return len(p) > maxPathBytes })
	}
	list, err := r.currentOrders().With(req, r.now.Wall)
	if err != nil || req.DryRun {
		return err
	}
	return r.planOrders(list)
}

func (r *Replica) currentOrders() orders.List {
	return r.planning.orders.Current(r.now.Wall, r.sessionExists)
}

// dropOldOrders removes the limits that are over and the sessions that have ended.
func (r *Replica) dropOldOrders() {
	if list := r.currentOrders(); list.Len() < r.planning.orders.Len() {
		_ = r.planOrders(list) // if that fails, the old orders stay, and have no effect
		r.planning.orders = list
	}
}

// planOrders plans the transaction that makes list the data of the znode.
func (r *Replica) planOrders(list orders.List) error {
	plan := func(op proto.OpCode, body interface{ Append([]byte) []byte }) proto.ErrCode {
		req := requests.Request{Op: op, Body: body.Append(nil), IDs: []proto.ID{{Scheme: "super"}}}
		return errorOfTxn(r.plan(nil, 0, 0, &req))
	}
	data := []byte(orders.Encode(list))
	create := &proto.CreateRequest{Path: orders.Path, Data: data, ACL: orders.ACL()}
	remove := &proto.PathVersion{Path: orders.Path, Version: -1}
	var code proto.ErrCode
	switch {
	case list.Len() == 0:
		code = plan(proto.OpDelete, remove)
	case r.planning.orders.Len() > 0:
		set := &proto.SetDataRequest{Path: orders.Path, Data: data, Version: -1}
		code = plan(proto.OpSetData, set)
	default:
		code = plan(proto.OpCreate, create)
	}
	if code == proto.ErrNodeExists { // a client has created it under another leader
		code = plan(proto.OpDelete, remove)
		if code == proto.OK {
			code = plan(proto.OpCreate, create)
		}
	}
	if code != proto.OK {
		return fmt.Errorf("the leader cannot write %s: %w", orders.Path, code)
	}
	r.planning.orders = list
	return nil
}

// errorOfTxn returns the code in an error transaction, and otherwise OK.
func errorOfTxn(txn []byte) proto.ErrCode {
	var hdr proto.TxnHeader
	d := proto.NewDecoder(txn)
	hdr.Decode(&d)
	if hdr.Type != proto.OpError {
		return proto.OK
	}
	return proto.ErrCode(d.Int32())
}
