package replica

import "zebu/proto"

// reaper is the leader's state for the removal of containers and TTL nodes.
type reaper struct {
	checkAt  proto.Millis
	due      []string   // paths that the last check has found and that are not removed yet
	removeAt int64      // time of the next removal, in microseconds
	last     proto.Zxid // the zxid of the last removal
}

// removeDue looks for empty containers and expired TTL nodes once every ReapInterval. It removes
// what it finds one by one, at most ReapPerMinute a minute.
func (r *Replica) removeDue() {
	now := int64(r.now.Mono) * 1000
	if len(r.reap.due) == 0 {
		if r.now.Mono < r.reap.checkAt || r.applied < r.reap.last {
			return // the tree still contains nodes whose removal is planned
		}
		r.reap.checkAt = r.now.Mono + r.opt.ReapInterval
		r.reap.due = r.tree.Reapable(r.now.Wall, r.opt.MaxNeverUsed, r.opt.ReapPerCheck, nil)
		r.reap.removeAt = max(r.reap.removeAt, now)
	}
	for len(r.reap.due) > 0 && r.reap.removeAt <= now {
		body := proto.PathRequest{Path: r.reap.due[0]}
		r.reap.due = r.reap.due[1:]
		r.plan(nil, 0, 0, &Request{Op: proto.OpDeleteContainer, Body: body.Append(nil)})
		r.reap.last = r.proposed
		if r.opt.ReapPerMinute > 0 {
			r.reap.removeAt += 60_000_000 / int64(r.opt.ReapPerMinute)
		}
	}
}

// Reap removes containers and TTL nodes like [Replica.Tick], and does nothing else.
func (r *Replica) Reap() {
	if r.role == leading && r.now.Mono >= r.expiryPausedUntil {
		r.removeDue()
	}
}

// Reap removes containers and TTL nodes like [Member.Tick], and does nothing else.
func (m *Member) Reap() {
	if m.leader == nil || !m.leader.Transferring() {
		m.r.Reap()
	}
}

// ReapAt returns when [Replica.Reap] next has work to do. ok is false if that is not this server's
// task.
func (r *Replica) ReapAt() (at proto.Millis, ok bool) {
	if len(r.reap.due) > 0 {
		return proto.Millis(r.reap.removeAt / 1000), r.role == leading
	}
	return r.reap.checkAt, r.role == leading
}
