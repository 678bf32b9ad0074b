package sim

import "math"

// forcedEarlyCommit has the servers with early commit in every plan and scenario. Only tests set it.
var forcedEarlyCommit uint64

// drawEarlyCommit gives early commit to all servers in half of the plans, and to some in a quarter.
func (o *Options) drawEarlyCommit(r random) {
	o.earlyCommit |= [...]uint64{0, r.Uint64(), math.MaxUint64, math.MaxUint64}[r.intn(4)]
	// All followers or none are observer masters, and a master does not commit early.
	if o.earlyCommit != 0 && o.ObserverMasters {
		o.ObserverMasters = r.chance(4)
	}
}
