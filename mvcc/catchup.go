package mvcc

import (
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Limits on one round of catching up.
const (
	maxRoundWatches   = 512      // watches
	maxRoundRevisions = 1000     // revisions
	maxRoundWork      = 64 << 10 // revisions, or recent events, times watches
	maxRoundBytes     = 4 << 20  // bytes of values, and again of previous values
	minRoundBytes     = 64 << 10 // the same, while memory is short
	minRoundEvents    = 16       // what a watch may get, whatever [Hub.LimitEvents] says
)

// maxFinishBytes limits the previous values that one FinishCatchUp reads.
const maxFinishBytes = 1 << 20

// CatchUp is one round of catching up: some lagging watches, and the revisions to read for them.
type CatchUp struct {
	historyRange
	watchers  []*watcher
	backlogs  []*backlog
	completed int // the number of backlogs that need no more previous values
	history   []Changes
	isRead    bool
	maxEvents int   // of all backlogs
	room      int64 // the bytes that all backlogs may get
	prev      prevCache
	prevBytes int64 // the size of the previous values that have been read
}

// StartCatchUp starts a round. It handles the lagging watches in three ways:
//
//   - If a watch needs revisions that are compacted, it ends.
//   - If it lags only a little and needs few previous values, it gets its events from memory and is
//     synced.
//   - For the others, [CatchUp.Read] reads the history, which needs neither Hub nor Store. Then
//     [Hub.FinishCatchUp] passes it.
//
// Watches beyond the limits of a round are left for the next call. If the last round is unfinished,
// it only returns that one, and the other watches wait.
//
// If the CatchUp is nil, the next call is due when a stream is unblocked, a watch starts to lag, or
// [Hub.LimitEvents] has raised the limit.
func (h *Hub) StartCatchUp(s *Store) ([]WatchResponse, *CatchUp, error) {
	if round := h.unfinished; round != nil {
		h.unfinished = nil
		return nil, round, nil
	}
	var out []WatchResponse
	job := &CatchUp{maxEvents: h.maxEvents}
	var nearlySynced []*watcher
	left := h.lagging[:0]
	taken, work, isFull := 0, 0, false
	for _, w := range h.lagging {
		if w.removed {
			continue
		}
		hasRoom := taken < maxRoundWatches && work < maxRoundWork
		waits := w.stream.blocked || h.lacksRoom(w)
		if waits || !hasRoom {
			isFull = isFull || !waits
			left = append(left, w)
			continue
		}
		taken++
		w.needs = 0
		mayLackPrevious := w.options&withPrev != 0 && w.next == s.meta.Scheduled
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
			h.sync(w)
		case len(h.recent) > 0 && h.recent[0].Revision <= w.next && !mayLackPrevious:
			nearlySynced = append(nearlySynced, w)
			work += h.countRecentEvents(w.next)
		default:
			left = append(left, w)
			job.watchers = append(job.watchers, w)
		}
	}
	clear(h.lagging[len(left):])
	out, tooCostly, err := h.deliverRecent(out, nearlySynced, s)
	if err != nil {
		return nil, nil, err
	}
	h.lagging = append(left, tooCostly...)
	job.watchers = append(job.watchers, tooCostly...)
	from := h.revision + 1
	for _, w := range job.watchers {
		from = min(from, w.next)
	}
	revisions := min(maxRoundRevisions, int64(maxRoundWork/max(1, len(job.watchers))))
	job.backlogs = backlogsOf(job.watchers)
	job.room = max(h.room, int64(clampToRoundLimits(int64(len(job.backlogs))*minRoundBytes)))
	job.selectHistory(s, from, min(from+revisions-1, h.revision))
	// If this call has skipped watches and has synced or ended others, the next call can serve the
	// skipped ones. So this call returns a round even if it is empty, and the caller calls again.
	hasMore := isFull && len(job.watchers) < taken
	if job.from > job.to && !hasMore {
		return out, nil, nil
	}
	return out, job, nil
}

// LimitEvents limits the events of a round, because a revision is never split and may be huge. Each
// watch gets at most half of what the others have left, and waits at a larger revision.
func (h *Hub) LimitEvents(n int) { h.maxEvents = n }

func shareOf(eventsLeft int) int { return max(minRoundEvents, eventsLeft/2) }

func (h *Hub) lacksRoom(w *watcher) bool { return w.needs > shareOf(h.maxEvents) }

// StreamsOverLimit returns the streams with a watch that waits because of [Hub.LimitEvents].
func (h *Hub) StreamsOverLimit() map[StreamID]bool {
	streams := map[StreamID]bool{}
	for _, w := range h.lagging {
		if !w.removed && h.lacksRoom(w) {
			streams[w.stream.id] = true
		}
	}
	return streams
}

// clampToRoundLimits keeps a number of bytes between minRoundBytes and maxRoundBytes.
func clampToRoundLimits(n int64) int { return int(min(max(n, minRoundBytes), maxRoundBytes)) }

// divideRoom limits the backlogs, which have just been filled. Each gets a part of the room in
// proportion to what it has missed, so a watch of keys that have not changed takes nothing.
func (c *CatchUp) divideRoom() {
	eventsLeft, total := c.maxEvents, 0
	sizes := make([]int, len(c.backlogs))
	for i, b := range c.backlogs {
		b.truncate(shareOf(eventsLeft))
		eventsLeft -= len(b.missed())
		sizes[i] = bytesOf(b.missed())
		total += sizes[i]
	}
	for i, b := range c.backlogs {
		part := float64(sizes[i]) / float64(max(1, total))
		b.limit = clampToRoundLimits(int64(min(part*float64(c.room), maxRoundBytes)))
		b.truncateBytes()
	}
}

// selectHistory selects the first revisions of the range [from, to] for the round. Those that are
// not stored yet come from memory, because storing a huge deletion takes long.
func (c *CatchUp) selectHistory(s *Store, from, to int64) {
	c.historyRange = s.storedHistory(from, to)
	if from <= s.stored {
		return
	}
	for rev, size := from, 0; rev <= to && size < clampToRoundLimits(c.room); rev++ {
		events := s.pendingEvents(rev)
		c.history, c.to = append(c.history, Changes{Revision: rev, Events: events}), rev
		size += bytesOf(events[:min(len(events), maxRoundBytes/eventBytes+1)])
	}
}

// countRecentEvents returns the number of events from a recent revision on.
func (h *Hub) countRecentEvents(from int64) (n int) {
	for _, c := range slices.Backward(h.recent) {
		if c.Revision < from {
			break
		}
		n += len(c.Events)
	}
	return n
}

// deliverRecent syncs watches whose missed revisions are all in memory. It also returns those that
// it has left for a round, because they need too many values or previous values.
func (h *Hub) deliverRecent(
	out []WatchResponse, watchers []*watcher, s *Store,
) (_ []WatchResponse, tooCostly []*watcher, err error) {
	backlogs := backlogsOf(watchers)
	collectEvents(backlogs, h.recent)
	prev := prevCache{previous: s}
	budget := int(min(int64(h.limits.previousBytes), h.room))
	limit := clampToRoundLimits(h.room / int64(max(1, len(backlogs))))
	eventsLeft := h.maxEvents
	for _, b := range backlogs {
		hasTooMany := len(b.missed()) > shareOf(eventsLeft)
		if hasTooMany || b.exceeds(limit) || !prev.tryReserve(b.incomplete, &budget) {
			tooCostly = append(tooCostly, b.watchers...)
			continue
		}
		eventsLeft -= len(b.missed())
		if err := b.addPrevious(len(b.incomplete), &prev); err != nil {
			return nil, nil, err
		}
		out = h.deliver(out, b, h.revision)
	}
	return out, tooCostly, nil
}

// Read reads the history for the round. The view must have been taken after the start of the round,
// and before the Store changes. Otherwise a compaction may have removed a part of the history.
func (c *CatchUp) Read(view View) (err error) {
	if c.isRead {
		return nil
	}
	if c.history == nil {
		if c.history, c.to, err = c.read(view, clampToRoundLimits(c.room)); err != nil {
			return err
		}
	}
	collectEvents(c.backlogs, c.history)
	c.divideRoom()
	c.isRead = true
	return nil
}

// FinishCatchUp passes the history to the watches of a round. They are synced if nothing has been
// published since the start of the round. Otherwise they take part in a later round, after the
// others.
//
// One revision can have millions of events, and no write is applied while their previous values are
// read. So a call reads only some of them, and the next [Hub.StartCatchUp] continues the round. If
// they exceed [Options.MaxResponse], the watch is cancelled.
func (h *Hub) FinishCatchUp(c *CatchUp, s *Store) ([]WatchResponse, error) {
	if c.to > s.meta.Revision {
		// A snapshot has replaced the Store with an older one, which lacks the previous values.
		return nil, nil
	}
	if err := c.readPrevious(s, h.limits.finishBytes); err != nil {
		return nil, err
	}
	if c.completed < len(c.backlogs) {
		h.unfinished = c
		return nil, nil
	}
	// The backlogs of a round are delivered together. Otherwise the first response could block a
	// stream, and its other watches would need another round.
	var out []WatchResponse
	for _, b := range c.backlogs {
		if !b.isNeeded(s) {
			continue
		}
		for _, w := range b.watchers {
			w.needs = b.needs
		}
		out = h.deliver(out, b, min(c.to, b.end-1))
		if b.reason != "" {
			out = h.cancelAtEnd(out, b)
		}
	}
	h.rotate(c)
	return out, nil
}

// readPrevious adds previous values to the backlogs, until a budget of bytes is used up.
func (c *CatchUp) readPrevious(s *Store, budget int) error {
	c.prev.previous = s
	for ; c.completed < len(c.backlogs); c.completed++ {
		b := c.backlogs[c.completed]
		if !b.isNeeded(s) {
			b.watchers = nil // it stays incomplete, so it must never be delivered
			continue
		}
		c.prev.isLastUse = c.completed == len(c.backlogs)-1
		n := 0
		for ; n < len(b.incomplete) && budget > 0; n++ {
			size, ok := c.admit(b, b.incomplete[n], s)
			if !ok {
				b.endBefore(b.incomplete[n].Kv.ModRevision)
				n = len(b.incomplete)
				break
			}
			budget -= eventBytes + size
		}
		if err := b.addPrevious(n, &c.prev); err != nil || len(b.incomplete) > 0 {
			return err
		}
	}
	return nil
}

// admit returns the size of an event's previous value, and whether the round includes it. A full
// round begins no further revision. If no later round can include it either, admit sets the reason.
//
// A watch that starts at the compacted revision gets its events without previous values, as in etcd.
func (c *CatchUp) admit(b *backlog, e *mvccpb.Event, s *Store) (size int, ok bool) {
	size, rev := c.prev.bytesToRead(e), e.Kv.ModRevision
	excess, hasBegun := c.prevBytes-maxRoundBytes, rev == b.reading
	switch {
	case rev <= s.meta.Scheduled && !createsKey(e) && (hasBegun || !b.isStart):
		b.reason = ReasonCompacted
	case size == 0:
		return 0, true
	case hasBegun && excess > s.maxResponse:
		b.reason = reasonTooLarge
	case hasBegun || (excess <= 0 && b.prevBytes <= b.limit):
		b.reading, c.prevBytes = rev, c.prevBytes+int64(eventBytes+size)
		b.prevBytes += eventBytes + size
		return size, true
	}
	return 0, false
}

// rotate removes watches that have ended or are synced from the lagging ones. It moves the
// watches for which the round had room behind the others.
func (h *Hub) rotate(c *CatchUp) {
	served := make(map[*watcher]bool, len(c.watchers))
	for _, b := range c.backlogs {
		for _, w := range b.watchers {
			served[w] = b.end > c.to || len(b.events) > 0
		}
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
