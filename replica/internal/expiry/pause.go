package expiry

import "zebu/proto"

// PauseDetector detects that the process or its machine was paused for more than a tick. It then
// blocks expiry for another tick, so that the server first reads what clients and learners sent
// during the pause.
type PauseDetector struct {
	lastTick   proto.Millis // when Tick was last called, or 0
	graceUntil proto.Millis // no session may expire before this time
}

// Tick starts a grace period if more than tick (tickTime) has passed since the last call. The
// server must call it at least once per tick.
func (p *PauseDetector) Tick(now, tick proto.Millis) {
	switch {
	case now <= p.lastTick+tick || p.lastTick == 0:
	case p.lastTick < p.graceUntil:
		// Continue the last grace period. Restarting it would block expiry while pauses repeat.
		p.graceUntil = now + max(p.graceUntil-p.lastTick, tick/4)
	default:
		p.graceUntil = now + tick
	}
	p.lastTick = now
}

// MayExpire reports whether the grace period after the last pause is over.
func (p *PauseDetector) MayExpire(now proto.Millis) bool { return now >= p.graceUntil }
