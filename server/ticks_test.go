package server

import "testing"

func TestTicksWhileManySessionsExpire(t *testing.T) {
	ticks := newTicks(2000)
	defer ticks.Stop()
	for _, more := range []bool{true, false} {
		ticks.moreExpired = more
		ticks.schedule(0, 0, false)
		if due := ticks.expiryDue(10); due != more || (ticks.every == minTick) != more {
			t.Errorf("more sessions %t: due %t, next tick after %v; "+
				"want due and the shortest tick only with more", more, due, ticks.every)
		}
	}
}
