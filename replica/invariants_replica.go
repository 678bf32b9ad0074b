package replica

import (
	"errors"
	"fmt"
	"slices"

	"zebu/watch"
)

// checkInvariants checks the replica of a member; see [Member.CheckInvariants].
func (r *Replica) checkInvariants() error {
	return errors.Join(
		r.checkRoleState(),
		r.checkSlots(),
		r.checkUnfinishedWrites(),
		r.checkSuspension(),
		r.checkKeySpace(),
	)
}

// checkRoleState checks that the replica has the state of its role, and of no other.
func (r *Replica) checkRoleState() error {
	leads, toLeader := r.role == leading, &r.leaderRequests
	awaitsLeader := len(toLeader.packets) > 0 || len(toLeader.revalidations) > 0
	switch {
	case (r.planner != nil) != leads || (r.tracker != nil) != leads:
		return fmt.Errorf("the planner and the session tracker do not fit role %d", r.role)
	case r.role != forwarding && awaitsLeader:
		return fmt.Errorf("requests wait for a leader in role %d", r.role)
	case !leads && len(r.newRevalidations) > 0:
		return fmt.Errorf("a client waits for a quorum in role %d", r.role)
	case leads && r.applied > r.proposed:
		return fmt.Errorf("%v is applied, but only %v is planned", r.applied, r.proposed)
	case !leads:
		return nil
	}
	for id := range r.table.All {
		if _, tracked := r.tracker.Timeout(id); !tracked {
			return fmt.Errorf("session %v can never expire", id)
		}
	}
	return nil
}

// checkSlots checks that the slots and the index by session have the same connections, and that a
// slot is free only when its watches are gone. The next client would get their events.
func (r *Replica) checkSlots() error {
	open := 0
	for i, c := range r.conns {
		id := watch.ConnID(i)
		if c == nil {
			continue
		}
		open++
		switch {
		case c.ID != id || !c.open || c.disconnected:
			return fmt.Errorf("slot %d has a connection that does not belong there", id)
		case r.bySession[c.Session] != c:
			return fmt.Errorf("session %v has another connection than that of slot %d", c.Session, id)
		case c.local && r.locals == nil:
			return fmt.Errorf("local session %v can never expire", c.Session)
		}
	}
	if open != len(r.bySession) || open+len(r.free)+len(r.unswept) != len(r.conns) {
		return fmt.Errorf("of %d slots, %d are open, %d free and %d unswept; %d sessions have one",
			len(r.conns), open, len(r.free), len(r.unswept), len(r.bySession))
	}
	for _, id := range r.free {
		if r.conns[id] != nil || r.watches.Count(id) > 0 {
			return fmt.Errorf("slot %d is free, but has a connection or watches", id)
		}
	}
	return nil
}

// checkUnfinishedWrites checks that each write that a connection waits for is in exactly one queue.
// Otherwise the connection would hang, or a read would overtake a write.
func (r *Replica) checkUnfinishedWrites() error {
	inQueue := make([]int, len(r.conns))
	for i := range r.pending.len() {
		p := r.pending.at(i)
		if i > 0 && p.zxid < r.pending.at(i-1).zxid {
			return fmt.Errorf("a write waits for %v behind one for %v", p.zxid, r.pending.at(i-1).zxid)
		}
		if p.conn != nil && p.conn.open {
			inQueue[p.conn.ID]++
		}
	}
	for c := range r.Conns {
		queued := inQueue[c.ID] + len(c.kept)
		if c.submitted-c.completed != uint64(queued) {
			return fmt.Errorf("session %v has submitted %d writes and completed %d, but %d are queued",
				c.Session, c.submitted, c.completed, queued)
		}
		if n := len(c.queue); n > 0 && c.queue[n-1].after > c.submitted {
			return fmt.Errorf("a read of session %v waits for a write that was never sent", c.Session)
		}
	}
	return nil
}

// checkSuspension checks that connections stay without a role only during a suspension, and that
// nothing is kept or held that no later step would send.
func (r *Replica) checkSuspension() error {
	suspended := r.suspension.active
	switch {
	case suspended && r.role != idle:
		return fmt.Errorf("service is suspended in role %d", r.role)
	case suspended && !r.keepsClients:
		return errors.New("service is suspended without fast failover")
	case !suspended && r.role == idle && len(r.bySession) > 0:
		return errors.New("a client is connected to a replica that does not serve")
	case !suspended && len(r.revalidateLater) > 0:
		return errors.New("a handshake waits for the end of a suspension that is over")
	}
	for c := range r.Conns {
		switch {
		case c.held != nil && !slices.Contains(r.holders, c):
			return fmt.Errorf("the held output of session %v would never be sent", c.Session)
		case len(c.kept) > 0 && !suspended:
			return fmt.Errorf("the kept writes of session %v would never be sent", c.Session)
		case c.lease.listed != slices.Contains(r.leases.wanted, c):
			return fmt.Errorf("session %v is wrong about its request for a lease", c.Session)
		}
	}
	return nil
}

// checkKeySpace checks the etcd key space and its open calls.
func (r *Replica) checkKeySpace() error {
	k := &r.kv
	hasLeader := r.role == leading || r.role == forwarding
	openCalls := len(k.asks) + len(k.readers) + len(k.waitingForZxid) + len(k.leaseAnswers)
	switch {
	case k.lessor != nil && r.role != leading:
		return fmt.Errorf("etcd's leases expire in role %d", r.role)
	case !hasLeader && openCalls+len(k.pendingKeepAlives) > 0:
		return errors.New("an etcd call waits for a role that has ended")
	case hasLeader && k.store != nil && len(k.waiting) > 0:
		return errors.New("the replica serves, but its key space lacks transactions")
	case hasLeader && r.EtcdApplied() > max(r.applied, r.epochStart):
		return fmt.Errorf("the key space has %v, the tree only %v", r.EtcdApplied(), r.applied)
	}
	return nil
}
