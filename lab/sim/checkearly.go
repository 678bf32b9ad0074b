package sim

import (
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
)

// These checks follow the numbered rules in zab/earlycommit.go. They read the packets, so they fail
// at the step that breaks a rule, even if no client could notice it in that run. Rule 11 is in
// package server, which is not simulated; it relies on what checkPrecommit checks for rule 6.

// Kinds of ASK packets, as they are on the wire.
const (
	askReadIndex  = 2
	askKeyDigest  = 65
	askTreeDigest = 73
)

// earlyRole is what has happened with early commit in a leader's role.
type earlyRole struct {
	precommitted proto.Zxid                    // the greatest one sent to any follower
	appliedBy    map[proto.ServerID]proto.Zxid // the last one that each has applied early
}

// earlyLink is what has passed over a leader's side of a link.
type earlyLink struct {
	isObserver                        bool
	announced                         proto.Extensions
	proposed, committed, precommitted proto.Zxid
	// floors has, for each open question, what was precommitted when it arrived.
	floors map[question]proto.Zxid
}

// question is a request for a read index, or for the revalidation of a session.
type question struct {
	kind proto.PacketType
	id   int64
}

// isBarrier reports whether an etcd record needs an ordinary commit.
func isBarrier(record []byte) bool {
	if len(record) == 0 {
		return false
	}
	k := mvcc.Kind(record[0])
	return k != mvcc.KindPut && k != mvcc.KindDeleteRange && k != mvcc.KindTxn
}

// questionOf returns the question that a packet asks or answers.
func questionOf(p *proto.QuorumPacket) (q question, ok bool) {
	switch p.Type {
	case proto.PacketRevalidate:
		d := proto.NewDecoder(p.Data)
		return question{p.Type, d.Int64()}, true
	case proto.PacketAsk:
		a, _ := proto.DecodeAsk(p.Data)
		return question{p.Type, a.ID}, a.Kind == askReadIndex
	}
	return q, false
}

// noteFromLearner records a packet that a link has received.
func (l *link) noteFromLearner(p *proto.QuorumPacket) {
	e := &l.early
	if p.Type == proto.PacketFollowerInfo || p.Type == proto.PacketObserverInfo {
		e.isObserver, e.announced = p.Type == proto.PacketObserverInfo, proto.PacketExtensions(p)
	}
	if l.h.early.precommitted == 0 {
		return
	}
	q, ok := questionOf(p)
	if _, isOpen := e.floors[q]; ok && !isOpen {
		if e.floors == nil {
			e.floors = map[question]proto.Zxid{}
		}
		e.floors[q] = l.h.early.precommitted
	}
}

func (l *link) breaksRule(rule int, what string, z proto.Zxid) {
	l.h.w.recordFailure("early commit, rule %d: server %d sends server %d %s %s",
		rule, l.h.id, l.id, what, lazyZxid(z))
}

// checkEarlyRules checks a packet that a server sends.
func (l *link) checkEarlyRules(p *proto.QuorumPacket) {
	h, e := l.h, &l.early
	if l == h.leaderLink {
		if p.Type == proto.PacketFollowerInfo && h.w.o.ObserverMasters {
			if proto.PacketExtensions(p)&proto.ExtEarlyCommit != 0 {
				l.breaksRule(10, "the extension, although it is an observer master, at", p.Zxid)
			}
		}
		return
	}
	switch p.Type {
	case proto.PacketProposal:
		e.proposed = p.Zxid
	case proto.PacketCommit, proto.PacketCommitAndActivate, proto.PacketInform,
		proto.PacketInformAndActivate, proto.PacketDiff:
		e.committed = max(e.committed, p.Zxid)
	case proto.PacketSnap, proto.PacketTrunc:
		e.committed = p.Zxid
		// A restored disk has lost early commits, and all of them if it is from an earlier epoch.
		applied := h.early.appliedBy[l.id]
		kept := min(applied, h.w.hosts[l.id-1].logged)
		if e.announced&proto.ExtHasData != 0 && kept.Epoch() == applied.Epoch() && p.Zxid < kept {
			l.breaksRule(3, p.Type.String()+" for a state without its early commit", kept)
		}
	case proto.PacketPrecommit:
		l.checkPrecommit(p.Zxid)
	case proto.PacketSync, proto.PacketRevalidate, proto.PacketAsk:
		l.checkResponse(p)
	}
}

func (l *link) checkPrecommit(z proto.Zxid) {
	h, e := l.h, &l.early
	// The member's committed configuration changes only when it applies a reconfiguration.
	pair, next := quorum.NewSet(h.id, l.id), h.m.LastSeen()
	isQuorum := hasQuorum(h.m.Config(), pair) || (next != nil && hasQuorum(next, pair))
	switch {
	case z > h.logged, e.isObserver, !isQuorum, e.announced&proto.ExtEarlyCommit == 0:
		h.w.recordFailure("early commit: server %d precommits %s without having logged it, or "+
			"server %d may not commit it", h.id, lazyZxid(z), l.id)
	case e.committed <= proto.MakeZxid(z.Epoch(), 0):
		l.breaksRule(2, "no commit of the epoch before PRECOMMIT", z)
	case z > e.proposed:
		l.breaksRule(5, "no proposal before PRECOMMIT", z)
	case z > h.m.Precommitted():
		l.breaksRule(6, "a PRECOMMIT that read indexes and backups would not include:", z)
	default:
		for y := max(e.committed, e.precommitted) + 1; y <= z; y++ {
			if x := h.w.check.txns[y]; x.config != nil {
				l.breaksRule(1, "a PRECOMMIT that covers the reconfiguration", y)
			} else if x.isBarrier {
				l.breaksRule(8, "a PRECOMMIT that covers the etcd request", y)
			}
		}
	}
	e.precommitted, h.early.precommitted = z, max(h.early.precommitted, z)
}

func (l *link) checkResponse(p *proto.QuorumPacket) {
	h, e := l.h, &l.early
	if h.early.precommitted == 0 {
		return
	}
	var floor proto.Zxid
	if q, ok := questionOf(p); ok {
		floor = e.floors[q]
		delete(e.floors, q)
	}
	if p.Type != proto.PacketAsk {
		if e.committed < e.precommitted {
			l.breaksRule(4, p.Type.String()+" between PRECOMMIT and COMMIT of", e.precommitted)
		} else if e.committed < floor {
			l.breaksRule(7, "REVALIDATE before the commit of", floor)
		}
		return
	}
	a, _ := proto.DecodeAsk(p.Data)
	isDigest := a.Kind == askKeyDigest || a.Kind == askTreeDigest
	if a.Kind == askReadIndex && proto.Zxid(a.Value) < floor {
		l.breaksRule(6, "a read index without", floor)
	} else if isDigest && e.committed < e.precommitted {
		l.breaksRule(9, "a digest between PRECOMMIT and COMMIT of", e.precommitted)
	}
}

// checkAppliedEarly checks a follower that has applied a transaction before its COMMIT.
func (c *checker) checkAppliedEarly(h *Host) {
	c.count("early commits")
	z := h.rep.Applied()
	if z > h.logged {
		c.w.recordFailure("early commit: server %d applies %s before its fsync", h.id, lazyZxid(z))
	}
	leader := c.epochStarts[z.Epoch()].leader
	if leader == nil || leader.early.precommitted.Epoch() != z.Epoch() {
		return // its role has ended
	}
	if leader.early.appliedBy == nil {
		leader.early.appliedBy = map[proto.ServerID]proto.Zxid{}
	}
	leader.early.appliedBy[h.id] = z
}

// resumption is a client's request to resume a global session on a leader.
type resumption struct {
	floor proto.Zxid // what was precommitted then
	role  int        // the number of the server's role changes
}

// checkResumed checks a frame that the server sends on a connection that stays open.
func (c *clientConn) checkResumed() {
	if r, h := c.resumption, c.h; r.role == h.roleChanges && h.rep.Applied() < r.floor {
		h.w.recordFailure("early commit, rule 7: server %d resumes a session before it has "+
			"applied %s", h.id, lazyZxid(r.floor))
	}
}
