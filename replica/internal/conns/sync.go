package conns

import (
	"slices"

	"zebu/proto"
	"zebu/replica/internal/requests"
)

// A leader answers a sync of its own client when all of these hold:
//
//  1. A quorum has confirmed the leader since the sync arrived: by answering a ping, or by logging
//     a later proposal. So no other leader had committed a write by then.
//  2. The leader has applied every transaction that any client could have seen by then.
//  3. The earlier requests of the connection are answered.
//
// A sync does not wait for other proposals, so it is not in the pending queue. A later write of its
// connection cannot overtake it, because the commit of that write establishes all three.

// syncQueue holds the syncs that wait for conditions 1 and 2. They are numbered from 1 in the order
// of their arrival, and meet each condition in that order.
type syncQueue struct {
	waiting   []waitingSync
	released  uint64 // the number of the sync before waiting[0]
	confirmed uint64 // the syncs up to this number meet condition 1
	taken     uint64 // TakeNewSyncs has returned this number
}

type waitingSync struct {
	conn     *Conn
	after    proto.Zxid // the last transaction of condition 2
	proposed proto.Zxid // the last proposal before the sync arrived
}

// connSync is an unanswered sync in the order of its connection.
type connSync struct {
	pendingWrite
	number   uint64 // its number in the syncQueue
	position uint64 // it meets condition 3 when Conn.completed reaches this count
}

// AwaitSync queues a sync on a leader. after is the last transaction that it must see, and proposed
// is the last proposal. Neither may be less than in an earlier call. The caller must then confirm
// the sync; see [Table.TakeNewSyncs] and [Table.ConfirmSyncs].
func (t *Table) AwaitSync(c *Conn, req *requests.Request, after, proposed proto.Zxid) {
	t.syncs.waiting = append(t.syncs.waiting, waitingSync{c, after, proposed})
	s := connSync{number: t.syncs.last(), position: c.submitted}
	s.submit(c, req)
	c.syncs = append(c.syncs, s)
}

// TakeNewSyncs returns the number of the last sync, and whether it has arrived since the last call.
func (t *Table) TakeNewSyncs() (last uint64, isNew bool) {
	q := &t.syncs
	isNew, q.taken = q.last() > q.taken, q.last()
	return q.taken, isNew
}

// ConfirmSyncs records that a quorum has confirmed this leader since the sync with the given number
// arrived.
func (t *Table) ConfirmSyncs(number uint64) { t.syncs.confirmed = max(t.syncs.confirmed, number) }

func (q *syncQueue) last() uint64 { return q.released + uint64(len(q.waiting)) }

// confirmBefore confirms the syncs that arrived before the committed transaction z was proposed.
func (q *syncQueue) confirmBefore(z proto.Zxid) {
	for _, s := range q.waiting[q.confirmed-q.released:] {
		if s.proposed >= z {
			return
		}
		q.confirmed++
	}
}

// HasReadySyncs reports whether [Exclusive.AnswerSyncs] has work to do.
func (t *Table) HasReadySyncs() bool {
	q := &t.syncs
	return q.confirmed > q.released && q.waiting[0].after <= t.state.Applied
}

// clear forgets all syncs. Their numbers are not reused.
func (q *syncQueue) clear() {
	last := q.last()
	*q = syncQueue{released: last, confirmed: last, taken: last}
}

// AnswerSyncs answers the syncs that meet all conditions. One that lacks only condition 3 is
// answered together with the request before it.
func (x Exclusive) AnswerSyncs() {
	for q := &x.syncs; x.HasReadySyncs(); {
		c := q.waiting[0].conn
		q.waiting[0] = waitingSync{}
		q.waiting = q.waiting[1:]
		q.released++
		x.runQueued(c)
	}
}

// runQueued answers the queued reads and the released syncs of c that follow no unfinished write.
func (x Exclusive) runQueued(c *Conn) {
	x.runQueuedReads(c)
	for len(c.syncs) > 0 && c.syncs[0].number <= x.syncs.released &&
		c.syncs[0].position == c.completed {
		p := c.syncs[0].pendingWrite
		c.syncs[0] = connSync{}
		c.syncs = c.syncs[1:]
		c.completed++
		x.answerWrite(c, &p, nil)
		x.runQueuedReads(c)
	}
}

// suspendSyncs keeps the unanswered syncs for the next leader. Call it when the unanswered writes
// are in Conn.awaitingLeader.
func (t *Table) suspendSyncs() {
	for c := range t.All {
		for _, s := range c.syncs {
			s.body = proto.AppendStr(nil, s.path)
			at := int(s.position - c.completed)
			c.awaitingLeader = slices.Insert(c.awaitingLeader, at, s.pendingWrite)
		}
		c.syncs = nil
	}
	t.syncs.clear()
}
