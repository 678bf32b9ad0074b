package sim

import (
	"math"

	"zebu/proto"
)

// forcedEarlyCommit has the servers with early commit in every plan and scenario. Only tests set
// it.
var forcedEarlyCommit uint64

// drawEarlyCommit gives early commit to all servers in half of the plans, and to some in a quarter.
func (o *Options) drawEarlyCommit(r random) {
	o.earlyCommit |= [...]uint64{0, r.Uint64(), math.MaxUint64, math.MaxUint64}[r.intn(4)]
	// All followers or none are observer masters, and a master does not commit early.
	if o.earlyCommit != 0 && o.ObserverMasters {
		o.ObserverMasters = r.chance(4)
	}
}

// leaderHasApplied reports whether the leader of the last epoch has applied z. An early commit
// alone is no progress, because the followers of a leader that hears nobody make those too.
func (w *World) leaderHasApplied(z proto.Zxid) bool {
	leader := w.check.epochStarts[w.check.epoch].leader
	return leader != nil && leader.up && leader.rep.Applied() >= z
}
