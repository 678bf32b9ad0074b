package zab

import (
	"errors"
	"slices"

	"zebu/proto"
)

// Writes continue while a learner synchronises. This file sends it these transactions, the backlog,
// from the log on disk (docs/protocol/zab.md#catching-up).
//
// After NEWLEADER, a learner gets new transactions at once until they fill the window. From then on
// it is behind, and gets none. When it has acknowledged NEWLEADER, it gets the backlog in rounds. A
// round has what is committed when it starts, and starts when the previous one has arrived. The
// last round is a short one. The proposals that are not committed yet follow it, and then UPTODATE.
//
// A round has arrived when a zebu learner has logged it, or when it has been sent to another
// learner. It is short if it has at most 256 KiB, or will take at most half a tick. If it is no
// smaller than the previous one, it may take half of syncLimit.
//
// This is safe for these reasons:
//
//   - Nothing up to NEWLEADER is held back. So when a learner writes currentEpoch, it has the whole
//     history of the epoch's start, and everything that it may have acknowledged on an earlier
//     link. The backlog has only later proposals of this epoch.
//   - The learner gets each of these once, in order, and each COMMIT after its PROPOSAL and after
//     the commit. So it is a learner like any other on a slow link, which ZAB allows.
//   - A follower counts for a commit only with what it has acknowledged. Nothing else about it
//     changes a quorum: PROGRESS is no acknowledgement.
//   - A transaction is read from the log only if it is both committed and durable there. A role
//     never truncates what it has committed. The others are kept in memory.
//
// If the quorum needs a follower that is behind, nothing more is committed. Its backlog then stops
// growing, so the next round is the last one.
//
// congestion.go has what is different for a learner that falls behind after UPTODATE.

// DefaultSendWindow is a suitable value for [LeaderOptions].SendWindow.
const DefaultSendWindow = 256 << 10

// backlog is what a learner that is behind has not been sent.
type backlog struct {
	sent  proto.Zxid // the last transaction that has been sent
	bytes int64      // the size of the committed transactions after it
	// kept has those of them that the log cannot supply, in order: the ones that are not durable
	// yet, and reconfigurations, because the log does not name their leader.
	kept   []Delivery
	logged proto.Zxid // how far the log was durable when kept was last cleaned

	answers []heldAnswer // in order; only a learner that serves clients has some

	// The start and the size of the previous round. Both are 0 before the first one.
	roundStart proto.Millis
	roundBytes int64
}

func sizeOf(t *Txn) int64 { return int64(len(t.Data) + txnOverhead) }

// holdsBack reports whether a new transaction must not be sent now, because the learner is behind.
// It is called once for each transaction.
func (p *peer) holdsBack(t *Txn, window int) bool {
	if p.backlog == nil && !p.upToDate && window != 0 {
		p.windowUsed += sizeOf(t)
		if p.windowUsed > int64(window) {
			p.backlog = &backlog{sent: t.Zxid - 1} // an epoch has no gaps
		}
	}
	return p.backlog != nil
}

// addToBacklog reports whether a committed transaction belongs to the learner's backlog, and
// records it there. Otherwise the caller sends the commit. The log is durable up to logged.
func (p *peer) addToBacklog(d *Delivery, window int, logged proto.Zxid) bool {
	if p.observer {
		p.holdsBack(&d.Txn, window) // it gets no proposals
	}
	b := p.backlog
	if b == nil || d.Txn.Zxid <= b.sent {
		return false
	}
	if logged != b.logged {
		b.logged = logged
		b.kept = slices.DeleteFunc(b.kept, func(k Delivery) bool { return b.logHas(&k) })
	}
	b.bytes += sizeOf(&d.Txn)
	if !b.logHas(d) {
		b.kept = append(b.kept, *d)
	}
	return true
}

func (b *backlog) logHas(d *Delivery) bool { return d.Txn.Zxid <= b.logged && !d.Activate }

// isShort reports whether the backlog fits into the window, or will take at most half a tick at the
// speed of the previous round. No round is faster than a round trip and a write to the disk. So if
// the backlog has stopped shrinking, it may take half of syncLimit.
func (b *backlog) isShort(h *localHistory) bool {
	if b.bytes <= int64(h.window) {
		return true
	}
	took, limit := max(1, h.now-b.roundStart), h.timing.pingInterval()
	if b.bytes >= b.roundBytes {
		limit = max(limit, h.timing.syncTimeout()/2)
	}
	return b.bytes*int64(took) <= b.roundBytes*int64(limit)
}

// awaitsRound reports whether a learner is ready for the next round. A learner that reports its
// progress must have logged the previous one. Of others, and after UPTODATE, it is only known that
// it has been sent.
func (p *peer) awaitsRound() bool {
	b := p.backlog
	if b == nil || !p.synced || p.sending {
		return false
	}
	return b.roundBytes == 0 || !p.reportsProgress || p.upToDate || p.logged >= b.sent
}

// continueCatchUp starts the next round, if the learner is ready for it.
func continueCatchUp(s historySource, p *peer) {
	if !p.awaitsRound() {
		return
	}
	h, b, out := s.localHistory(), p.backlog, s.output()
	isLast, before := b.isShort(&h), len(out.Messages)
	p.logNeeded, p.since = b.sent, h.now
	for i := range b.kept {
		d := &b.kept[i]
		out.sendBacklog(p, b, d.Txn.Zxid-1)
		if !p.observer {
			out.send(p.id, proto.PacketProposal, d.Txn.Zxid, d.Txn.Data)
		}
		out.sendCommit(p, d)
		b.sent = d.Txn.Zxid
	}
	out.sendBacklog(p, b, h.applied)
	*b = backlog{sent: b.sent, roundStart: h.now, roundBytes: b.bytes}
	if isLast {
		p.backlog = nil
		s.finishCatchUp(p, b.sent)
	}
	if len(out.Messages) > before {
		out.requestSent(p, h.window)
	}
}

// sendLogged sends transactions from the log on disk, if there are any in the range.
func (r *Ready) sendLogged(p *peer, after, through proto.Zxid) {
	if through > after {
		m := Message{To: p.id, LogAfter: after, LogThrough: through, Inform: p.observer}
		r.Messages = append(r.Messages, m)
	}
}

// requestSent asks the caller to report when the last message, which is for p, has been sent.
func (r *Ready) requestSent(p *peer, window int) {
	if window != 0 {
		r.Messages[len(r.Messages)-1].EndsBatch = true
		p.sending = true
	}
}

// finishCatchUp sends a learner the proposals after sent, and lets it serve if it does not yet.
func (l *Leader) finishCatchUp(p *peer, sent proto.Zxid) {
	for i := range l.outstanding {
		if t := &l.outstanding[i]; !p.observer && t.Zxid > sent {
			l.send(p.id, proto.PacketProposal, t.Zxid, t.Data)
		}
	}
	if !p.upToDate {
		l.sendUpToDate(p)
	}
}

func (m *ObserverMaster) finishCatchUp(o *peer, _ proto.Zxid) {
	if !o.upToDate {
		o.upToDate = true
		m.send(o, proto.PacketUpToDate, -1, nil)
	}
}

// BatchSent reports that the link to a learner has sent everything up to the last [Message] with
// EndsBatch. From now on, the learner must answer in time. Until then, the caller closes the link
// if the learner accepts nothing within the limit.
func (l *Leader) BatchSent(id proto.ServerID) {
	if p := l.peer(id); p != nil && l.phase != leaderEnded {
		p.sending, p.since = false, l.now
		continueCatchUp(l, p)
	}
}

// BatchSent is [Leader.BatchSent] for an observer.
func (m *ObserverMaster) BatchSent(id proto.ServerID) {
	if p := m.peers.get(id); p != nil {
		p.sending, p.since = false, m.now
		continueCatchUp(m, p)
	}
}

// Logged reports that the follower's log is durable up to z.
func (m *ObserverMaster) Logged(z proto.Zxid) { m.logged = z }

// NeededLog returns the zxid after which learners may still get transactions from the log on disk.
// The caller must not purge these. ok is false if there is no such learner.
func (l *Leader) NeededLog() (after proto.Zxid, ok bool) { return l.peers.neededLog() }

// NeededLog is [Leader.NeededLog] for observers.
func (m *ObserverMaster) NeededLog() (after proto.Zxid, ok bool) { return m.peers.neededLog() }

func (ps peers) neededLog() (after proto.Zxid, ok bool) {
	for _, p := range ps {
		catchesUp := p.phase >= waitingForLog && (!p.upToDate || p.sending || p.backlog != nil)
		if catchesUp && (!ok || p.logNeeded < after) {
			after, ok = p.logNeeded, true
		}
	}
	return after, ok
}

var errBacklog = errors.New("zab: a new snapshot is smaller than the learner's backlog")

// LimitBacklogs closes the links of learners whose backlog has more bytes than limit, which should
// be well above the size of a snapshot. So a learner that is slower than the writes does not keep
// logs from being purged forever, and catches up soon when the writes become fewer. A learner
// that serves clients keeps its link, because [ErrFarBehind] limits its backlog.
func (l *Leader) LimitBacklogs(limit int64) { limitBacklogs(l, l.peers, limit) }

// LimitBacklogs is [Leader.LimitBacklogs] for observers.
func (m *ObserverMaster) LimitBacklogs(limit int64) { limitBacklogs(m, m.peers, limit) }

func limitBacklogs(s historySource, ps peers, limit int64) {
	for _, p := range slices.Backward(ps) {
		if p.backlog != nil && !p.upToDate && p.backlog.bytes > limit {
			s.drop(p, errBacklog)
		}
	}
}
