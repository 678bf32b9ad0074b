package server

import (
	"context"
	"runtime"
	"sync/atomic"

	"zebu/proto"
	"zebu/replica"
	"zebu/server/admission"
	"zebu/server/internal/env"
	"zebu/server/internal/inbox"
	"zebu/server/internal/links"
)

// loopHandle is all that other goroutines have of the loop: two ways to reach it, and what it
// publishes. They get the loop's own state only inside a call of do.
type loopHandle struct {
	turns   *admission.Scheduler // clients wait for it before they use in
	in      *inbox.Inbox
	calls   chan func(loopState) error
	ended   chan struct{}   // closed when the loop has ended
	stopped <-chan struct{} // closed when the server stops

	role          atomic.Pointer[roleState] // nil on a standalone server
	proposed      atomic.Int64              // the last proposed zxid
	localSessions atomic.Int64              // their number, which planning changes without a lock
	leases        atomic.Pointer[replica.LeaseCounts]

	diskHangs atomic.Bool // see [replica.Member.DiskHangs]
	contact   leaderContact
}

// loopState is what a function may use while it runs in the loop.
type loopState struct {
	replica    *replica.Replica
	standalone *standalone     // nil on a member
	member     *replica.Member // nil on a standalone server
	links      *links.Set      // nil on a standalone server
	loop       *loop           // nil on a standalone server
}

// applyTail makes the state of a member without a leader contain all of its log. The caller holds
// the state lock.
func (s loopState) applyTail() (err error) {
	if s.member == nil {
		return nil
	}
	for more := true; more; {
		more, err = s.member.ApplyTail()
	}
	s.loop.queueOutputs()
	return err
}

// processors is how many the machine and the container's limit allow. It is read when the program
// starts, because a server's process may raise GOMAXPROCS above that limit.
var processors = min(runtime.NumCPU(), runtime.GOMAXPROCS(0))

func newLoopHandle(e *env.Env) *loopHandle {
	h := &loopHandle{
		turns:   admission.New(min(processors, runtime.GOMAXPROCS(0))),
		in:      inbox.New(),
		calls:   make(chan func(loopState) error),
		ended:   make(chan struct{}),
		stopped: e.Stopped(),
	}
	h.leases.Store(&replica.LeaseCounts{})
	if e.Config.Distributed() {
		h.role.Store(&roleState{leader: proto.NoServer})
	}
	return h
}

// isMember reports whether the server is a member of an ensemble.
func (h *loopHandle) isMember() bool { return h.role.Load() != nil }

// do calls f in the loop and waits for it. It returns false if the loop has ended.
func (h *loopHandle) do(f func(loopState)) bool {
	return h.doOrStop(func(s loopState) error {
		f(s)
		return nil
	})
}

// ask calls f in the loop and returns its result. It returns false if ctx or the loop ends first,
// so it does not wait for a loop that hangs.
func (h *loopHandle) ask(ctx context.Context, f func(loopState) bool) bool {
	answer := make(chan bool, 1)
	select {
	case h.calls <- func(s loopState) error { answer <- f(s); return nil }:
	case <-h.ended:
	case <-ctx.Done():
	}
	select {
	case yes := <-answer:
		return yes && ctx.Err() == nil
	case <-h.ended:
	case <-ctx.Done():
	}
	return false
}

// doOrStop is like do, but the server stops if f returns an error.
func (h *loopHandle) doOrStop(f func(loopState) error) bool {
	done, called := make(chan struct{}), false
	call := func(s loopState) error {
		defer close(done)
		called = true
		return f(s)
	}
	select {
	case h.calls <- call:
	case <-h.stopped:
		return false
	}
	// The loop does not call f if it finds that an earlier iteration has failed.
	select {
	case <-done:
	case <-h.ended:
	}
	return called
}
