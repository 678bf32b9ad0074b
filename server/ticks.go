package server

import (
	"time"

	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
)

// minTick is the shortest time between two ticks.
const minTick = time.Duration(replica.MinTick) * time.Millisecond

// ticks is the ticker of the loop. Its interval becomes shorter than usual while containers or TTL
// nodes must be removed sooner.
type ticks struct {
	*time.Ticker
	every       time.Duration // the interval of the ticker
	expireEvery time.Duration
	expiredAt   proto.Millis
	moreExpired bool // the last tick has reached maxExpired
}

// tickInterval returns the longest time between two ticks.
func tickInterval(tickTime proto.Millis) time.Duration {
	return env.Duration(replica.TickInterval(tickTime))
}

func newTicks(tickTime proto.Millis) *ticks {
	every := tickInterval(tickTime)
	return &ticks{Ticker: time.NewTicker(every), every: every, expireEvery: every}
}

// expiryDue reports whether sessions must be expired at this tick.
func (t *ticks) expiryDue(now proto.Millis) bool {
	passed := time.Duration(now-t.expiredAt) * time.Millisecond
	if !t.moreExpired && passed < t.expireEvery-minTick/2 { // ticks are not exact
		return false
	}
	t.expiredAt = now
	return true
}

// schedule sets the time of the next tick. If reaps is true, nodes must be removed at reapAt.
func (t *ticks) schedule(now, reapAt proto.Millis, reaps bool) {
	next := t.expireEvery
	if wait := reapAt - now; reaps && wait < proto.Millis(next.Milliseconds()) {
		next = max(time.Duration(wait)*time.Millisecond, minTick)
	}
	if t.moreExpired {
		next = minTick
	}
	if next != t.every {
		t.every = next
		t.Reset(next)
	}
}

// maxExpired is the number of sessions that expire at one tick. Further ones follow shortly after
// that, so that they do not delay the requests of other clients.
const maxExpired = 250
