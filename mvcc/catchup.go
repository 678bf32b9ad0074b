package mvcc

import (
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Limits on one round of catching up.
const (
	maxRoundWatches   = 512      // watches
	maxRoundRevisions = 1000     // revisions
	maxRoundWork      = 64 << 10 // revisions times watches, because nothing else is done meanwhile
	maxRoundBytes     = 4 << 20  // bytes of values
)

// CatchUp is one round of catching up: some lagging watches, and the revisions to read for them.
type CatchUp struct {
	historyRange
	watchers []*watcher
	history  []Changes
}

// StartCatchUp starts a round. It handles the lagging watches in three ways:
//
//   - If a watch needs revisions that are compacted, it ends.
//   - If it lags only a little, it gets its events from memory and is synced.
//   - For the others, [CatchUp.Read] reads the history, which needs neither Hub nor Store. Then
//     [Hub.FinishCatchUp] passes it.
//
// The CatchUp is nil if there is nothing to read. The remaining watches then belong to blocked
// streams, or wait for revisions that are not stored yet.
func (h *Hub) StartCatchUp(s *Store) ([]WatchResponse, *CatchUp, error) {
	var out []WatchResponse
	job := &CatchUp{}
	from := s.stored + 1
	prev := prevCache{previous: s}
	left := h.lagging[:0]
	taken := 0
	for _, w := range h.lagging {
		if w.removed {
			continue
		}
		if w.stream.blocked || taken >= maxRoundWatches {
			left = append(left, w)
			continue
		}
		taken++
		switch {
		case w.next < s.meta.Scheduled:
			out = append(out, WatchResponse{
				Stream:          w.stream.id,
				Watch:           w.id,
				Canceled:        true,
				CompactRevision: s.meta.Scheduled,
			})
			h.drop(w)
		case w.next > h.revision:
			w.sync()
		case len(h.recent) > 0 && h.recent[0].Revision <= w.next:
			d, err := w.replay(h.recent, h.revision, h.revision, &prev)
			if err != nil {
				return nil, nil, err
			}
			out = append(out, d...)
			w.sync()
		default:
			left = append(left, w)
			job.watchers = append(job.watchers, w)
			from = min(from, w.next)
		}
	}
	clear(h.lagging[len(left):])
	h.lagging = left
	revisions := min(maxRoundRevisions, int64(maxRoundWork/max(1, len(job.watchers))))
	job.historyRange = s.storedHistory(from, from+revisions-1)
	if job.from > job.to {
		return out, nil, nil
	}
	return out, job, nil
}

// Read reads the history for the round. The view must have been taken after the start of the round,
// and before the Store changes. Otherwise a compaction may have removed a part of the history.
func (c *CatchUp) Read(view View) (err error) {
	c.history, c.to, err = c.read(view, maxRoundBytes)
	return err
}

// FinishCatchUp passes the history to the watches of a round. They are synced if nothing has been
// published since the start of the round. Otherwise they take part in a later round, after the
// others.
func (h *Hub) FinishCatchUp(c *CatchUp, s *Store) ([]WatchResponse, error) {
	var out []WatchResponse
	prev := prevCache{previous: s}
	for _, w := range c.watchers {
		// If there was a compaction since, the history may have gaps.
		if w.removed || w.stream.blocked || w.next > c.to || w.next < s.meta.Scheduled {
			continue
		}
		d, err := w.replay(c.history, c.to, h.revision, &prev)
		if err != nil {
			return nil, err
		}
		out = append(out, d...)
		if w.next > h.revision {
			w.sync()
		}
	}
	h.rotate(c)
	return out, nil
}

// rotate removes watches that have ended or are synced from the lagging ones. It moves the
// remaining watches of the round behind the others.
func (h *Hub) rotate(c *CatchUp) {
	served := make(map[*watcher]bool, len(c.watchers))
	for _, w := range c.watchers {
		served[w] = true
	}
	var first, last []*watcher
	for _, w := range h.lagging {
		switch {
		case w.removed || w.syncedIndex >= 0:
		case served[w]:
			last = append(last, w)
		default:
			first = append(first, w)
		}
	}
	h.lagging = append(first, last...)
}

// replay returns the events up to a revision that a watch has missed. As in etcd, the header has
// the current revision, not the last one that the watch has received.
func (w *watcher) replay(
	history []Changes, to, current int64, prev *prevCache,
) ([]WatchResponse, error) {
	var events []*mvccpb.Event
	for _, c := range history {
		if c.Revision < w.next || c.Revision > to {
			continue
		}
		for _, e := range c.Events {
			if w.group.keys.contains(string(e.Kv.Key)) {
				events = append(events, e)
			}
		}
	}
	w.next = to + 1
	events, err := prev.selectEvents(w.options, events)
	if err != nil || len(events) == 0 {
		return nil, err
	}
	return []WatchResponse{w.response(current, events, bytesOf(events))}, nil
}
