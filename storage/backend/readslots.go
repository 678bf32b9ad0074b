package backend

import "context"

// maxClientReads is how many reads of value files clients may have in progress. Each occupies a
// thread for as long as the disk takes, and Go aborts when it cannot start another one.
const maxClientReads = 32

// readSlots is a client's access to the slots that all clients share. The zero value has no limit;
// the server's own reads use it, so that they never wait for clients.
type readSlots struct {
	taken  chan struct{}
	cancel <-chan struct{}
}

// tryTake takes a slot if one is free.
func (s readSlots) tryTake() bool {
	select {
	case s.taken <- struct{}{}:
		return true
	default:
		return s.taken == nil
	}
}

// take waits for a slot.
func (s readSlots) take() error {
	if s.tryTake() {
		return nil
	}
	select {
	case s.taken <- struct{}{}:
		return nil
	case <-s.cancel:
		return context.Canceled
	}
}

func (s readSlots) release() {
	if s.taken != nil {
		<-s.taken
	}
}
