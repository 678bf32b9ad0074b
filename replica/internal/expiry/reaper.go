package expiry

import (
	"zebu/proto"
	"zebu/replica/internal/state"
)

// ReapOptions say how often containers and TTL nodes are removed.
type ReapOptions struct {
	Interval     proto.Millis // the time between two scans of the tree
	MaxNeverUsed proto.Millis // the age at which a container that never had children is removed
	PerCheck     int          // the maximum number of nodes that one scan finds
	PerMinute    int          // the most removals in a minute; 0 means all at once
}

// Reaper looks for empty containers and expired TTL nodes, and spreads their removals over time.
type Reaper struct {
	opt      ReapOptions
	checkAt  proto.Millis // when the next scan is due
	due      []string     // paths that the last search has found and that are not removed yet
	removeAt int64        // time of the next removal, in microseconds
	last     proto.Zxid   // the zxid of the last planned removal
}

// NewReaper returns the reaper of a new leader.
func NewReaper(opt ReapOptions, now proto.Millis) Reaper {
	return Reaper{opt: opt, checkAt: now + opt.Interval}
}

// Due returns the paths to remove now. planned is the last planned zxid, and the caller must plan
// one transaction per path directly after it.
func (r *Reaper) Due(s *state.Machine, planned proto.Zxid, now, wall proto.Millis) []string {
	micros := int64(now) * 1000
	if len(r.due) == 0 {
		if now < r.checkAt || s.Applied < r.last {
			return nil // the tree still contains nodes whose removal is planned
		}
		r.checkAt = now + r.opt.Interval
		r.due = s.Tree.Reapable(wall, r.opt.MaxNeverUsed, r.opt.PerCheck, nil)
		r.removeAt = max(r.removeAt, micros)
	}
	n := 0
	for n < len(r.due) && r.removeAt <= micros {
		n++
		r.last = planned + proto.Zxid(n)
		if r.opt.PerMinute > 0 {
			r.removeAt += 60_000_000 / int64(r.opt.PerMinute)
		}
	}
	paths := r.due[:n]
	r.due = r.due[n:]
	return paths
}

// Wake returns when Due next has work to do.
func (r *Reaper) Wake() proto.Millis {
	if len(r.due) > 0 {
		return proto.Millis(r.removeAt / 1000)
	}
	return r.checkAt
}
