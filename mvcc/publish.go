package mvcc

import (
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Limits on the number and the bytes of the recent revisions that are kept for watches that lag a
// little.
const (
	maxRecent     = 1000
	maxRecentSize = 4 << 20
)

// Publish passes a new revision, from the Result of [Store.Apply], to the synced watches. It
// fails only if the storage fails.
//
// If the revision is too large to be kept in memory, watches that need its previous values start to
// lag. Reading all these values at once could stall this server, while the other members go on.
func (h *Hub) Publish(
	revision int64, events []*mvccpb.Event, previous Previous,
) ([]WatchResponse, error) {
	if len(events) == 0 {
		return nil, nil
	}
	h.revision = revision
	h.keepRecent(Changes{Revision: revision, Events: events})
	isHuge := len(h.recent) == 0
	touched := h.match(events)
	prev := prevCache{previous: previous}
	var out []WatchResponse
	for _, group := range touched {
		list := group.events
		group.events = nil
		for c := range group.synced {
			if isHuge && watchOptions(c)&withPrev != 0 {
				for len(group.synced[c]) > 0 {
					h.markUnsynced(group.synced[c][0], revision)
				}
			}
			if len(group.synced[c]) == 0 {
				continue
			}
			selected, err := prev.selectEvents(watchOptions(c), list)
			if err != nil {
				return nil, err
			}
			if len(selected) > 0 {
				out = h.notify(out, group.synced[c], selected)
			}
		}
	}
	return out, nil
}

// match adds each event to the groups that watch its key, and returns these groups.
func (h *Hub) match(events []*mvccpb.Event) (touched []*watcherGroup) {
	if len(h.single) == 0 && h.ranges.root == nil {
		return nil
	}
	for _, e := range events {
		add := func(group *watcherGroup) {
			if group.events == nil {
				touched = append(touched, group)
			}
			group.events = append(group.events, e)
		}
		key := string(e.Kv.Key)
		if group := h.single[key]; group != nil {
			add(group)
		}
		h.ranges.stab(key, add)
	}
	return touched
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
		size += e.Size()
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
	previous Previous
	found    map[*mvccpb.Event]*mvccpb.Event
}

// selectEvents returns the events for watches with the options c, with previous values if c
// requests them.
func (p *prevCache) selectEvents(o watchOptions, events []*mvccpb.Event) ([]*mvccpb.Event, error) {
	if o == 0 {
		return events, nil
	}
	if o&withPrev != 0 {
		if err := p.readInBulk(o, events); err != nil {
			return nil, err
		}
	}
	var selected []*mvccpb.Event
	for _, e := range events {
		if !o.wants(e) {
			continue
		}
		if o&withPrev != 0 {
			var err error
			if e, err = p.addPrevKV(e); err != nil {
				return nil, err
			}
		}
		selected = append(selected, e)
	}
	return selected, nil
}

// readInBulk reads the previous values of many events together, if they come from a Store.
func (p *prevCache) readInBulk(o watchOptions, events []*mvccpb.Event) error {
	s, ok := p.previous.(*Store)
	if !ok || len(events) < minScan {
		return nil
	}
	var missing []*mvccpb.Event
	for _, e := range events {
		if o.wants(e) && !createsKey(e) && p.found[e] == nil {
			missing = append(missing, e)
		}
	}
	kvs, err := s.prevKVs(missing)
	if err != nil {
		return err
	}
	if p.found == nil {
		p.found = make(map[*mvccpb.Event]*mvccpb.Event, len(missing))
	}
	for i, e := range missing {
		p.found[e] = &mvccpb.Event{Type: e.Type, Kv: e.Kv, PrevKv: kvs[i]}
	}
	return nil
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
