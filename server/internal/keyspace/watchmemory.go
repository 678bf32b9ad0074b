package keyspace

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/internal/env"
	"zebu/server/internal/watchbudget"
)

// The marks of [watchMemory], in quarters of the memory for responses.
const (
	// Above shortMark, the streams that hold the most stop queueing, and their watches lag.
	shortMark = 1
	// Above fullMark, history is queued without its large values, and the gateway closes clients
	// that read nothing if others lack memory. What is left is for the new events of clients that
	// keep up.
	fullMark = 5
	// Above lastMark, new events are queued without their large values too.
	lastMark = 6
	// The reserve is beyond these marks. It is for small loans that would wait behind large ones,
	// and again for small revisions of history while the memory is exceeded.
	reserveSize = 1
)

const (
	// While memory is short, a stream may queue this fraction of what is left, and at least
	// minAllowance.
	allowanceShare, minAllowance = 8, 64 << 10
	// A stream whose events are at most burstTime old gets its share even beside huge loans.
	// Otherwise two large writes in a row would make it lag, and a compaction would cancel its
	// watches.
	burstTime proto.Millis = 100
	// eventBytes is about the memory of an event and its encoding, besides keys and values.
	eventBytes = 256
	// maxEventBytes is about the most for an event whose large values are omitted.
	maxEventBytes = eventBytes + 4*watchbudget.LargeValue
)

// watchMemory counts the events of all streams, from when they are queued until the client has read
// them. What several streams share counts once.
type watchMemory struct {
	env     *env.Env
	catchUp chan struct{} // gets a token when history may be read again
	// withoutRoom has the streams whose history waits for memory.
	withoutRoom atomic.Pointer[map[mvcc.StreamID]bool]

	mu          sync.Mutex // the last lock that a goroutine takes
	queued      atomic.Int64
	extra       atomic.Int64 // the part of queued that is history from the reserve
	lent        atomic.Int64
	values      map[*mvccpb.KeyValue]int // the large values, and how many holdings have each
	fromReserve int64                    // not part of lent
	waiting     []*request               // oldest first
	wanted      int64                    // their bytes
}

// holding is a slice of events that streams have queued.
type holding struct {
	events     []*mvccpb.Event
	large      []*mvccpb.KeyValue // those with large values, which other holdings may have too
	bytes      int64              // with those values
	small      int64              // without them
	omitted    int64              // the values that it lacks, because they did not fit; sending needs a loan
	freshUntil proto.Millis       // see burstTime
	isLate     bool               // it was added while the memory was exceeded
	isExtra    bool               // see [watchMemory]
	streams    atomic.Int64
}

// loan is memory with which one stream completes or converts a response.
type loan struct {
	bytes         int64
	isFromReserve bool
}

// request is a loan that a stream waits for.
type request struct {
	loan
	granted chan struct{}
}

func (m *watchMemory) mark(quarters int64) int64 {
	return m.env.Memory.ForResponses() / 4 * quarters
}

func (m *watchMemory) used() int64 { return m.queued.Load() + m.lent.Load() }

// allowance returns how many unshared bytes a stream may hold and still queue more.
func (m *watchMemory) allowance() int64 {
	used := m.used()
	if used <= m.mark(shortMark) {
		return math.MaxInt64
	}
	return max(minAllowance, (m.mark(fullMark)-used)/allowanceShare)
}

// burstAllowance is the allowance of a stream that keeps up. Huge loans alone do not take it away.
func (m *watchMemory) burstAllowance() int64 {
	return max(m.mark(fullMark)-m.used(), m.mark(shortMark)-m.queued.Load()) / allowanceShare
}

// forPrevious returns how many bytes of previous values the next writes may read.
func (m *watchMemory) forPrevious() int64 {
	if m.isExceeded() {
		return minAllowance
	}
	return max(min(m.mark(shortMark), m.mark(lastMark)-m.used()), maxResponseBytes)
}

// forRound returns how many bytes the next round of catching up may queue.
func (m *watchMemory) forRound() int64 { return min(m.allowance(), m.mark(shortMark)) }

// eventsForRound returns how many events it may queue.
func (m *watchMemory) eventsForRound() int {
	if !m.isExceeded() {
		return math.MaxInt
	}
	return int((m.mark(reserveSize) - m.extra.Load()) / maxEventBytes)
}

// isExceeded reports whether what cannot be deferred, such as keys, has taken all memory.
func (m *watchMemory) isExceeded() bool { return m.queued.Load() > m.mark(lastMark) }

// excess returns how many bytes the streams hold or wait for above fullMark.
func (m *watchMemory) excess() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used() + m.wanted - m.mark(fullMark)
}

func isLarge(kv *mvccpb.KeyValue) bool {
	return kv != nil && len(kv.Value) >= watchbudget.LargeValue
}

// newHolding returns a holding with one user. Keys and small values count twice, because the
// gateway copies them.
func newHolding(events []*mvccpb.Event) *holding {
	h := &holding{events: events, small: int64(len(events)) * eventBytes}
	h.streams.Store(1)
	for _, e := range events {
		for _, kv := range [...]*mvccpb.KeyValue{e.Kv, e.PrevKv} {
			switch {
			case isLarge(kv):
				h.large = append(h.large, kv)
				h.small += 2 * int64(len(kv.Key))
				h.bytes += int64(len(kv.Value))
			case kv != nil:
				h.small += 2 * int64(len(kv.Key)+len(kv.Value))
			}
		}
	}
	h.bytes += h.small
	return h
}

// hold counts the events of a response for one user, who must call release. If they are not small
// and do not fit below a mark, the result is deferred. Huge loans alone defer nothing.
func (m *watchMemory) hold(r *mvcc.WatchResponse, mark int64) *holding {
	h := newHolding(r.Events)
	m.mu.Lock()
	defer m.mu.Unlock()
	added := m.count(h, 1)
	fits := m.used()+added <= m.mark(mark) || m.queued.Load()+added <= m.mark(shortMark)
	// The next round would read such history again for another stream, beside this copy.
	fits = fits && (mark == lastMark || added <= m.mark(shortMark))
	if large := h.bytes - h.small; !fits && large > 0 && r.Bytes > watchbudget.SmallResponse {
		m.count(h, -1)
		h = newHolding(withoutLargeValues(r.Events))
		h.omitted, added = large, h.small
	}
	// Only what eventsForRound can have allowed uses the reserve.
	h.isLate = m.isExceeded()
	isSmall := int64(len(h.events))*maxEventBytes <= m.mark(reserveSize)/2
	h.isExtra = h.isLate && mark != lastMark && isSmall
	if h.isExtra {
		m.extra.Add(h.small)
	}
	m.queued.Add(added)
	return h
}

// count adds a holding to the users of its large values, or removes it if change is -1. It returns
// the bytes that no other holding has.
func (m *watchMemory) count(h *holding, change int) int64 {
	unshared := h.small
	for _, kv := range h.large {
		before := m.values[kv]
		m.values[kv] = before + change
		if before+change == 0 {
			delete(m.values, kv)
		}
		if before == 0 || before+change == 0 {
			unshared += int64(len(kv.Value))
		}
	}
	return unshared
}

// release ends one user's part in a holding, which may be nil.
func (m *watchMemory) release(h *holding) {
	if h == nil || h.streams.Add(-1) > 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	wasExceeded := m.isExceeded()
	m.queued.Add(-m.count(h, -1))
	if h.isExtra {
		m.extra.Add(-h.small)
	}
	if wasExceeded && (h.isExtra || !m.isExceeded()) {
		env.Signal(m.catchUp)
	}
	m.grant()
}

// borrow waits for memory. Unless it fails, the caller must call giveBack.
func (m *watchMemory) borrow(ctx context.Context, bytes int64) (loan, error) {
	r := &request{loan{bytes: bytes}, make(chan struct{})}
	m.mu.Lock()
	m.waiting, m.wanted = append(m.waiting, r), m.wanted+bytes
	m.grant()
	if last := len(m.waiting) - 1; last >= 0 { // it is r
		m.grantFromReserve(last)
	}
	m.mu.Unlock()
	select {
	case <-r.granted:
		return r.loan, nil
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.Index(m.waiting, r)
	if i < 0 {
		return r.loan, nil // it has just been granted
	}
	m.waiting, m.wanted = slices.Delete(m.waiting, i, i+1), m.wanted-bytes
	m.grant()
	return loan{}, ctx.Err()
}

func (m *watchMemory) giveBack(l loan) {
	if l.bytes == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if l.isFromReserve {
		m.fromReserve -= l.bytes
		m.grantFromReserve(0)
	} else {
		m.lent.Add(-l.bytes)
	}
	m.grant()
}

// grant grants the oldest loans that fit. Some do even if the queues are full, because those may
// belong to the streams that wait here.
func (m *watchMemory) grant() {
	for len(m.waiting) > 0 {
		r := m.waiting[0]
		if m.lent.Load() >= m.mark(shortMark) && m.used()+r.bytes > m.mark(fullMark) {
			return
		}
		m.waiting, m.wanted = m.waiting[1:], m.wanted-r.bytes
		m.lent.Add(r.bytes)
		close(r.granted)
	}
}

// grantFromReserve grants the waiting loans from an index on that fit twice into what is left of
// the reserve. So no group of slow clients can take it all from those with smaller responses.
func (m *watchMemory) grantFromReserve(from int) {
	left := slices.DeleteFunc(m.waiting[from:], func(r *request) bool {
		if m.fromReserve+2*r.bytes > m.mark(reserveSize) {
			return false
		}
		r.isFromReserve, m.fromReserve, m.wanted = true, m.fromReserve+r.bytes, m.wanted-r.bytes
		close(r.granted)
		return true
	})
	m.waiting = m.waiting[:from+len(left)]
}

// WatchMemory returns the bytes that the streams of watches hold. s may be nil.
func (s *Service) WatchMemory() int64 {
	if s == nil {
		return 0
	}
	s.memory.mu.Lock()
	defer s.memory.mu.Unlock()
	return s.memory.used() + s.memory.fromReserve
}
