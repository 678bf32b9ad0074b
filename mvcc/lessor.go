package mvcc

import (
	"container/heap"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/proto"
)

// Time constants of leases, as in etcd.
const (
	// RevokeRetry is the time, in milliseconds, after which an expired lease that still exists is
	// reported again.
	RevokeRetry proto.Millis = 3000
	// CheckpointInterval is how often the remaining time of a long lease is written to the log, in
	// milliseconds.
	CheckpointInterval proto.Millis = 5 * 60 * 1000
	// leaseRevokeRate is how many leases may expire in one second under a new leader.
	leaseRevokeRate = 750
)

// Lessor is the leader's clock for leases. The leader proposes what the Lessor reports, fenced with
// its epoch. It takes effect only when it is applied. A Lessor lives as long as the leadership.
// Times are from a monotonic clock.
type Lessor struct {
	leases      map[LeaseID]*timedLease
	expiry      leaseHeap
	checkpoints leaseHeap // leases to checkpoint, by time
}

// timedLease is a lease with its times.
type timedLease struct {
	id            LeaseID
	ttl           int64 // seconds
	remaining     int64 // seconds at the last checkpoint, proposed or applied; 0 if none
	clearProposed bool  // it has been proposed to clear the checkpoint
	expiresAt     proto.Millis
	reportAt      proto.Millis // when to report it as expired
	checkpointAt  proto.Millis // when to make a checkpoint
	heapIndex     [2]int       // index in expiry and in checkpoints, or -1
}

// NewLessor returns a Lessor for the leases of a state to which the whole log of earlier epochs has
// been applied. It is unknown when the leases were last renewed. So each of them gets its full TTL
// again, or the remaining time at its last checkpoint. In addition it gets extend, the time that
// the election may have taken. The expiry times are spread, so that not all leases expire at once.
func NewLessor(now proto.Millis, leases []Lease, extend proto.Millis) *Lessor {
	l := &Lessor{
		leases:      make(map[LeaseID]*timedLease, len(leases)),
		expiry:      leaseHeap{which: 0},
		checkpoints: leaseHeap{which: 1},
	}
	perSecond := map[proto.Millis]int{}
	later := map[proto.Millis]proto.Millis{} // where to continue if a second is full
	for _, lease := range leases {
		t := &timedLease{
			id:        lease.ID,
			ttl:       lease.TTL,
			remaining: lease.Remaining,
			heapIndex: [2]int{-1, -1},
		}
		l.leases[t.id] = t
		expiresAt := now + extend + t.lifetime()
		second := expiresAt / 1000
		for perSecond[second] >= leaseRevokeRate {
			second = max(second+1, later[second])
		}
		later[expiresAt/1000] = second
		perSecond[second]++
		l.setExpiry(now, t, second*1000+expiresAt%1000)
	}
	return l
}

// lifetime returns how long a lease lives after a renewal or a change of leader.
func (t *timedLease) lifetime() proto.Millis {
	if t.remaining > 0 {
		return proto.Millis(t.remaining) * 1000
	}
	return proto.Millis(t.ttl) * 1000
}

// setExpiry sets when a lease expires.
func (l *Lessor) setExpiry(now proto.Millis, t *timedLease, expiresAt proto.Millis) {
	t.expiresAt, t.reportAt = expiresAt, expiresAt
	l.expiry.set(t)
	if expiresAt-now > CheckpointInterval && t.heapIndex[1] < 0 {
		t.checkpointAt = now + CheckpointInterval
		l.checkpoints.set(t)
	}
}

// Granted reports a new lease. A known lease does not change.
func (l *Lessor) Granted(now proto.Millis, id LeaseID, ttl int64) {
	if l.leases[id] != nil {
		return
	}
	t := &timedLease{id: id, ttl: ttl, heapIndex: [2]int{-1, -1}}
	l.leases[id] = t
	l.setExpiry(now, t, now+t.lifetime())
}

// Revoked reports that a lease has been revoked.
func (l *Lessor) Revoked(id LeaseID) {
	if t, ok := l.leases[id]; ok {
		l.expiry.drop(t)
		l.checkpoints.drop(t)
		delete(l.leases, id)
	}
}

// Checkpointed reports that the remaining time of a lease has been written to the state.
func (l *Lessor) Checkpointed(now proto.Millis, id LeaseID, remaining int64) {
	t, ok := l.leases[id]
	if !ok {
		return
	}
	t.remaining = remaining
	if remaining == 0 {
		t.clearProposed = false
	}
	if t.lifetime() > CheckpointInterval {
		t.checkpointAt = now + CheckpointInterval
		l.checkpoints.set(t)
	}
}

// Renewal is the result of a keepalive.
type Renewal int

// Results of a keepalive.
const (
	Renewed Renewal = iota
	Missing         // there is no such lease: the client gets TTL 0
	// Expired means that the lease is about to be revoked and cannot be renewed. Call Renew again
	// when the revocation has been applied.
	Expired
	// HasCheckpoint means that the lease's checkpoint must be cleared first. Propose a checkpoint
	// with Remaining_TTL 0, and call Renew again when it has been applied.
	HasCheckpoint
	// Clearing means that such a checkpoint has already been proposed. Call Renew again when it has
	// been applied.
	Clearing
)

// Renew handles a keepalive. The lease gets its full TTL again, which is returned in seconds.
func (l *Lessor) Renew(now proto.Millis, id LeaseID) (int64, Renewal) {
	t, ok := l.leases[id]
	switch {
	case !ok:
		return 0, Missing
	case t.expiresAt <= now:
		return 0, Expired
	case t.clearProposed:
		return 0, Clearing
	case t.remaining > 0:
		t.clearProposed = true
		return 0, HasCheckpoint
	}
	l.setExpiry(now, t, now+t.lifetime())
	return t.ttl, Renewed
}

// Remaining returns the remaining time of a lease in seconds, rounded down as in etcd, or -1 if
// there is no such lease.
func (l *Lessor) Remaining(now proto.Millis, id LeaseID) int64 {
	t, ok := l.leases[id]
	if !ok {
		return -1
	}
	return int64(max(0, t.expiresAt-now) / 1000)
}

// Expired returns up to limit expired leases that have not been reported within [RevokeRetry]. The
// caller proposes to revoke them, only in the epoch of this leadership.
func (l *Lessor) Expired(now proto.Millis, limit int) (ids []LeaseID) {
	for len(ids) < limit && len(l.expiry.list) > 0 && l.expiry.list[0].reportAt <= now {
		t := l.expiry.list[0]
		t.reportAt = now + RevokeRetry
		l.expiry.set(t)
		ids = append(ids, t.id)
	}
	return ids
}

// Checkpoints returns up to limit leases whose remaining time must be written to the log now. The
// caller proposes that at once, so that each later renewal comes after it.
func (l *Lessor) Checkpoints(now proto.Millis, limit int) (list []*pb.LeaseCheckpoint) {
	for len(list) < limit && len(l.checkpoints.list) > 0 {
		t := l.checkpoints.list[0]
		if t.checkpointAt > now {
			break
		}
		l.checkpoints.drop(t)
		left := int64((t.expiresAt - now + 999) / 1000)
		if t.expiresAt > now && left < t.ttl && !t.clearProposed {
			t.remaining = left
			list = append(list, &pb.LeaseCheckpoint{ID: int64(t.id), Remaining_TTL: left})
		}
	}
	return list
}

// Next returns when to call [Lessor.Expired] and [Lessor.Checkpoints] again. It returns false if
// there is nothing to wait for.
func (l *Lessor) Next() (proto.Millis, bool) {
	at, ok := proto.Millis(0), false
	if len(l.expiry.list) > 0 {
		at, ok = l.expiry.list[0].reportAt, true
	}
	if len(l.checkpoints.list) > 0 && (!ok || l.checkpoints.list[0].checkpointAt < at) {
		at, ok = l.checkpoints.list[0].checkpointAt, true
	}
	return at, ok
}

// leaseHeap orders leases by the time of their report if which == 0, or of their checkpoint if
// which == 1.
type leaseHeap struct {
	which int
	list  []*timedLease
}

func (h *leaseHeap) time(i int) proto.Millis {
	if h.which == 0 {
		return h.list[i].reportAt
	}
	return h.list[i].checkpointAt
}

func (h *leaseHeap) Len() int { return len(h.list) }

// Less breaks ties by id, so that simulations are repeatable.
func (h *leaseHeap) Less(i, j int) bool {
	if h.time(i) != h.time(j) {
		return h.time(i) < h.time(j)
	}
	return h.list[i].id < h.list[j].id
}

func (h *leaseHeap) Swap(i, j int) {
	h.list[i], h.list[j] = h.list[j], h.list[i]
	h.list[i].heapIndex[h.which], h.list[j].heapIndex[h.which] = i, j
}

func (h *leaseHeap) Push(x any) {
	t := x.(*timedLease)
	t.heapIndex[h.which] = len(h.list)
	h.list = append(h.list, t)
}

func (h *leaseHeap) Pop() any {
	last := len(h.list) - 1
	t := h.list[last]
	h.list[last] = nil
	h.list = h.list[:last]
	t.heapIndex[h.which] = -1
	return t
}

// set adds a lease, or moves it to the place for its time.
func (h *leaseHeap) set(t *timedLease) {
	if i := t.heapIndex[h.which]; i >= 0 {
		heap.Fix(h, i)
	} else {
		heap.Push(h, t)
	}
}

func (h *leaseHeap) drop(t *timedLease) {
	if i := t.heapIndex[h.which]; i >= 0 {
		heap.Remove(h, i)
	}
}
