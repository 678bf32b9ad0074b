package conns

import (
	"errors"
	"fmt"
	"slices"

	"zebu/watch"
)

// CheckInvariants checks the consistency of the table. The caller must have finished handling its
// last input. serving says that the replica has a leader, or is read-only.
func (t *Table) CheckInvariants(serving bool) error {
	return errors.Join(t.checkSlots(), t.checkUnfinishedWrites(), t.checkSuspension(serving))
}

// checkSlots checks that the slots and bySession contain the same connections. It also checks that
// a free slot has no watches, whose events would go to its next client.
func (t *Table) checkSlots() error {
	open := 0
	for i, c := range t.slots {
		id := watch.ConnID(i)
		if c == nil {
			continue
		}
		open++
		switch {
		case c.ID != id || !c.open || c.disconnected:
			return fmt.Errorf("slot %d has a connection that does not belong there", id)
		case t.bySession[c.Session] != c:
			return fmt.Errorf("session %v has another connection than that of slot %d", c.Session,
				id)
		case c.local && t.locals == nil:
			return fmt.Errorf("local session %v can never expire", c.Session)
		}
	}
	if open != len(t.bySession) || open+len(t.free)+len(t.unswept) != len(t.slots) {
		return fmt.Errorf("of %d slots, %d are open, %d free and %d unswept; %d sessions have one",
			len(t.slots), open, len(t.free), len(t.unswept), len(t.bySession))
	}
	for _, id := range t.free {
		if t.slots[id] != nil || t.reader.Watches.Count(id) > 0 {
			return fmt.Errorf("slot %d is free, but has a connection or watches", id)
		}
	}
	return nil
}

// checkUnfinishedWrites checks that each write that a connection waits for is in exactly one queue.
// Otherwise the connection would hang, or a read would overtake a write.
func (t *Table) checkUnfinishedWrites() error {
	inQueue := make([]int, len(t.slots))
	for i := range t.pending.len() {
		p := t.pending.at(i)
		if i > 0 && p.zxid < t.pending.at(i-1).zxid {
			return fmt.Errorf("a write waits for %v behind one for %v", p.zxid,
				t.pending.at(i-1).zxid)
		}
		if p.conn != nil && p.conn.open {
			inQueue[p.conn.ID]++
		}
	}
	for c := range t.All {
		queued := inQueue[c.ID] + len(c.syncs) + len(c.awaitingLeader)
		if c.submitted-c.completed != uint64(queued) {
			return fmt.Errorf("session %v submitted %d writes and completed %d, but %d are queued",
				c.Session, c.submitted, c.completed, queued)
		}
		if n := len(c.queue); n > 0 && c.queue[n-1].after > c.submitted {
			return fmt.Errorf("a read of session %v waits for a write that was never sent",
				c.Session)
		}
	}
	return nil
}

// checkSuspension checks that a server that does not serve has connections only during a
// suspension. It also checks that no request in awaitingLeader and no held output can be left
// unsent forever.
func (t *Table) checkSuspension(serving bool) error {
	suspended := t.suspension.active
	switch {
	case suspended && serving:
		return errors.New("service is suspended while the replica serves")
	case suspended && !t.keepsClients:
		return errors.New("service is suspended without fast failover")
	case !suspended && !serving && len(t.bySession) > 0:
		return errors.New("a client is connected to a replica that does not serve")
	case !suspended && len(t.deferred) > 0:
		return errors.New("a handshake waits for the end of a suspension that is over")
	}
	for c := range t.All {
		switch {
		case c.heldOutput != nil && !slices.Contains(t.withHeldOutput, c):
			return fmt.Errorf("the held output of session %v would never be sent", c.Session)
		case len(c.awaitingLeader) > 0 && !suspended:
			return fmt.Errorf("the unsettled writes of session %v would never be sent", c.Session)
		case c.lease.isWanted != slices.Contains(t.leaseRequests.wanted, c):
			return fmt.Errorf("session %v is wrong about its request for a lease", c.Session)
		}
	}
	return nil
}
