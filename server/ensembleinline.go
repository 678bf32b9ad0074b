package server

import "zebu/transport"

// These methods run an iteration in the goroutine that has its input; see [links.Inbox]. They
// return false to leave the input to the loop.

// handleInline is for the reader of a link.
func (e *ensemble) handleInline(ev transport.LinkEvent) (bool, error) {
	return e.runInline(func() error { e.links.Receive(&ev); return nil })
}

// tryLogJob is for the log writer. No earlier job may be waiting for the loop.
func (e *ensemble) tryLogJob(job logJob) bool {
	return e.fromLinks.TryRun(func() (bool, error) {
		return e.runInline(func() error { return e.handleLogJob(&job) })
	})
}

// tryRequests is for the reader of a client connection, whose requests are in the inbox.
func (e *ensemble) tryRequests() bool {
	return e.fromLinks.TryRun(func() (bool, error) {
		return e.runInline(func() error { return nil })
	})
}

func (e *ensemble) runInline(input func() error) (bool, error) {
	// A loop that ignores the links must wake up, to notice that the disk has caught up.
	if !e.member.Serving() || e.ignoresLinks || e.diskIsBehind() {
		return false, nil
	}
	return true, e.handle(input)
}
