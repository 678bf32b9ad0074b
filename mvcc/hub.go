package mvcc

import (
	"bytes"
	"maps"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// StreamID identifies a stream of watches. The caller chooses it.
type StreamID uint64

// NoWatch is the watch id for messages that concern no single watch: a refusal, or the progress of
// a whole stream.
const NoWatch = -1

// Reasons for refusing a watch, with etcd's texts.
const (
	reasonDuplicate = "mvcc: duplicate watch ID provided on the WatchStream"
	reasonEmpty     = "mvcc: watcher range is empty"
)

// Reasons for cancelling a watch with prev_kv.
const (
	reasonTooLarge  = "zebu: the previous values of the next revision do not fit into memory"
	ReasonCompacted = "zebu: the previous values of the next revision have been compacted"
)

// WatchResponse is a message to a stream. The responses to a stream must be sent in the order in
// which the Hub's methods return them.
type WatchResponse struct {
	Stream          StreamID
	Watch           int64
	Revision        int64 // for the header; 0 if a compaction has ended the watch, as in etcd
	Created         bool
	Canceled        bool
	CompactRevision int64
	Reason          string
	// Events contains whole revisions. Responses that share this slice follow one another in the
	// result of a call, so it needs to be encoded only once.
	Events   []*mvccpb.Event
	Bytes    int  // approximate size of Events
	Fragment bool // the client accepts a large message in parts
}

// Previous returns a key as it was before a revision, or nil if it did not exist; see
// [Store.PrevKV].
type Previous interface {
	PrevKV(key []byte, rev int64) (*mvccpb.KeyValue, error)
}

// Hub passes changes to watches. A watch is either synced or lagging. A synced watch has received
// all revisions up to the current one, and [Hub.Publish] passes the next one. A lagging watch
// catches up with the history ([Hub.StartCatchUp]). Each watch gets every revision once, in order
// and whole. Like the Store, a Hub has no lock.
type Hub struct {
	revision    int64
	streams     map[StreamID]*stream
	groups      watcherGroups
	lagging     []*watcher // in the order in which they are served
	recent      []Changes  // the last revisions, for watches that lag a little
	recentSizes []int      // the size of each entry in recent, in bytes
	recentBytes int        // sum of recentSizes
	watches     int
	synced      int
	unfinished  *CatchUp // the round that the next StartCatchUp continues
	room        int64    // see [Hub.LimitPrevious]
	maxEvents   int      // see LimitEvents
	limits      hubLimits
}

// hubLimits bound the work that a Hub does while writes wait. Tests lower them.
type hubLimits struct {
	recentBytes   int
	previousBytes int
	finishBytes   int
}

// stream contains the watches of a client's stream.
type stream struct {
	id      StreamID
	watches map[int64]*watcher
	next    int64 // the id for the next watch
	blocked bool
}

// watcher is one watch.
type watcher struct {
	stream        *stream
	id            int64
	group         *watcherGroup
	options       watchOptions
	syncedIndex   int   // index in group.synced[options], -1 if it lags
	start         int64 // first revision that the client has requested, 0 if none
	next          int64 // first revision to send, if it lags or starts in the future
	sentSinceTick bool  // has had a response since the last progress tick
	progress      bool
	fragment      bool
	removed       bool
	needs         int // the events of its next revision, if a round had no room for them
}

// watchOptions distinguishes watches of the same keys: by their filters, and by whether they need
// the previous value.
type watchOptions uint8

const (
	noPut watchOptions = 1 << iota
	noDelete
	withPrev
	numWatchOptions = 1 << iota
)

// wants reports whether watches with these options get an event.
func (o watchOptions) wants(e *mvccpb.Event) bool {
	if e.Type == mvccpb.DELETE {
		return o&noDelete == 0
	}
	return o&noPut == 0
}

// filter returns the events that watches with these options get. The result may be the argument.
func (o watchOptions) filter(events []*mvccpb.Event) (wanted []*mvccpb.Event) {
	if o&(noPut|noDelete) == 0 {
		return events
	}
	for _, e := range events {
		if o.wants(e) {
			wanted = append(wanted, e)
		}
	}
	return wanted
}

// NewHub returns a Hub for a key space at the given revision.
func NewHub(revision int64) *Hub {
	return &Hub{
		revision:  revision,
		room:      math.MaxInt64,
		maxEvents: math.MaxInt,
		streams:   map[StreamID]*stream{},
		groups:    newWatcherGroups(),
		limits: hubLimits{
			recentBytes:   maxRecentSize,
			previousBytes: maxPreviousBytes,
			finishBytes:   maxFinishBytes,
		},
	}
}

// Watches returns the number of watches.
func (h *Hub) Watches() int { return h.watches }

// Lagging returns the number of watches that are not synced.
func (h *Hub) Lagging() int { return h.watches - h.synced }

// Create starts a watch. The stream need not exist yet. It returns the response for the client.
func (h *Hub) Create(id StreamID, r *pb.WatchCreateRequest) WatchResponse {
	s := h.streams[id]
	if s == nil {
		s = &stream{id: id, watches: map[int64]*watcher{}}
		h.streams[id] = s
	}
	key := r.Key
	if len(key) == 0 {
		key = []byte{0}
	}
	keys := makeInterval(key, r.RangeEnd)
	refused := WatchResponse{
		Stream:   id,
		Watch:    NoWatch,
		Revision: h.revision,
		Created:  true,
		Canceled: true,
	}
	switch _, taken := s.watches[r.WatchId]; {
	case r.StartRevision < 0:
		refused.Reason = rpctypes.ErrCompacted.Error()
		return refused
	case !keys.single && !keys.open && bytes.Compare(key, r.RangeEnd) >= 0:
		refused.Reason = reasonEmpty
		return refused
	case r.WatchId != 0 && taken:
		refused.Reason = reasonDuplicate
		return refused
	}
	w := &watcher{
		stream:      s,
		id:          r.WatchId,
		start:       r.StartRevision,
		next:        r.StartRevision,
		progress:    r.ProgressNotify,
		fragment:    r.Fragment,
		syncedIndex: -1,
	}
	if w.id == 0 {
		for s.watches[s.next] != nil {
			s.next++
		}
		w.id = s.next
		s.next++
	}
	for _, f := range r.Filters {
		switch f {
		case pb.WatchCreateRequest_NOPUT:
			w.options |= noPut
		case pb.WatchCreateRequest_NODELETE:
			w.options |= noDelete
		}
	}
	if r.PrevKv {
		w.options |= withPrev
	}
	s.watches[w.id] = w
	h.watches++
	w.group = h.groups.groupFor(keys)
	w.group.watches++
	if w.next == 0 || w.next > h.revision {
		h.sync(w)
	} else {
		h.lagging = append(h.lagging, w)
	}
	return WatchResponse{Stream: id, Watch: w.id, Revision: h.revision, Created: true}
}

func (h *Hub) sync(w *watcher) {
	h.synced++
	list := &w.group.synced[w.options]
	w.syncedIndex = len(*list)
	*list = append(*list, w)
}

func (h *Hub) unsync(w *watcher) {
	h.synced--
	list := w.group.synced[w.options]
	last := len(list) - 1
	list[w.syncedIndex] = list[last]
	list[w.syncedIndex].syncedIndex = w.syncedIndex
	list[last] = nil
	w.group.synced[w.options] = list[:last]
	w.syncedIndex = -1
}

// markUnsynced makes a synced watch lag. It then catches up from revision next on.
func (h *Hub) markUnsynced(w *watcher, next int64) {
	h.unsync(w)
	w.next = max(w.next, next)
	h.lagging = append(h.lagging, w)
}

// Cancel ends a watch at its client's request. For an unknown watch there is no answer.
func (h *Hub) Cancel(id StreamID, watch int64) []WatchResponse {
	s := h.streams[id]
	if s == nil || s.watches[watch] == nil {
		return nil
	}
	h.drop(s.watches[watch])
	return []WatchResponse{{Stream: id, Watch: watch, Revision: h.revision, Canceled: true}}
}

// drop removes a watch. It may remain in h.lagging until the next round.
func (h *Hub) drop(w *watcher) {
	if w.syncedIndex >= 0 {
		h.unsync(w)
	}
	w.removed = true
	delete(w.stream.watches, w.id)
	h.watches--
	w.group.watches--
	if w.group.watches == 0 {
		h.groups.removeGroup(w.group.keys)
	}
}

// CloseStream ends all watches of a stream, without responses.
func (h *Hub) CloseStream(id StreamID) {
	s := h.streams[id]
	if s == nil {
		return
	}
	for _, w := range s.inOrder() {
		h.drop(w)
	}
	delete(h.streams, id)
}

func (s *stream) inOrder() []*watcher {
	list := make([]*watcher, 0, len(s.watches))
	for _, id := range slices.Sorted(maps.Keys(s.watches)) {
		list = append(list, s.watches[id])
	}
	return list
}

// Block reports that a stream cannot accept more. Its watches start to lag at their next event.
// They catch up after [Hub.Unblock].
func (h *Hub) Block(id StreamID) {
	if s := h.streams[id]; s != nil {
		s.blocked = true
	}
}

// Unblock reports that a stream accepts responses again.
func (h *Hub) Unblock(id StreamID) {
	if s := h.streams[id]; s != nil {
		s.blocked = false
	}
}

// Reset reports that the key space has been replaced by one at the given revision, for example by a
// snapshot from another server. All watches continue after the last revision that they have
// received.
func (h *Hub) Reset(revision int64) {
	seen := h.revision
	h.revision, h.recent, h.recentSizes, h.recentBytes = revision, nil, nil, 0
	for _, id := range slices.Sorted(maps.Keys(h.streams)) {
		for _, w := range h.streams[id].inOrder() {
			if w.syncedIndex >= 0 {
				h.markUnsynced(w, seen+1)
			}
		}
	}
}

// Progress answers a client's question about the progress of its stream. If all its watches have
// started and are synced, they have received everything up to the current revision. Otherwise, or
// if there are no watches, there is no answer.
func (h *Hub) Progress(id StreamID) []WatchResponse {
	s := h.streams[id]
	if s == nil || len(s.watches) == 0 {
		return nil
	}
	for _, w := range s.watches {
		if !h.upToDate(w) {
			return nil
		}
	}
	return []WatchResponse{{Stream: id, Watch: NoWatch, Revision: h.revision}}
}

// upToDate reports whether a watch has started and has received everything up to the current
// revision.
func (h *Hub) upToDate(w *watcher) bool { return w.syncedIndex >= 0 && w.start <= h.revision }

// ProgressTick must be called once per interval. It returns a progress message for each watch that
// has requested them and has had no response since the last call.
func (h *Hub) ProgressTick() (out []WatchResponse) {
	for _, id := range slices.Sorted(maps.Keys(h.streams)) {
		s := h.streams[id]
		for _, w := range s.inOrder() {
			if w.progress && !w.sentSinceTick && !s.blocked && h.upToDate(w) {
				out = append(out, WatchResponse{Stream: id, Watch: w.id, Revision: h.revision})
			}
			w.sentSinceTick = false
		}
	}
	return out
}
