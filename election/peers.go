package election

import (
	"cmp"
	"slices"

	"zebu/proto"
)

// HeartbeatInterval is the time between two heartbeats, in milliseconds.
const HeartbeatInterval proto.Millis = 100

const (
	// minSilence is how long a peer on a fast network may be quiet before it is silent. It leaves
	// TCP the time to send a lost packet again, which takes a little more than 200 ms.
	minSilence proto.Millis = 500
	// lowestSilence is how far [Options].MinSilence can lower that: three heartbeat intervals.
	lowestSilence = 3 * HeartbeatInterval
	// delayMemory is the time in which the effect of a delay on the limit goes down to nothing.
	delayMemory proto.Millis = 30_000
	// maxStep is the most that the clock of [Peers] advances at once.
	maxStep = 2 * HeartbeatInterval
	// maxPeers limits the memory that unknown servers can make this server use.
	maxPeers = 4096
)

// A server does not vote for a leader that it could not reach. The others can elect another one in
// the meantime.
const (
	// unreachableTimeout is how long that lasts if the leader sends no heartbeats.
	unreachableTimeout proto.Millis = 1000
	// avoidedLimits is how long it lasts for a leader with heartbeats, in multiples of its limit.
	// That is enough for a few elections, and no more, because no other leader may be possible.
	// Attempts to join other winners do not count, or two such leaders would be elected in turn.
	avoidedLimits = 4
	// maxDoublings is how often the time for connecting doubles.
	maxDoublings = 4
)

// Peers is what a server knows about the others from their heartbeats
// (docs/protocol/election.md#heartbeats).
//
// It has a clock of its own, which advances only while this server runs. A server that was paused
// or busy has not listened, so it must not hold that time against the others.
type Peers struct {
	enabled  bool
	minLimit proto.Millis // 0 for the default
	maxLimit proto.Millis
	now      proto.Millis // the time of the caller
	clock    proto.Millis
	ownDisk  proto.Millis // see [Election.SetDiskTime]
	diskTime proto.Millis // see [Peers.SetDiskTime]
	list     []*peer      // ordered by id
	joining  bool         // it has not entered the epoch of a winner with heartbeats yet
}

// peer is another server. Its times are those of [Peers].clock, except avoidUntil.
type peer struct {
	id proto.ServerID
	// plain means that it sends no heartbeats, like Apache ZooKeeper. It is never silent.
	plain   bool
	heardAt proto.Millis // when anything last arrived from it

	last   proto.Heartbeat
	beatAt proto.Millis // when last arrived; 0 if none has

	// delay is the longest recent round trip, or lateness of a heartbeat.
	delay, delayAt proto.Millis
	faultAt        proto.Millis // round trips that began before this time do not count

	hasLed     bool         // since this server elected it, it has reported that it leads
	mayBeStuck bool         // it may wait in vain for its quorum; see [Peers.Failed]
	hasFailed  bool         // it was elected and could not be followed
	doublings  int          // how often the time for connecting to it has doubled
	avoidUntil proto.Millis // this server does not vote for it before this time
}

// advance passes in the time.
func (ps *Peers) advance(now proto.Millis) {
	if now <= ps.now {
		return
	}
	ps.prolongAvoidance(now - ps.now)
	ps.clock += min(now-ps.now, maxStep)
	ps.now = now
}

// prolongAvoidance keeps the time d from counting for an avoided peer with heartbeats, if no other
// server could be elected in that time.
func (ps *Peers) prolongAvoidance(d proto.Millis) {
	isBlocked := ps.joining || slices.ContainsFunc(ps.list, ps.awaitsFollowers)
	if !isBlocked {
		return
	}
	for _, p := range ps.list {
		if ps.isAvoided(p) {
			p.avoidUntil += d
		}
	}
}

// isAvoided reports whether p sends heartbeats, and this server does not vote for it.
func (ps *Peers) isAvoided(p *peer) bool { return !p.plain && ps.now < p.avoidUntil }

// awaitsFollowers reports whether p is avoided, and leads without serving. Other voters may then
// still be trying to join it, because they have longer limits; one without heartbeats takes all of
// initLimit. If this server tried again meanwhile, p would never lose all of its followers.
func (ps *Peers) awaitsFollowers(p *peer) bool {
	if !ps.isAvoided(p) {
		return false
	}
	h := ps.Last(p.id)
	return h != nil && h.State == proto.Leading && !h.Serving
}

// Clock returns for how long this server has listened to its peers.
func (ps *Peers) Clock() proto.Millis { return ps.clock }

// Len returns the number of known peers.
func (ps *Peers) Len() int { return len(ps.list) }

func (ps *Peers) find(id proto.ServerID) (at int, found bool) {
	return slices.BinarySearchFunc(ps.list, id, func(p *peer, id proto.ServerID) int {
		return cmp.Compare(p.id, id)
	})
}

// get returns a peer, or nil if it is unknown.
func (ps *Peers) get(id proto.ServerID) *peer {
	if at, found := ps.find(id); found {
		return ps.list[at]
	}
	return nil
}

// add returns a peer. An unknown one is added as if it had just been heard.
func (ps *Peers) add(id proto.ServerID) *peer {
	at, found := ps.find(id)
	if found {
		return ps.list[at]
	}
	p := &peer{id: id, plain: !ps.enabled, heardAt: ps.clock}
	if len(ps.list) < maxPeers {
		ps.list = slices.Insert(ps.list, at, p)
	}
	return p
}

// Heard records that something has arrived from a peer, on any connection.
func (ps *Peers) Heard(id proto.ServerID) {
	if !ps.enabled {
		return
	}
	if p := ps.get(id); p != nil {
		p.heardAt = ps.clock
	}
}

// Announced records whether a peer sends heartbeats, as it has just said.
func (ps *Peers) Announced(id proto.ServerID, heartbeats bool) {
	if !ps.enabled {
		return
	}
	p := ps.add(id)
	p.plain, p.heardAt = !heartbeats, ps.clock
	if p.plain {
		p.last, p.beatAt = proto.Heartbeat{}, 0
	}
}

// Recv handles a heartbeat. It reports whether that is a repetition, which a busy server sends.
func (ps *Peers) Recv(from proto.ServerID, h *proto.Heartbeat) (repeated bool) {
	p := ps.add(from)
	repeated = p.beatAt != 0 && h.SentAt == p.last.SentAt
	if p.beatAt != 0 && !repeated {
		ps.recordDelay(p, ps.clock-p.beatAt-HeartbeatInterval)
	}
	if h.Echo > p.faultAt && !repeated {
		ps.recordDelay(p, ps.clock-h.Echo)
	}
	p.plain, p.last = false, *h
	p.hasLed = p.hasLed || h.State == proto.Leading
	p.heardAt, p.beatAt = ps.clock, ps.clock
	return repeated
}

// recordDelay raises the adaptive limit of a peer. A delay far above that limit was a fault, and
// says nothing about the network as it is now, even if a long explicit timeout has tolerated it.
func (ps *Peers) recordDelay(p *peer, d proto.Millis) {
	switch {
	case d >= 2*ps.adaptiveLimit(p):
		p.faultAt = ps.clock
	case d > ps.recentDelay(p):
		p.delay, p.delayAt = d, ps.clock
	}
}

func (ps *Peers) recentDelay(p *peer) proto.Millis {
	remaining := max(0, p.delayAt+delayMemory-ps.clock)
	return p.delay * remaining / delayMemory
}

// SetDiskTime says how much slow disks would add to an election. The limits grow by that, because
// waiting for a shorter pause costs less than the election.
func (ps *Peers) SetDiskTime(d proto.Millis) { ps.diskTime = d }

// Slowness returns how much slow disks and links add to the adaptive limit of a peer.
func (ps *Peers) Slowness(id proto.ServerID) proto.Millis {
	if p := ps.get(id); p != nil {
		return ps.diskTime + 2*ps.recentDelay(p)
	}
	return ps.diskTime
}

// baseLimit returns the adaptive limit on a fast network with fast disks. An explicit timeout can
// only lower it.
func (ps *Peers) baseLimit() proto.Millis {
	return min(max(cmp.Or(ps.minLimit, minSilence), lowestSilence), minSilence)
}

// isActive reports whether a peer would not be silent even if all disks were fast.
func (ps *Peers) isActive(p *peer) bool {
	return p.plain || ps.clock-p.heardAt < max(ps.minLimit, ps.baseLimit()+2*ps.recentDelay(p))
}

// adaptiveLimit returns the limit that the measurements call for.
func (ps *Peers) adaptiveLimit(p *peer) proto.Millis {
	return min(ps.baseLimit()+ps.diskTime+2*ps.recentDelay(p), max(ps.maxLimit, minSilence))
}

// limit returns the adaptive limit, or the explicit timeout if that is longer.
func (ps *Peers) limit(p *peer) proto.Millis {
	return max(ps.adaptiveLimit(p), min(ps.minLimit, ps.maxLimit))
}

// Limit returns how long a peer may be quiet before it is silent.
func (ps *Peers) Limit(id proto.ServerID) proto.Millis {
	if p := ps.get(id); p != nil {
		return ps.limit(p)
	}
	return ps.limit(&peer{})
}

// LinkLimit returns how long a link to a leader may be quiet although its heartbeats arrive.
func (ps *Peers) LinkLimit(id proto.ServerID) proto.Millis { return 3 * ps.Limit(id) }

// ConnectLimit returns how long it may take to connect to a leader, or 0 if that leader sends no
// heartbeats. It doubles each time that the leader is avoided, because connecting may just be slow.
func (ps *Peers) ConnectLimit(id proto.ServerID) proto.Millis {
	p := ps.get(id)
	if p == nil || p.plain {
		return 0
	}
	return ps.LinkLimit(id) << p.doublings
}

func (ps *Peers) isSilent(p *peer) bool { return !p.plain && ps.clock-p.heardAt >= ps.limit(p) }

// IsUnresponsive reports whether a peer should have been heard, and was not.
func (ps *Peers) IsUnresponsive(id proto.ServerID) bool {
	p := ps.get(id)
	return p != nil && ps.isSilent(p)
}

// Plain reports whether a peer is known to send no heartbeats.
func (ps *Peers) Plain(id proto.ServerID) bool {
	p := ps.get(id)
	return p != nil && p.plain
}

// Last returns the last heartbeat of a peer, or nil if there is no recent one.
func (ps *Peers) Last(id proto.ServerID) *proto.Heartbeat {
	p := ps.get(id)
	if p == nil || p.beatAt == 0 || ps.clock-p.beatAt >= ps.limit(p) {
		return nil
	}
	return &p.last
}

// LastBeforeSilence returns the last heartbeat of the peer among ids that has become silent last.
// It is empty if there is none.
func (ps *Peers) LastBeforeSilence(ids []proto.ServerID) *proto.Heartbeat {
	latest := &peer{}
	for _, id := range ids {
		if p := ps.get(id); p != nil && ps.isSilent(p) && p.beatAt > latest.beatAt {
			latest = p
		}
	}
	return &latest.last
}

// NextSilence returns the caller's time at which the next peer becomes silent unless it is heard,
// or 0.
func (ps *Peers) NextSilence() (at proto.Millis) {
	for _, p := range ps.list {
		left := p.heardAt + ps.limit(p) - ps.clock
		if p.plain || left <= 0 {
			continue
		}
		if at == 0 || ps.now+left < at {
			at = ps.now + left
		}
	}
	return at
}

// avoid keeps this server from voting for a peer for a while.
func (ps *Peers) avoid(id proto.ServerID) {
	p := ps.add(id)
	if p.plain {
		p.avoidUntil = ps.now + unreachableTimeout
		return
	}
	p.hasFailed = true
	p.doublings = min(p.doublings+1, maxDoublings)
	p.avoidUntil = ps.now + avoidedLimits*ps.limit(p)
}

// elected records that an election among these voters has ended with this leader.
func (ps *Peers) elected(leader proto.ServerID, voters []proto.ServerID) {
	// A winner without heartbeats is not passed over for long, so the attempts to join it may never
	// end. The servers that are avoided must get their turn again.
	ps.joining = !ps.Plain(leader)
	if p := ps.get(leader); p != nil {
		p.hasLed = p.last.State == proto.Leading
		p.mayBeStuck = slices.ContainsFunc(voters, ps.Plain)
	}
}

// enteredLaterRound records that a peer has left the round of this server's last election.
func (ps *Peers) enteredLaterRound(id proto.ServerID) {
	if p := ps.get(id); p != nil {
		p.mayBeStuck = false
	}
}

// Failed records that a role with this leader has ended before it served. Once, that may have been
// a race between elections. From the second time on, the leader is avoided.
//
// An attempt does not count if the winner never said that it leads. The winner may have entered a
// later round before it saw its quorum, and then it needs this server's vote again.
//
// It does count if the winner stays in its round and some voter sends no heartbeats. The winner
// cannot tell that it is cut off from such a voter, so it never stands back by itself.
func (ps *Peers) Failed(leader proto.ServerID) {
	p := ps.get(leader)
	switch {
	case p == nil || p.plain || ps.now < p.avoidUntil:
	case !p.hasLed && !p.mayBeStuck:
	case !p.hasFailed:
		p.hasFailed = true
	default:
		ps.avoid(leader)
	}
}

// Forgive gives a peer with heartbeats another chance.
func (ps *Peers) Forgive(id proto.ServerID) {
	if p := ps.get(id); p != nil && !p.plain {
		p.hasFailed, p.doublings, p.avoidUntil = false, 0, 0
	}
}

// reconnected records a new connection. The peer may have restarted, so the time since its last
// heartbeat is no delay.
func (ps *Peers) reconnected(id proto.ServerID) {
	ps.Forgive(id)
	if p := ps.get(id); p != nil {
		p.beatAt = 0
	}
}

// Served records that this server serves with a leader, which may be itself.
func (ps *Peers) Served(leader proto.ServerID) {
	ps.Forgive(leader)
	for _, p := range ps.list {
		p.hasFailed, p.doublings = false, 0
	}
}

// Unreachable reports whether a peer is silent or avoided.
func (ps *Peers) Unreachable(id proto.ServerID) bool {
	p := ps.get(id)
	return p != nil && (ps.isSilent(p) || ps.now < p.avoidUntil)
}

// cannotReach reports whether a peer says that it cannot reach a server.
func (ps *Peers) cannotReach(id, server proto.ServerID) bool {
	h := ps.Last(id)
	return h != nil && slices.Contains(h.Unreachable, server)
}

// echo returns [proto.Heartbeat].Echo for a peer.
func (ps *Peers) echo(p *peer) proto.Millis {
	if p.beatAt == 0 {
		return 0
	}
	return p.last.SentAt + ps.clock - p.beatAt
}
