package transport

import (
	"slices"
	"sync"

	"zebu/proto"
)

// Event is an event from a [Mesh]: a [Received], [Heartbeat], [PeerUp] or [PeerDown].
type Event interface{ event() }

// Received is a notification from a peer, or one that this server has sent to itself.
type Received struct {
	From         proto.ServerID
	Notification proto.Notification
}

// PeerUp reports a new connection to a peer, which may replace an older one. Messages sent before
// may have been lost, except the last one, which is sent again.
type PeerUp struct{ ID proto.ServerID }

// PeerDown reports that all addresses of a peer refuse connections: the host answers, but no server
// is listening. It is reported once until the next PeerUp. A peer that does not answer at all is
// not reported.
type PeerDown struct{ ID proto.ServerID }

func (Received) event() {}
func (PeerUp) event()   {}
func (PeerDown) event() {}

// maxReceived is how many notifications can wait for the owner
// (docs/protocol/election.md#connections).
const maxReceived = 100

// inbox holds events until the owner takes them: at most maxReceived notifications, and for each
// peer one heartbeat and one other event.
type inbox struct {
	wake chan struct{} // has room for one value

	mu       sync.Mutex
	events   []Event
	received int
}

func (in *inbox) put(e Event) {
	in.mu.Lock()
	switch e := e.(type) {
	case Received:
		if in.received == maxReceived {
			at := slices.IndexFunc(in.events, func(o Event) bool {
				_, ok := o.(Received)
				return ok
			})
			in.events = slices.Delete(in.events, at, at+1)
		} else {
			in.received++
		}
	case Heartbeat:
		in.events = slices.DeleteFunc(in.events, func(o Event) bool {
			h, ok := o.(Heartbeat)
			return ok && h.From == e.From
		})
	case PeerUp:
		in.removePeerState(e.ID)
	case PeerDown:
		in.removePeerState(e.ID)
	}
	in.events = append(in.events, e)
	in.mu.Unlock()
	wake(in.wake)
}

// removePeerState removes an older PeerUp or PeerDown of the peer.
func (in *inbox) removePeerState(id proto.ServerID) {
	in.events = slices.DeleteFunc(in.events, func(o Event) bool {
		return o == Event(PeerUp{id}) || o == Event(PeerDown{id})
	})
}

func (in *inbox) take() []Event {
	in.mu.Lock()
	defer in.mu.Unlock()
	events := in.events
	in.events, in.received = nil, 0
	return events
}

// wake wakes the goroutine that waits for c. It never blocks.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
