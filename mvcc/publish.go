package mvcc

import (
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Limits on the number and the bytes of the recent revisions that are kept for watches that lag a
// little.
const (
	maxRecent     = 1000
	maxRecentSize = 4 << 20
)

// maxPreviousBytes limits the previous values that one StartCatchUp reads, and those that one
// Publish reads for watches of ranges, and again for those of single keys.
const maxPreviousBytes = 16 << 20

// Publish passes a new revision, from the Result of [Store.Apply], to the synced watches. It
// fails only if the storage fails.
//
// Watches start to lag if they need too many previous values. Reading those of a huge deletion at
// once would stall this server, while the other members go on.
func (h *Hub) Publish(
	revision int64, events []*mvccpb.Event, previous Previous,
) ([]WatchResponse, error) {
	if len(events) == 0 {
		return nil, nil
	}
	h.revision = revision
	h.keepRecent(Changes{Revision: revision, Events: events})
	touched := h.groups.match(events)
	prev := prevCache{previous: previous}
	most := int(min(int64(h.limits.previousBytes), h.room))
	forRanges, forKeys := most, most
	var out []WatchResponse
	for _, group := range touched {
		list := group.events
		group.events = nil
		budget := &forRanges
		if group.keys.single {
			budget = &forKeys
		}
		for c := range watchOptions(numWatchOptions) {
			if len(group.synced[c]) == 0 {
				continue
			}
			selected := c.filter(list)
			if c&withPrev != 0 {
				if !prev.tryReserve(selected, budget) {
					h.markAllUnsynced(group.synced[c])
					continue
				}
				var err error
				if selected, err = prev.withPrevious(selected); err != nil {
					return nil, err
				}
			}
			if len(selected) > 0 {
				out = h.notify(out, group.synced[c], selected)
			}
		}
	}
	h.room -= int64(most-forRanges) + int64(most-forKeys)
	return out, nil
}

// LimitPrevious sets how many bytes of previous values all calls of [Hub.Publish] may read from now
// on. Watches that need more start to lag. The watches of a round of catching up divide as many
// bytes among them, but each gets a whole revision. A caller uses it to limit its unsent responses.
func (h *Hub) LimitPrevious(bytes int64) { h.room = bytes }

// markAllUnsynced makes a list of synced watches lag from the current revision on.
func (h *Hub) markAllUnsynced(synced []*watcher) {
	for _, w := range slices.Backward(synced) { // backwards: markUnsynced removes from the list
		h.markUnsynced(w, h.revision)
	}
}

// notify passes events of the current revision to synced watches. Watches of a blocked stream
// start to lag.
func (h *Hub) notify(
	out []WatchResponse, synced []*watcher, events []*mvccpb.Event,
) []WatchResponse {
	size := bytesOf(events)
	for i := len(synced) - 1; i >= 0; i-- { // backwards: markUnsynced removes from the list
		w := synced[i]
		switch {
		case w.next > h.revision:
		case w.stream.blocked:
			h.markUnsynced(w, h.revision)
		default:
			out = append(out, w.response(h.revision, events, size))
		}
	}
	return out
}

func (w *watcher) response(revision int64, events []*mvccpb.Event, size int) WatchResponse {
	w.sentSinceTick = true
	return WatchResponse{
		Stream:   w.stream.id,
		Watch:    w.id,
		Revision: revision,
		Events:   events,
		Bytes:    size,
		Fragment: w.fragment,
	}
}

// eventBytes is about the size of an event besides its keys and values.
const eventBytes = 200

func bytesOf(events []*mvccpb.Event) (size int) {
	for _, e := range events {
		size += eventBytes + len(e.Kv.Key) + len(e.Kv.Value)
		if e.PrevKv != nil {
			size += len(e.PrevKv.Key) + len(e.PrevKv.Value)
		}
	}
	return size
}

// keepRecent keeps a revision for watches that lag a little.
func (h *Hub) keepRecent(c Changes) {
	size := 0
	for _, e := range c.Events {
		size += eventBytes + e.Size()
		if size > h.limits.recentBytes {
			break // it is dropped below
		}
	}
	h.recent = append(h.recent, c)
	h.recentSizes = append(h.recentSizes, size)
	h.recentBytes += size
	drop := 0
	for h.recentBytes > h.limits.recentBytes || len(h.recent)-drop > maxRecent {
		h.recentBytes -= h.recentSizes[drop]
		h.recent[drop] = Changes{}
		drop++
	}
	h.recent, h.recentSizes = h.recent[drop:], h.recentSizes[drop:]
}

// prevCache reads each previous value only once, however many watches need it.
type prevCache struct {
	previous  Previous
	found     map[*mvccpb.Event]*mvccpb.Event
	isLastUse bool // no other watch will ask, so values that are read in bulk need not be kept
}

// tryReserve deducts the cost of the events' previous values from a budget of bytes, and reports
// whether the budget was enough. If it was not, it deducts only eventBytes for each event that it
// has looked up, so that the budget also limits these lookups.
func (p *prevCache) tryReserve(events []*mvccpb.Event, budget *int) bool {
	if len(events)*eventBytes > max(*budget, 0) {
		return false
	}
	n, cost := p.countWithin(events, *budget)
	if n < len(events) {
		cost = n * eventBytes
	}
	*budget -= cost
	return n == len(events)
}

// countWithin returns how many of the first events get their previous values before a budget of
// bytes is used up, and what they cost. The last of them may exceed the budget. The index has the
// sizes, so no value is read.
func (p *prevCache) countWithin(events []*mvccpb.Event, budget int) (n, cost int) {
	for ; n < len(events) && cost < budget; n++ {
		cost += eventBytes + p.bytesToRead(events[n])
	}
	return n, cost
}

// bytesToRead returns the size of an event's previous value, or 0 if none must be read.
func (p *prevCache) bytesToRead(e *mvccpb.Event) int {
	s, isStore := p.previous.(*Store)
	if !isStore || createsKey(e) || p.found[e] != nil {
		return 0
	}
	if v, ok := s.findPrevious(e.Kv.Key, e.Kv.ModRevision); ok {
		return v.valueSize()
	}
	return 0
}

// withPrevious returns the events with their previous values.
func (p *prevCache) withPrevious(events []*mvccpb.Event) ([]*mvccpb.Event, error) {
	if s, ok := p.previous.(*Store); ok && len(events) >= minScanChanges {
		return p.readInBulk(s, events)
	}
	complete := make([]*mvccpb.Event, len(events))
	for i, e := range events {
		var err error
		if complete[i], err = p.addPrevKV(e); err != nil {
			return nil, err
		}
	}
	return complete, nil
}

// readInBulk is withPrevious for many events, whose previous values it reads together.
func (p *prevCache) readInBulk(s *Store, events []*mvccpb.Event) ([]*mvccpb.Event, error) {
	complete := make([]*mvccpb.Event, len(events))
	missing := make([]*mvccpb.Event, 0, len(events))
	for i, e := range events {
		switch known := p.found[e]; {
		case createsKey(e):
			complete[i] = e
		case known != nil:
			complete[i] = known
		default:
			missing = append(missing, e)
		}
	}
	kvs, err := s.prevKVs(missing)
	if err != nil {
		return nil, err
	}
	if p.found == nil {
		p.found = map[*mvccpb.Event]*mvccpb.Event{}
	}
	for i, e := range events {
		if complete[i] != nil {
			continue
		}
		complete[i], kvs = &mvccpb.Event{Type: e.Type, Kv: e.Kv, PrevKv: kvs[0]}, kvs[1:]
		if !p.isLastUse {
			p.found[e] = complete[i]
		}
	}
	return complete, nil
}

func createsKey(e *mvccpb.Event) bool {
	return e.Type == mvccpb.PUT && e.Kv.CreateRevision == e.Kv.ModRevision
}

func (p *prevCache) addPrevKV(e *mvccpb.Event) (*mvccpb.Event, error) {
	if createsKey(e) {
		return e, nil
	}
	if known, ok := p.found[e]; ok {
		return known, nil
	}
	prev, err := p.previous.PrevKV(e.Kv.Key, e.Kv.ModRevision)
	if err != nil {
		return nil, err
	}
	full := &mvccpb.Event{Type: e.Type, Kv: e.Kv, PrevKv: prev}
	if p.found == nil {
		p.found = map[*mvccpb.Event]*mvccpb.Event{}
	}
	p.found[e] = full
	return full, nil
}
