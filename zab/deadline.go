package zab

import (
	"errors"
	"fmt"

	"zebu/proto"
	"zebu/quorum"
)

// This file has the time limits between a learner and its leader or observer master. They measure
// the time without progress (docs/protocol/zab.md#timeouts). No guarantee of ZAB depends on
// them.
//
// The leader waits for:
//
//   - a learner before UPTODATE: initLimit. It is progress if the learner accepts or sends data.
//   - a learner after UPTODATE: syncLimit. It is progress if the learner sends data.
//   - outstanding proposals: initLimit. Any ACK or PROGRESS, or a part of a large packet, is
//     progress.
//   - the quorum of NEWLEADER: initLimit, or for as long as the synchronising voters that have not
//     timed out form a quorum. Learners get PING meanwhile.
//
// A learner waits for data from the leader: initLimit before its ACK of NEWLEADER, when its own
// disk has no limit, and syncLimit afterwards. Before UPTODATE, a write of its own is progress too.

// ErrFarBehind means that a learner that serves clients is more than syncLimit behind. Its link is
// closed, because nothing else makes it stop serving. It then catches up on a new one.
var ErrFarBehind = errors.New("zab: the learner is too far behind to serve clients")

// lag measures how long a learner takes to reach a position that its leader had.
type lag struct {
	target int64
	since  proto.Millis
}

// update returns for how long the learner has been behind one position. When the learner has
// reached that, the measurement starts anew with the leader's position.
func (g *lag) update(now proto.Millis, learner, leader int64) proto.Millis {
	if learner >= g.target {
		*g = lag{leader, now}
	}
	return now - g.since
}

// checkPeer closes the link of a learner that makes no progress, or is far behind. waits says that
// the learner has nothing to send at the moment.
func checkPeer(s historySource, p *peer, waits bool) {
	h := s.localHistory()
	limit := h.timing.initTimeout()
	if p.upToDate {
		limit = h.timing.syncTimeout()
	}
	switch {
	case p.phase == waitingForLog && h.now >= p.since+limit/2:
		sendHistory(s, p, snapshot, 0) // the learner would not wait until the log has been read
	case h.now >= p.since+limit && !waits:
		s.drop(p, ErrSilence)
	case p.sent != 0 && h.now >= p.sentAt+max(limit, h.timing.initTimeout()):
		// Only a follower that the quorum needs gets here. A new link would add to its writes, so
		// it has as long as for a synchronisation.
		s.drop(p, fmt.Errorf("%w: proposal %v is not acknowledged", ErrSilence, p.sent))
	case p.upToDate && p.behindFor(&h) >= limit+h.diskTime:
		s.drop(p, ErrFarBehind)
	}
}

// SetDiskTime lets a follower be behind for that much longer. It is at least as long as the next
// write to this server's disk may take, because a follower's need not be better.
func (l *Leader) SetDiskTime(d proto.Millis) { l.diskTime = d }

// behindFor returns how long ago something was committed that the learner still lacks. So a
// follower that the quorum needs is never behind. Observers acknowledge no transactions, but they
// answer pings in order with them. A ping passes the backlog, except for the round that is being
// sent. So an observer with a backlog can be up to twice as far behind.
func (p *peer) behindFor(h *localHistory) proto.Millis {
	switch {
	case p.observer:
		return p.lag.update(h.now, int64(p.answers), int64(p.pings))
	case p.sent == 0 || isEpochStart(h.applied):
		p.lag = lag{}
		return 0
	}
	return p.lag.update(h.now, int64(p.acked), int64(h.applied))
}

// recvProgress handles PROGRESS.
func recvProgress(s historySource, p *peer, logged proto.Zxid) error {
	if !p.reportsProgress || p.phase != following {
		return errUnexpected
	}
	p.logged, p.sentAt = logged, p.since
	continueCatchUp(s, p)
	return nil
}

// Receiving reports that a part of a large packet has arrived from a learner.
func (l *Leader) Receiving(id proto.ServerID) {
	if p := l.peer(id); p != nil {
		l.heardFrom(p)
		p.sentAt = l.now // its acknowledgements wait behind that packet
	}
}

// Receiving is [Leader.Receiving] for an observer.
func (m *ObserverMaster) Receiving(id proto.ServerID) {
	if p := m.peers.get(id); p != nil {
		p.since = m.now
	}
}

// quorumIsSyncing reports whether the epoch will be established if the voters that are being
// synchronised continue. Each of them makes progress, or its link would have been closed.
func (l *Leader) quorumIsSyncing() bool {
	if l.phase != syncing || !l.synced.Has(l.o.ID) {
		return false
	}
	expected := quorum.NewSet(l.o.ID)
	for _, p := range l.peers {
		if p.phase == following && p.durable {
			expected.Add(p.id)
		}
	}
	return l.verifier.HasQuorum(expected)
}

// pingWaiting keeps the learners that have been sent the history from leaving, until a quorum has
// written it.
func (l *Leader) pingWaiting() {
	if l.phase != syncing || l.now < l.nextPing {
		return
	}
	l.nextPing = l.now + l.o.Timing.pingInterval()
	for _, p := range l.peers {
		if p.phase == following && l.quorumIsSyncing() {
			l.ping(p)
		}
	}
}

// Receiving reports that a part of a large packet or of a snapshot has arrived from the leader.
func (l *Learner) Receiving() {
	l.lastReceived = l.now
	if len(l.pendingAcks) == 0 && len(l.notDurable) == 0 && !l.holdsPackets() {
		l.reportProgress() // otherwise it waits for its disk, which may hang
	}
}

// DiskWriteAdvanced reports that the [Truncate] or [InstallSnapshot] in progress has advanced.
func (l *Learner) DiskWriteAdvanced() {
	if l.truncatePending || l.snapshotPending {
		l.advanced()
	}
}

// advanced is called when the disk has made progress. Packets may have waited for that.
func (l *Learner) advanced() {
	if !l.serving {
		l.lastReceived = l.now
		l.reportProgress()
	}
}

func (l *Learner) reportProgress() {
	if l.reportsProgress && l.phase > waitingForSyncMode {
		l.send(proto.PacketProgress, l.logged, nil)
	}
}

const (
	// maxHeldBytes limits the packets that wait until the leader's history is durable.
	maxHeldBytes = 8 << 20
	// heldOverhead is about how many bytes such a packet needs besides its data.
	heldOverhead = 64
)

// ReceiveBufferFull reports whether the caller must pass in no more packets until a write has
// completed. That happens only with a leader that sends its backlog without waiting for the
// learner.
func (l *Learner) ReceiveBufferFull() bool { return l.heldBytes > maxHeldBytes && !l.ended }

func (l *Learner) holdsPackets() bool {
	return l.phase == writingHistory || l.phase == writingCurrentEpoch
}
