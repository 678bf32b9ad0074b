package clients

import (
	"sync/atomic"

	"zebu/replica"
)

// Watch events are sent even if the client does not read them. An outbox copies only a few, and
// refers to the others, which all connections share. It copies those one buffer at a time, when
// the socket has accepted everything before them.

const (
	// maxCopiedEvents is the number of unsent bytes up to which an outbox copies events.
	maxCopiedEvents = 8 << 10
	// eventHighWater is the size of unsent watch events above which a client is disconnected.
	// Replies do not count, because readHighWater throttles them, and a single one can be larger.
	eventHighWater = 16 << 20
)

// eventMemory counts the bytes of the events that outboxes refer to. What they share counts once.
type eventMemory struct{ atomic.Int64 }

// count adds a holder to each run, or removes one if change is -1.
func (m *eventMemory) count(runs []*replica.EventRun, change int32) {
	size := 0
	for _, run := range runs {
		size += replica.RunReferenceSize
		if after := atomic.AddInt32(&run.Holders, change); after == 0 || after == change {
			size += run.Size()
		}
	}
	m.Add(int64(change) * int64(size))
}

// addEvents adds the events of an output to the outbox, or ends the connection if there are too
// many. The caller holds the state lock and c.mu.
func (c *conn) addEvents(runs []*replica.EventRun) {
	size := 0
	for _, run := range runs {
		size += len(run.Frames)
		c.sampleEvents(run.Frames)
	}
	c.env.Metrics.WatchBytes.Add(int64(size))
	if c.eventBytes+size > eventHighWater {
		c.noteCause(errUnreadEvents)
		c.cutOff()
		return
	}
	c.queueEvents(runs, size)
}

// queueEvents adds runs whose frames have size bytes. The caller holds o.mu.
func (o *outbox) queueEvents(runs []*replica.EventRun, size int) {
	o.pendingBytes += size
	if o.pendingBytes <= maxCopiedEvents {
		for _, run := range runs {
			o.out = append(o.out, run.Frames...)
		}
		return
	}
	o.eventBytes += size
	o.sender.events.count(runs, 1)
	if last := o.lastSection(); last.events == nil && len(runs) > 1 {
		last.events = runs // saves a copy; other outputs do not share such a list
	} else {
		last.events = append(last.events, runs...)
	}
}

// takeEvents removes about one buffer of events from the beginning of a section, and returns their
// frames. The caller holds o.mu.
func (o *outbox) takeEvents(from *section) (frames []byte, shared []sharedReply) {
	n, size := 1, len(from.events[0].Frames)
	for ; n < len(from.events) && size+len(from.events[n].Frames) <= busyReadBuffer; n++ {
		size += len(from.events[n].Frames)
	}
	taken := from.events[:n]
	if size > readHighWater { // one huge event is sent like a reply with a shared value
		body := [][]byte{taken[0].Frames[4:]}
		parts := &replica.SharedParts{{Offset: 4, Pieces: func() [][]byte { return body }}}
		frames, shared = make([]byte, 4), []sharedReply{{parts: parts, size: size - 4}}
	} else {
		frames = getBuffer()
		for _, run := range taken {
			frames = append(frames, run.Frames...)
		}
	}
	o.eventBytes -= size
	o.sender.events.count(taken, -1)
	clear(taken)
	from.events = from.events[n:]
	return frames, shared
}
