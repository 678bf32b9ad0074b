package mvcc

import (
	"slices"
	"sort"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// selection describes the events that a lagging watch has missed.
type selection struct {
	keys    interval
	options watchOptions
	next    int64 // the first revision
}

// backlog has the events for watches that have missed the same ones.
type backlog struct {
	selection
	watchers []*watcher
	events   []*mvccpb.Event // ready to be sent
	bytes    int             // the size of events
	// incomplete are the events that follow, and still lack their previous values.
	incomplete []*mvccpb.Event
}

// backlogsOf returns empty backlogs for lagging watches, in the order of the watches.
func backlogsOf(watchers []*watcher) (list []*backlog) {
	known := map[selection]*backlog{}
	for _, w := range watchers {
		missed := selection{keys: w.group.keys, options: w.options, next: w.next}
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

// collectEvents fills backlogs in one pass over a history. It needs neither Hub nor Store.
func collectEvents(backlogs []*backlog, history []Changes) {
	if len(backlogs) == 0 {
		return
	}
	groups := newWatcherGroups()
	from := backlogs[0].next
	for _, b := range backlogs {
		groups.groupFor(b.keys)
		from = min(from, b.next)
	}
	for _, c := range history {
		if c.Revision >= from {
			groups.match(c.Events)
		}
	}
	for _, b := range backlogs {
		b.fill(groups.groupFor(b.keys).events)
	}
}

// fill takes the missed events from those of the backlog's keys, which are ordered by revision.
func (b *backlog) fill(events []*mvccpb.Event) {
	first := sort.Search(len(events), func(i int) bool {
		return events[i].Kv.ModRevision >= b.next
	})
	missed := b.options.filter(events[first:])
	if b.options&withPrev != 0 {
		b.incomplete = missed
		return
	}
	b.events, b.bytes = missed, bytesOf(missed)
}

// addPrevious adds the previous values to the next n incomplete events.
func (b *backlog) addPrevious(n int, prev *prevCache) error {
	events, err := prev.withPrevious(b.incomplete[:n])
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

// deliver passes a backlog to its watches, which then have all revisions up to through. As in etcd,
// the header has the current revision, not the last one that the watch has received.
func (h *Hub) deliver(out []WatchResponse, b *backlog, through int64) []WatchResponse {
	if b.next > through {
		return out
	}
	for _, w := range b.watchers {
		if !b.isAwaitedBy(w) || w.stream.blocked {
			continue
		}
		if len(b.events) > 0 {
			out = append(out, w.response(h.revision, b.events, b.bytes))
		}
		w.next = through + 1
		if w.next > h.revision {
			h.sync(w)
		}
	}
	return out
}
