package conns

import (
	"slices"
	"unsafe"

	"zebu/proto"
	"zebu/replica/internal/requests"
	"zebu/watch"
	"zebu/znode"
)

// A lost rack sends thousands of events to each of thousands of clients. So an event is encoded
// once, and outputs only refer to it. Consecutive events for the same connections form one run,
// whatever other connections get in between. If the recipients change with each event, a connection
// needs a pointer per event.

// maxRunBytes limits a run of several events. A larger event is a run of its own.
const maxRunBytes = 16 << 10

// EventRun has consecutive watch events. Every connection that refers to it gets all of them. It
// does not change after the next [Table.LendBuffer], so the caller may keep it.
type EventRun struct {
	Frames []byte
	Count  int32 // of the frames
	// Holders is not used by the replica. The caller counts its own references here.
	Holders int32

	recipients int32 // how many connections get it; 0 if it must not grow
	heldBy     int32 // how many connections have it in their held output
}

// Size returns the memory of the run, without the references to it.
func (r *EventRun) Size() int { return int(unsafe.Sizeof(*r)) + cap(r.Frames) }

// RunReferenceSize is the memory of one connection's reference to a run.
const RunReferenceSize = int(unsafe.Sizeof(&EventRun{}))

// Notify sends the watch event for a tree change that has just been applied
// (docs/protocol/watches.md), but only to clients that may read the node (CVE-2024-23944). It
// returns the number of watches that the change has triggered.
func (x Exclusive) Notify(ch *znode.Change) int {
	x.watchers = x.reader.Watches.Trigger(x.watchers[:0], ch.Type, ch.Path)
	if len(x.watchers) == 0 {
		return 0
	}
	x.event = requests.AppendEvent(x.event[:0], ch.Type, ch.Path, x.state.Applied)
	tree := x.state.Tree
	public := tree.Permits(ch.ACL, proto.PermRead, nil)
	ready := x.watchers[:0]
	var held []*EventRun // a separate run, so that the one for the others can grow
	for _, id := range x.watchers {
		c := x.slots[id] // nil if the connection has closed
		switch {
		case c == nil, !public && !tree.Permits(ch.ACL, proto.PermRead, c.IDs):
		case x.maySend(c):
			ready = append(ready, id)
		default:
			if held == nil {
				held = x.newRun(0)
			}
			x.emit(Output{Conn: c, Xid: proto.XidWatcherEvent, Events: held})
		}
	}
	if len(ready) > 0 {
		x.sendEvent(ready)
	}
	return len(x.watchers)
}

// sendEvent passes x.event to the caller, for each of the connections.
func (x Exclusive) sendEvent(to []watch.ConnID) {
	run := x.lastRun(to[0])
	fits := run != nil && int(run.recipients) == len(to) &&
		len(run.Frames)+len(x.event) <= maxRunBytes
	if fits && !slices.ContainsFunc(to, func(id watch.ConnID) bool { return x.lastRun(id) != run }) {
		run.Frames = append(run.Frames, x.event...)
		run.Count++
		return
	}
	events := x.newRun(len(to))
	for _, id := range to {
		x.pass(Output{Conn: x.slots[id], Xid: proto.XidWatcherEvent, Events: events})
	}
}

// newRun returns a list with one run, which has x.event. Outputs can share the list, because it has
// no spare capacity.
func (x Exclusive) newRun(recipients int) []*EventRun {
	return []*EventRun{{Frames: slices.Clone(x.event), Count: 1, recipients: int32(recipients)}}
}

// lastRun returns the run with which the outputs for a connection end, or nil.
func (x Exclusive) lastRun(id watch.ConnID) *EventRun {
	if o := x.lastOutput(x.slots[id]); o != nil && o.Events != nil {
		return o.Events[len(o.Events)-1]
	}
	return nil
}

// lastOutput returns the last output for c since LendBuffer, or nil.
func (x Exclusive) lastOutput(c *Conn) *Output {
	if i := c.lastOutput; i < len(x.out) && x.out[i].Conn == c {
		return &x.out[i]
	}
	return nil
}

// join adds the events of next to o, and reports whether it has. It does so only if both have
// events. o may be nil.
func (o *Output) join(next *Output) bool {
	if next.Events == nil || o == nil || o.Events == nil {
		return false
	}
	o.Events = append(o.Events, next.Events...)
	return true
}
