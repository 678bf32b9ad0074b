package replica

import (
	"slices"

	"zebu/proto"
	"zebu/session"
	"zebu/znode"
)

// Lead makes a standalone server plan writes, after the last zxid applied. All known sessions start
// with their full timeouts. Ephemeral nodes whose session does not exist are deleted
// (docs/protocol/files.md#snapshots).
func (r *Replica) Lead() error {
	for _, s := range r.orphans() {
		// As in ZooKeeper, there is no transaction for this. So if there were any such nodes
		// ([Counts].Orphans), the caller must write a snapshot: later transactions in the log do
		// not fit the state on disk.
		r.tree.KillSession(s, r.applied)
	}
	r.standalone = true
	return r.lead(r.applied)
}

// lead makes the replica plan writes after the given zxid.
func (r *Replica) lead(after proto.Zxid) error {
	if err := r.prepareSessions(); err != nil {
		return err
	}
	r.role = leading
	r.planner = znode.NewPlanner(r.tree)
	r.planner.MaxNeverUsed = r.opt.MaxNeverUsed
	r.tracker = session.NewTracker(r.opt.Tick)
	if r.keepsClients {
		r.tracker.GrantLeases()
	}
	r.proposed, r.epochStart = after, after
	r.barrier = 0
	r.reap = reaper{checkAt: r.now.Mono + r.opt.ReapInterval}
	for id, timeout := range r.table.All {
		r.tracker.Track(id, timeout, r.now.Mono)
	}
	return r.serveEtcd()
}

// prepareSessions prepares the replica for new sessions: their ids, which come from one sequence as
// long as the server runs, and the expiry of local sessions.
func (r *Replica) prepareSessions() (err error) {
	if r.opt.LocalSessions && r.locals == nil {
		r.locals = session.NewTracker(r.opt.Tick)
	}
	if r.ids == nil {
		r.ids, err = session.NewIDs(r.opt.ServerID, r.now.Wall, r.opt.Znode.ExtendedTypes)
	}
	return err
}

// startForwarding makes the replica forward writes to the leader, in the epoch that begins with the
// given zxid.
func (r *Replica) startForwarding(beginning proto.Zxid) error {
	if err := r.prepareSessions(); err != nil {
		return err
	}
	r.role, r.epochStart = forwarding, beginning
	return r.serveEtcd()
}

// startReadOnly serves the state of this server without a leader, to clients that accept that
// (docs/protocol/sessions.md#read-only-mode).
func (r *Replica) startReadOnly() error {
	if err := r.prepareSessions(); err != nil {
		return err
	}
	r.role = readOnly
	return nil
}

// stopServing ends the service of a role. It suspends the service for clients, or closes their
// connections. The state remains.
func (r *Replica) stopServing() {
	r.suspend()
	r.role, r.epochStart = idle, 0
	r.stopEtcd()
	r.revalidateLater = append(r.revalidateLater, r.leaderRequests.revalidations...)
	for _, p := range r.newRevalidations {
		r.revalidateLater = append(r.revalidateLater, revalidation{p.conn, p.receivedAt})
	}
	r.newRevalidations = nil
	r.leaderRequests.clear()
	r.planner, r.tracker, r.past = nil, nil, pastSessions{}
	if !r.suspension.active {
		r.closeClients()
	}
}

// closeClients closes all connections, and ends the local sessions and a suspension. It drops all
// unfinished requests. It is unknown whether they will be committed, and clients get no answer.
func (r *Replica) closeClients() {
	for _, c := range slices.Concat(r.conns, r.holders) {
		if c != nil && (c.open || c.held != nil) {
			r.closeConn(c)
		}
	}
	for _, v := range r.revalidateLater {
		r.closeConn(v.conn)
	}
	r.pending.clear()
	r.startLeases(false)
	r.suspension = suspension{}
	r.runnable, r.holders, r.revalidateLater, r.locals = nil, nil, nil, nil
}

// closeConn closes a connection without an answer.
func (r *Replica) closeConn(c *Conn) {
	r.emit(Output{Conn: c, Start: len(r.buf), End: len(r.buf), Close: true})
	r.Disconnect(c)
}

// orphans returns the sessions that own ephemeral nodes but do not exist, in order. An owner that
// encodes a time to live is not a session: the node was created with extendedTypesEnabled, and
// stays.
func (r *Replica) orphans() []proto.SessionID {
	var orphans []proto.SessionID
	for s := range r.tree.EphemeralOwners() {
		if _, ok := r.table.Timeout(s); !ok && !znode.EncodesTTL(s) {
			orphans = append(orphans, s)
		}
	}
	slices.Sort(orphans)
	r.counts.Orphans += int64(len(orphans))
	return orphans
}

// replaceState takes over the state of another replica, which must not be used after that. The
// replica must not serve. Connections that it has kept get no more output.
func (r *Replica) replaceState(o *Replica) {
	r.voidSuspension()
	r.tree, r.table = o.tree, o.table
	r.applied, r.loadedAt, r.fuzzyUntil = o.applied, o.loadedAt, o.fuzzyUntil
	r.digests, r.digestError = o.digests, o.digestError
	r.kv.replaceWith(&o.kv, o.applied)
	r.startAutoCompact()
	r.counts.DigestMismatches += o.counts.DigestMismatches
}
