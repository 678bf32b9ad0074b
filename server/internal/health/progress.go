package health

import (
	"sync/atomic"
	"time"

	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/server/internal/state"
)

const (
	// minStallLimit is the smallest [Progress.Limit], for servers with a short tickTime.
	minStallLimit proto.Millis = 2000
	// tickSlack is how late a tick of a healthy loop may be.
	tickSlack proto.Millis = 250
	// ResumeTime is how long a check waits for a loop that seems late or stalled. If the whole
	// process was suspended, the check may only have been faster than the loop.
	ResumeTime proto.Millis = 200
	// checkInterval is the interval at which a health check looks again.
	checkInterval = time.Millisecond
)

// Progress records when the loop has last finished an iteration and could take new inputs. An idle
// loop does that at each tick.
type Progress struct {
	// LateLimit is the longest time without progress that has no consequences. After Limit, the
	// server is stalled: it serves no client, and its health checks fail.
	LateLimit, Limit proto.Millis
	// workLimit takes the place of Limit while the loop works on requests. Every member needs about
	// as long for a huge one, so an election or another server would not help. See
	// [env.Env.WorkLimit].
	workLimit proto.Millis
	working   atomic.Bool

	env  *env.Env
	last atomic.Int64 // in milliseconds of the server's clock
	// noticed is when a caller of ConfirmStall has first seen the current stall.
	noticed atomic.Int64
	timer   *time.Timer
}

// NewProgress returns the record of a loop that has the given longest time between two ticks.
func NewProgress(e *env.Env, tickInterval time.Duration) *Progress {
	p := &Progress{
		LateLimit: env.Millis(tickInterval) + tickSlack,
		Limit:     max(2*e.Config.TickTime, minStallLimit),
		env:       e,
		timer:     time.NewTimer(time.Hour),
	}
	p.workLimit = max(p.Limit, env.Millis(e.WorkLimit()))
	p.Record(e.Now())
	return p
}

// BeginWork records that the loop plans or applies requests. That does not end a stall.
func (p *Progress) BeginWork(now proto.Millis) {
	if !p.working.Load() && p.Gap(now) <= p.Limit {
		p.working.Store(true)
	}
}

// EndWork records that the loop is about to wait, for inputs or for a disk.
func (p *Progress) EndWork() { p.working.Store(false) }

// Working reports whether the loop is between BeginWork and EndWork.
func (p *Progress) Working() bool { return p.working.Load() }

// Record records progress at the time now.
func (p *Progress) Record(now proto.Millis) {
	p.env.Delays.Running(now)
	p.last.Store(int64(now))
	p.timer.Reset(env.Duration(p.LateLimit))
}

// Alarm returns a channel that receives when the loop becomes late.
func (p *Progress) Alarm() <-chan time.Time { return p.timer.C }

// Gap returns the time without progress.
func (p *Progress) Gap(now proto.Millis) proto.Millis { return now - proto.Millis(p.last.Load()) }

// Late reports whether the gap exceeds LateLimit.
func (p *Progress) Late(now proto.Millis) bool { return p.Gap(now) > p.LateLimit }

// Stalled reports whether the gap exceeds Limit, or workLimit while the loop works.
func (p *Progress) Stalled(now proto.Millis) bool {
	if p.Working() {
		return p.Gap(now) > p.workLimit
	}
	return p.Gap(now) > p.Limit
}

// ConfirmStall is like Stalled, but gives the loop a moment to continue.
func (p *Progress) ConfirmStall() bool {
	for now := p.env.Now(); p.Stalled(now) && !p.env.Stopping(); now = p.env.Now() {
		noticed := p.noticed.Load()
		if noticed <= p.last.Load() {
			p.noticed.CompareAndSwap(noticed, int64(now))
		} else if now-proto.Millis(noticed) >= ResumeTime {
			return true
		}
		time.Sleep(checkInterval)
	}
	return false
}

// LockForReport takes the state lock for reading. It gives up and returns nil if the server is
// stalled, or if the lock is not free for as long as a stall takes.
func (p *Progress) LockForReport(s *state.State) *replica.Replica {
	deadline := p.env.Now() + p.Limit + ResumeTime
	for {
		if r := s.TryRLock(); r != nil {
			return r
		}
		if p.ConfirmStall() || p.env.Now() > deadline {
			return nil
		}
		time.Sleep(checkInterval)
	}
}

// SessionLimit returns the time without progress after which a member closes a connection. The
// client then knows of the problem before another server can expire its session.
//
// A learner's last report of the session can be a third of the timeout old, because clients ping at
// that interval. A request for a lease reports it at once, so the client has a sixth of the timeout
// left to move. Without leases the report takes another three quarters of a tick. With the shortest
// usual timeout of two ticks, a little more than a quarter of it then remains. A leader has more
// time, because the next leader starts with the full timeout.
func (p *Progress) SessionLimit(
	timeout proto.Millis, role proto.PeerState, usesLeases bool,
) proto.Millis {
	limit := timeout / 4
	switch {
	case role == proto.Leading:
		limit = timeout * 2 / 3
	case usesLeases:
		limit = timeout / 2
	}
	return max(limit, p.LateLimit)
}
