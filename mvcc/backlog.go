package mvcc

import (
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// selection describes the events that a lagging watch has missed.
type selection struct {
	keys    interval
	options watchOptions
	next    int64 // the first revision
}

func (w *watcher) missed() selection {
	return selection{keys: w.group.keys, options: w.options, next: w.next}
}

// eventsIn returns the selected events of a history, without their previous values.
func (s selection) eventsIn(history []Changes) (events []*mvccpb.Event) {
	for _, c := range history {
		if c.Revision < s.next {
			continue
		}
		for _, e := range c.Events {
			if s.options.wants(e) && s.keys.contains(string(e.Kv.Key)) {
				events = append(events, e)
			}
		}
	}
	return events
}

// backlog collects the events for watches that have missed the same ones.
type backlog struct {
	selection
	watchers []*watcher
	events   []*mvccpb.Event // ready to be sent
	bytes    int             // the size of events
	// incomplete are the events that follow, and still lack their previous values.
	incomplete []*mvccpb.Event
}

// backlogsOf returns empty backlogs for lagging watches, in the order of these.
func backlogsOf(watchers []*watcher) (list []*backlog) {
	known := map[selection]*backlog{}
	for _, w := range watchers {
		missed := w.missed()
		b := known[missed]
		if b == nil {
			b = &backlog{selection: missed}
			known[missed] = b
			list = append(list, b)
		}
		b.watchers = append(b.watchers, w)
	}
	return list
}

// collect takes the events from a history. It needs neither Hub nor Store.
func (b *backlog) collect(history []Changes) {
	events := b.eventsIn(history)
	if b.options&withPrev != 0 {
		b.incomplete = events
		return
	}
	b.events, b.bytes = events, bytesOf(events)
}

// complete adds the previous values to the next n incomplete events.
func (b *backlog) complete(n int, prev *prevCache) error {
	events, err := prev.selectEvents(b.options, b.incomplete[:n])
	if err != nil {
		return err
	}
	b.incomplete = b.incomplete[n:]
	b.events = append(b.events, events...)
	b.bytes += bytesOf(events)
	return nil
}

// isNeeded reports whether a watch can still get the events. If there was a compaction since the
// start of the round, the history may have gaps.
func (b *backlog) isNeeded(s *Store) bool {
	return b.next >= s.meta.Scheduled && slices.ContainsFunc(b.watchers, b.isAwaitedBy)
}

// isAwaitedBy reports whether a watch still lags where it did at the start of the round.
func (b *backlog) isAwaitedBy(w *watcher) bool {
	lags := !w.removed && w.syncedIndex < 0
	return lags && w.next == b.next
}

// deliver passes the events to the watches, which then have all revisions up to through. As in
// etcd, the header has the current revision, not the last one that the watch has received.
func (b *backlog) deliver(through, current int64) (out []WatchResponse) {
	if b.next > through {
		return nil
	}
	for _, w := range b.watchers {
		if !b.isAwaitedBy(w) || w.stream.blocked {
			continue
		}
		if len(b.events) > 0 {
			out = append(out, w.response(current, b.events, b.bytes))
		}
		w.next = through + 1
		if w.next > current {
			w.sync()
		}
	}
	return out
}
