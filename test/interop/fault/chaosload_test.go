package fault

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// pace is the shortest time between two rounds of a client. It keeps the load modest.
const pace = 20 * time.Millisecond

// The clients of both APIs use the same paths.
const (
	logDir       = "/log" // has the journal
	ephemeralDir = "/ephemeral"
)

func registerPath(register int) string { return fmt.Sprint("/register", register) }

// record collects what the clients of one API see during a chaos run.
type record struct {
	start   time.Time
	numbers atomic.Int64 // gives unique numbers
	acked   atomic.Int64 // acknowledged writes
	cutOff  sync.Map     // by the address of each isolated member, the time since which it is

	mu        sync.Mutex
	calls     []call
	lifetimes map[string]lifetime // by the name of the ephemeral node, or of the lease's key
	problems  []string
}

func newRecord(start time.Time) *record {
	return &record{start: start, lifetimes: map[string]lifetime{}}
}

func (r *record) now() int64 { return time.Since(r.start).Nanoseconds() }

func (r *record) newName() string { return fmt.Sprint(r.numbers.Add(1)) }

func (r *record) add(calls ...call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, calls...)
	for _, c := range calls {
		if c.kind == write && c.answered != never {
			r.acked.Add(1)
		}
	}
}

func (r *record) report(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	at := time.Now().UTC().Format("15:04:05.000 ")
	r.problems = append(r.problems, at+fmt.Sprintf(format, args...))
}

// promise notes that a session or lease must last until the given time.
func (r *record) promise(name string, until int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.lifetimes[name]
	l.promised = max(l.promised, until)
	r.lifetimes[name] = l
}

// sawEnd notes that a session or lease has ended by now.
func (r *record) sawEnd(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l := r.lifetimes[name]; l.ended == 0 {
		l.ended = r.now()
		r.lifetimes[name] = l
	}
}

// check returns all violations, and a summary of the load. The clients must have ended.
func (r *record) check(journal []entry, claims bool) (problems []string, summary string) {
	h := history{calls: r.calls, journal: journal, claims: claims}
	problems = append(h.check(), r.problems...)
	if err := checkLinearizable(r.calls); err != nil {
		problems = append(problems, err.Error())
	}
	unknown, expired, local, readOnly := 0, 0, 0, 0
	for name, l := range r.lifetimes {
		if err := l.check(); err != nil {
			problems = append(problems, fmt.Sprintf("the owner of %s %v", name, err))
		}
		if l.ended != 0 {
			expired++
		}
	}
	for _, c := range r.calls {
		if c.kind == write && c.answered == never {
			unknown++
		}
		if c.local {
			local++
		}
		if c.kind == dirtyRead {
			readOnly++
		}
	}
	summary = fmt.Sprintf("%d calls, %d of local sessions, %d at read-only servers, "+
		"%d acknowledged writes, %d without a reply, %d expiries",
		len(r.calls), local, readOnly, r.acked.Load(), unknown, expired)
	return problems, summary
}

// repeat calls round at most once in each period, until ctx ends.
func repeat(ctx context.Context, period time.Duration, round func()) {
	tick := time.NewTicker(period)
	defer tick.Stop()
	for ctx.Err() == nil {
		round()
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}
