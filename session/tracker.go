package session

import (
	"cmp"
	"slices"

	"zebu/proto"
)

// Owner identifies the server that a session's client is connected to: the leader itself or one of
// its learner links. The caller chooses the numbers; 0 means no owner.
type Owner int64

// Bucket is a deadline and the sessions that expire then.
type Bucket struct {
	Deadline proto.Millis // monotonic
	IDs      []proto.SessionID
}

// Tracker determines when sessions expire. The leader uses one for all global sessions, and each
// server uses one for its local sessions. A standalone server uses one for all sessions. A Tracker
// is not part of the replicated state: a new leader starts to track all sessions of the [Table]
// again.
//
// As in ZooKeeper, deadlines are rounded up to multiples of the tick
// (docs/protocol/sessions.md#expiry), so many sessions have the same one. Sessions with the same
// deadline form a ring: a doubly linked list through a head slot, which has no session. Touching a
// session moves it to another ring.
type Tracker struct {
	tick      proto.Millis
	index     map[proto.SessionID]uint32
	slots     []slot // slot 0 is the head of the ring of expired sessions
	firstFree uint32 // first free slot, linked by next; 0 for none
	buckets   map[proto.Millis]uint32
	passed    proto.Millis // Due has moved all buckets up to this deadline to the expired ring
	leases    bool         // see GrantLeases
}

// slot is a session or the head of a ring.
type slot struct {
	id         proto.SessionID
	deadline   proto.Millis
	owner      Owner
	timeout    int32
	prev, next uint32 // the slot itself if it is in no ring
	closing    bool
	head       bool
}

// expiredRing is the head of the ring of sessions whose deadline has passed.
const expiredRing = 0

// NewTracker returns an empty tracker. tick is the server's tickTime.
func NewTracker(tick proto.Millis) *Tracker {
	return &Tracker{
		tick:    max(tick, 1),
		index:   make(map[proto.SessionID]uint32),
		slots:   []slot{{head: true}},
		buckets: make(map[proto.Millis]uint32),
		passed:  -1 << 62,
	}
}

// Track starts to track a session with a timeout in milliseconds. It reports whether the session is
// new. If the session is already tracked, Track sets the timeout and touches the session, because a
// client that resumes its session can negotiate another timeout. It does not change a closing
// session.
func (t *Tracker) Track(id proto.SessionID, timeout int32, now proto.Millis) bool {
	i, ok := t.index[id]
	if ok {
		if s := &t.slots[i]; !s.closing {
			s.timeout = timeout
			t.Touch(id, now)
		}
		return false
	}
	i = t.newSlot()
	t.slots[i] = slot{
		id:       id,
		timeout:  timeout,
		prev:     i,
		next:     i,
		deadline: t.deadline(timeout, now),
	}
	t.index[id] = i
	t.addToRing(i)
	return true
}

// deadline returns the first multiple of the tick after now + timeout, as ZooKeeper does.
func (t *Tracker) deadline(timeout int32, now proto.Millis) proto.Millis {
	if t.leases {
		now += grace(timeout)
	}
	return ((now+proto.Millis(timeout))/t.tick + 1) * t.tick
}

// Touch sets a session's deadline to now plus its timeout. It returns false if the session is
// closing or not tracked. A tracker that grants leases keeps a later deadline.
func (t *Tracker) Touch(id proto.SessionID, now proto.Millis) bool {
	i, ok := t.index[id]
	if !ok || t.slots[i].closing {
		return false
	}
	s := &t.slots[i]
	if d := t.deadline(s.timeout, now); d > s.deadline || !t.leases {
		t.setDeadline(i, d)
	}
	return true
}

func (t *Tracker) setDeadline(i uint32, d proto.Millis) {
	if d != t.slots[i].deadline {
		t.removeFromRing(i)
		t.slots[i].deadline = d
		t.addToRing(i)
	}
}

// Due appends to dst the sessions whose deadline has passed, except those that are closing. The
// earliest deadline comes first. Sessions with the same deadline are in the order in which they
// received it. The next call returns the same sessions again unless the caller touches, closes or
// removes them.
func (t *Tracker) Due(now proto.Millis, dst []proto.SessionID) []proto.SessionID {
	if now >= t.passed+t.tick {
		t.moveExpired(now)
	}
	for i := t.slots[expiredRing].next; i != expiredRing; {
		s := &t.slots[i]
		next := s.next
		if s.closing {
			t.removeFromRing(i)
		} else {
			dst = append(dst, s.id)
		}
		i = next
	}
	return dst
}

// moveExpired moves all sessions whose deadline has passed to the ring of expired sessions.
func (t *Tracker) moveExpired(now proto.Millis) {
	t.passed = now - now%t.tick
	var over []proto.Millis
	for d := range t.buckets {
		if d <= now {
			over = append(over, d)
		}
	}
	slices.Sort(over)
	for _, d := range over {
		h := t.buckets[d]
		delete(t.buckets, d)
		head, due := &t.slots[h], &t.slots[expiredRing]
		t.slots[head.next].prev = due.prev
		t.slots[due.prev].next = head.next
		t.slots[head.prev].next = expiredRing
		due.prev = head.prev
		t.freeSlot(h)
	}
}

// SetClosing marks a session whose closeSession transaction is outstanding. The session accepts no
// more requests, and Due no longer returns it. SetClosing reports whether the session is tracked.
func (t *Tracker) SetClosing(id proto.SessionID) bool {
	i, ok := t.index[id]
	if ok {
		t.slots[i].closing = true
	}
	return ok
}

// Check checks a request that arrives through owner. It returns ErrSessionExpired if the session is
// unknown or closing, and ErrSessionMoved if it has another owner. If the session has no owner yet,
// Check sets it.
func (t *Tracker) Check(id proto.SessionID, owner Owner) proto.ErrCode {
	i, ok := t.index[id]
	if !ok || t.slots[i].closing {
		return proto.ErrSessionExpired
	}
	s := &t.slots[i]
	if s.owner == 0 {
		s.owner = owner
	}
	if s.owner != owner {
		return proto.ErrSessionMoved
	}
	return proto.OK
}

// SetOwner sets the owner of a session. It returns false if the session is closing or not tracked.
func (t *Tracker) SetOwner(id proto.SessionID, owner Owner) bool {
	i, ok := t.index[id]
	if !ok || t.slots[i].closing {
		return false
	}
	t.slots[i].owner = owner
	return true
}

// Owner returns the owner of a session, or 0 if it has none.
func (t *Tracker) Owner(id proto.SessionID) Owner {
	if i, ok := t.index[id]; ok {
		return t.slots[i].owner
	}
	return 0
}

// Timeout returns a session's timeout in milliseconds and reports whether the session is tracked.
func (t *Tracker) Timeout(id proto.SessionID) (int32, bool) {
	if i, ok := t.index[id]; ok {
		return t.slots[i].timeout, true
	}
	return 0, false
}

// Remove stops tracking a session and reports whether it was tracked.
func (t *Tracker) Remove(id proto.SessionID) bool {
	i, ok := t.index[id]
	if !ok {
		return false
	}
	t.removeFromRing(i)
	delete(t.index, id)
	t.freeSlot(i)
	return true
}

// Len returns the number of tracked sessions.
func (t *Tracker) Len() int { return len(t.index) }

// Buckets returns all deadlines in order, each with its sessions in the order of their ids. The
// `dump` command prints them. Closing sessions are left out after their deadline.
func (t *Tracker) Buckets() []Bucket {
	waiting := make([]slot, 0, len(t.index))
	for i := range t.slots {
		if s := t.slots[i]; !s.head && s.next != uint32(i) {
			waiting = append(waiting, s)
		}
	}
	slices.SortFunc(waiting, func(a, b slot) int {
		return cmp.Or(cmp.Compare(a.deadline, b.deadline), cmp.Compare(uint64(a.id), uint64(b.id)))
	})
	var out []Bucket
	for _, s := range waiting {
		if len(out) == 0 || out[len(out)-1].Deadline != s.deadline {
			out = append(out, Bucket{Deadline: s.deadline})
		}
		last := &out[len(out)-1]
		last.IDs = append(last.IDs, s.id)
	}
	return out
}

// addToRing adds slot i, which is in no ring, to the end of the ring of its deadline.
func (t *Tracker) addToRing(i uint32) {
	var h uint32 = expiredRing
	if d := t.slots[i].deadline; d > t.passed {
		var ok bool
		h, ok = t.buckets[d]
		if !ok {
			h = t.newSlot()
			t.slots[h] = slot{head: true, deadline: d, prev: h, next: h}
			t.buckets[d] = h
		}
	}
	s, head := &t.slots[i], &t.slots[h]
	s.prev, s.next = head.prev, h
	t.slots[head.prev].next = i
	head.prev = i
}

// removeFromRing removes slot i from its ring. If the ring is then empty, its bucket is removed
// too.
func (t *Tracker) removeFromRing(i uint32) {
	s := &t.slots[i]
	p, n := s.prev, s.next
	t.slots[p].next, t.slots[n].prev = n, p
	s.prev, s.next = i, i
	if p == n && t.slots[p].head && p != expiredRing {
		delete(t.buckets, t.slots[p].deadline)
		t.freeSlot(p)
	}
}

func (t *Tracker) newSlot() uint32 {
	if i := t.firstFree; i != 0 {
		t.firstFree = t.slots[i].next
		return i
	}
	t.slots = append(t.slots, slot{})
	return uint32(len(t.slots) - 1)
}

// freeSlot adds slot i to the free slots. It marks the slot as a head, so that Buckets skips it.
func (t *Tracker) freeSlot(i uint32) {
	t.slots[i] = slot{head: true, next: t.firstFree}
	t.firstFree = i
}
