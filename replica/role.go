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
	if r.opt.LocalSessions {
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

// stopServing closes all connections and drops all unfinished requests. It is unknown whether they
// will be committed, and clients get no answer. The state remains.
func (r *Replica) stopServing() {
	r.role, r.epochStart = idle, 0
	r.stopEtcd()
	for _, c := range r.conns {
		if c != nil {
			r.closeConn(c)
		}
	}
	for _, v := range r.leaderRequests.revalidations {
		r.closeConn(v.conn)
	}
	for _, d := range r.newRevalidations {
		r.closeConn(d.conn)
	}
	r.newRevalidations = nil
	r.leaderRequests.clear()
	r.pending.clear()
	clear(r.runnable)
	r.runnable = r.runnable[:0]
	r.planner, r.tracker, r.locals, r.past = nil, nil, nil, pastSessions{}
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

// replaceState takes over the state of another replica, which must not be used after that. There
// must be no connections.
func (r *Replica) replaceState(o *Replica) {
	r.tree, r.table = o.tree, o.table
	r.applied, r.fuzzyUntil = o.applied, o.fuzzyUntil
	r.digests, r.digestError = o.digests, o.digestError
	r.kv.replaceWith(&o.kv, o.applied)
	r.startAutoCompact()
	r.counts.DigestMismatches += o.counts.DigestMismatches
}
