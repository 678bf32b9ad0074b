package replica

import "zebu/proto"

// Apply applies a committed transaction. It changes the tree, triggers watches, and responds to the
// request if that came from a client of this server. An error means that the state is corrupt and
// the server must stop.
func (r *Replica) Apply(txn []byte) error { return r.locked().apply(txn, true) }

// apply applies a transaction. committed is false for a transaction of the tail, which may still be
// truncated. Clients and the audit log learn of such a transaction only when the server serves
// again.
func (x exclusive) apply(txn []byte, committed bool) error {
	var hdr proto.TxnHeader
	body, err := x.state.Decode(txn, &hdr)
	if err != nil {
		return err
	}
	if !committed {
		defer x.reports.Postpone(x.reports.Position(), hdr.Zxid)
	}
	x.conns.PrepareForTxn(&hdr)
	if hdr.Type == proto.OpCloseSession {
		x.reports.RecordSessionEnd(&hdr, x.state.Machine, x.mode == leading)
	}
	if err := x.changeState(&hdr, body, committed); err != nil {
		return err
	}
	x.sendEvents()
	switch x.mode {
	case leading:
		x.planning.planner.Applied(hdr.Zxid)
	case forwarding:
		x.conns.MatchForwarded(&hdr)
	}
	if committed && x.isRemoteWrite(&hdr) {
		x.counts.RemoteWrites++
	}
	x.conns.AnswerRequestsFor(&hdr)
	if hdr.Type == proto.OpCloseSession {
		x.endSession(hdr.ClientID)
	}
	// Reload the admin actions if their znode may have changed: the leader writes it without a
	// session, and a client can delete it under a leader that does not support them.
	if hdr.ClientID == 0 || (hdr.Type == proto.OpDelete && x.orders.Len() > 0) {
		x.enforceAdminActions()
	}
	return nil
}

// changeState applies a transaction to the tree, the sessions and the etcd keys, without any output
// for clients. Replaying the log at startup needs only this part of apply.
func (x exclusive) changeState(hdr *proto.TxnHeader, body []byte, committed bool) error {
	previous := x.state.Applied
	if err := x.state.Apply(hdr, body); err != nil {
		return err
	}
	err := x.kv.Apply(hdr, previous, committed)
	if err != nil {
		// The server is about to stop, and must not report a zxid that its etcd keys lack.
		x.state.Applied = previous
	}
	return err
}

// sendEvents triggers the watches for the last change of the tree, and records the change for
// metrics and service discovery.
func (x exclusive) sendEvents() {
	res := &x.state.Result
	x.reports.ExpectChanges(len(res.Changes))
	for i := range res.Changes {
		change := &res.Changes[i]
		x.reports.AddChange(change, x.conns.Notify(change))
	}
	x.reports.AddResult(res)
}

// isRemoteWrite reports whether a transaction is a write of another server's client.
func (r *Replica) isRemoteWrite(hdr *proto.TxnHeader) bool {
	isOwn := r.standalone || hdr.ClientID == 0 || hdr.ClientID == r.kv.Session()
	isSession := hdr.Type == proto.OpCreateSession || hdr.Type == proto.OpCloseSession
	return !isOwn && !isSession && r.conns.OfSession(hdr.ClientID) == nil
}

// endSession releases this server's state for a session that the last transaction has closed. It
// also records the deleted ephemeral nodes for the audit log.
func (x exclusive) endSession(s proto.SessionID) {
	if x.opt.Audit {
		x.reports.AddDeletedEphemerals(s, &x.state.Result)
	}
	if x.mode == leading {
		x.planning.sessions.End(s)
	}
	x.conns.EndSession(s)
}

// HasReadyRequests reports whether queued requests can be answered without another transaction: a
// sync with no outstanding write, or a read whose preceding writes are applied. The caller then
// calls [Replica.AnswerReadyRequests].
func (r *Replica) HasReadyRequests() bool { return r.conns.HasReadyRequests() }

// AnswerReadyRequests responds to the queued syncs and reads that no longer wait for a write.
func (r *Replica) AnswerReadyRequests() { r.locked().conns.AnswerReadyRequests() }
