package expiry

import (
	"zebu/proto"
	"zebu/replica/internal/state"
)

// ReapOptions say how often containers and TTL nodes are removed.
type ReapOptions struct {
	Interval     proto.Millis // the time between two scans of the tree
	MaxNeverUsed proto.Millis // age at which a never-used container is removed; 0 means never
	PerCheck     int          // the most nodes that one scan selects for removal
	PerMinute    int          // the most removals in a minute; 0 means no limit
}

// Reaper looks for empty containers and expired TTL nodes, and spreads their removals over time.
type Reaper struct {
	opt               ReapOptions
	nextScanAt        proto.Millis
	due               []string   // paths from the last scan that Due has not returned yet
	nextRemovalMicros int64      // monotonic time of the next removal
	last              proto.Zxid // the last planned removal; no scan runs until it is applied
}

// NewReaper returns the reaper of a new leader.
func NewReaper(opt ReapOptions, now proto.Millis) Reaper {
	return Reaper{opt: opt, nextScanAt: now + opt.Interval}
}

// Due returns the paths to remove now. planned is the last planned zxid, and the caller must plan
// one transaction per path directly after it. now is monotonic time, and wall is Unix time.
func (r *Reaper) Due(s *state.Machine, planned proto.Zxid, now, wall proto.Millis) []string {
	micros := int64(now) * 1000
	if len(r.due) == 0 {
		if now < r.nextScanAt || s.Applied < r.last {
			return nil // too early, or a scan would find nodes whose removal is already planned
		}
		r.nextScanAt = now + r.opt.Interval
		r.due = s.Tree.Reapable(wall, r.opt.MaxNeverUsed, r.opt.PerCheck, nil)
		r.nextRemovalMicros = max(r.nextRemovalMicros, micros)
	}
	n := 0
	for n < len(r.due) && r.nextRemovalMicros <= micros {
		n++
		r.last = planned + proto.Zxid(n)
		if r.opt.PerMinute > 0 {
			r.nextRemovalMicros += 60_000_000 / int64(r.opt.PerMinute)
		}
	}
	paths := r.due[:n]
	r.due = r.due[n:]
	return paths
}

// Wake returns when Due next has work to do.
func (r *Reaper) Wake() proto.Millis {
	if len(r.due) > 0 {
		return proto.Millis(r.nextRemovalMicros / 1000)
	}
	return r.nextScanAt
}
