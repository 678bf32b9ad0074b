package election

import (
	"zebu/proto"
	"zebu/quorum"
)

// Times of an election, in milliseconds.
const (
	// finalizeWait is how long to wait for a better vote once a quorum has voted for the same
	// candidate.
	finalizeWait proto.Millis = 200
	// DefaultMinNotification and DefaultMaxNotification limit the interval between two rounds of
	// notifications. It doubles after each round without a decision.
	DefaultMinNotification proto.Millis = 200
	DefaultMaxNotification proto.Millis = 60_000
)

// noZxid is the last zxid of a server that has lost its data and must not take part
// (ZOOKEEPER-2325).
const noZxid proto.Zxid = -1

// noHistory is the zxid and the epoch of a vote without a candidate.
const noHistory = -1 << 63

// Options configure a server. Configurations must have passed [quorum.Config.Check]. They also say
// whether this server is a voter, an observer or no member.
type Options struct {
	ID        proto.ServerID
	Committed *quorum.Config // the committed configuration
	LastSeen  *quorum.Config // the last proposed one; nil if it is the committed one
	Reconfig  bool           // reconfigEnabled: adopt newer configurations from notifications
	// MinNotification and MaxNotification (fastleader.minNotificationInterval,
	// fastleader.maxNotificationInterval) replace the defaults if they are not 0.
	MinNotification, MaxNotification proto.Millis
	// Heartbeats says that the caller uses [Peers], [Election.ApplyHeartbeats] and
	// [Election.SendHeartbeats]. [Peers.Limit] is then at least MinSilence (zebu.electionTimeout),
	// and grows at most to MaxSilence (tickTime*syncLimit).
	Heartbeats             bool
	MinSilence, MaxSilence proto.Millis
}

// Election is the state of one server in all its elections. Use [New] to create one.
type Election struct {
	id                       proto.ServerID
	reconfig                 bool
	minInterval, maxInterval proto.Millis

	committed, lastSeen *quorum.Config
	configText          string          // committed as text
	committedVerifier   quorum.Verifier // quorums of committed
	verifier            quorum.Verifier // quorums of committed and, if it is newer, of lastSeen
	voters              quorum.Set      // the voters of both configurations
	oracle              quorum.Oracle

	started     bool
	hadElection bool        // has completed an election
	round       proto.Round // the logical clock
	state       proto.PeerState
	zxid        proto.Zxid  // this server's last zxid at the start of the election
	epoch       proto.Epoch // this server's currentEpoch at the start of the election
	oldest      Vote        // see [Election.SetOldest]
	vote        Vote        // the candidate while Looking, otherwise the elected leader

	received      receivedVotes // votes of this round
	outOfElection receivedVotes // votes of servers that follow or lead, of any round
	earlyVotes    receivedVotes // votes of servers that started the next election first
	earlyAt       proto.Millis  // when the first of them arrived
	down          quorum.Set    // peers that refuse connections
	resultWaiters quorum.Set    // non-voters that wait for the next result
	matching      quorum.Set    // reused by hasQuorum

	successor successor

	peers    Peers
	obstacle StandBackReason  // why this server is no candidate
	ended    proto.Leadership // the last one that is known to be over

	interval   proto.Millis // between two rounds of notifications
	resendAt   proto.Millis // time of the next round of notifications, while Looking
	finalizeAt proto.Millis // when the candidate of a quorum is elected; 0 if there is none
	answers    answers
	ready      Ready
}

// Message is a notification or a heartbeat to send. A later one of the same kind to the same server
// may replace it.
type Message struct {
	To           proto.ServerID
	Notification proto.Notification
	Heartbeat    *proto.Heartbeat // if it is not nil, it is sent instead of Notification
}

// Decision is the result of an election.
type Decision struct {
	State proto.PeerState // Leading, Following or Observing
	Vote  Vote
}

// Ready contains everything that has become due since the last call of [Election.Ready].
type Ready struct {
	Messages []Message
	// Decision is nil unless an election has ended. The server has then already left the election:
	// from now on it answers notifications with the result, even before the caller has acted on the
	// decision (docs/protocol/election.md#algorithm).
	Decision *Decision
	// Config is a newer committed configuration that arrived in a notification and has been
	// adopted, else nil. The caller must store it as if it had been committed here
	// (docs/protocol/reconfiguration.md#commit).
	Config *quorum.Config
	// Wake is the latest time for the next call of [Election.Tick]; 0 means that no call is needed.
	// It can be in the past: notifications are postponed only while the candidate has a quorum.
	Wake proto.Millis
}

// New returns the state of a server that has not started yet. It sends nothing and ignores
// notifications until the first [Election.Start].
func New(o Options) *Election {
	e := &Election{
		id:          o.ID,
		reconfig:    o.Reconfig,
		minInterval: o.MinNotification,
		maxInterval: o.MaxNotification,
		peers: Peers{
			enabled:  o.Heartbeats,
			minLimit: o.MinSilence,
			maxLimit: o.MaxSilence,
			clock:    1,
		},
	}
	if e.minInterval <= 0 {
		e.minInterval = DefaultMinNotification
	}
	if e.maxInterval <= 0 {
		e.maxInterval = DefaultMaxNotification
	}
	e.setConfigs(o.Committed, o.LastSeen)
	return e
}

// State returns what this server does according to its last election.
func (e *Election) State() proto.PeerState { return e.state }

// Round returns the logical clock: the number of the current election.
func (e *Election) Round() proto.Round { return e.round }

// Vote returns this server's candidate while it is Looking, otherwise the elected leader.
func (e *Election) Vote() Vote { return e.vote }

// Committed returns the committed configuration.
func (e *Election) Committed() *quorum.Config { return e.committed }

// Ready returns what is due and clears it. The messages are valid until the next input.
func (e *Election) Ready() Ready {
	r := e.ready
	if e.started && e.state == proto.Looking {
		r.Wake = e.resendAt
		if e.finalizeAt != 0 {
			r.Wake = e.finalizeAt
		}
		if e.successor.deadline != 0 {
			r.Wake = min(r.Wake, e.successor.deadline)
		}
	}
	e.ready = Ready{Messages: e.ready.Messages[:0]}
	return r
}

// Start starts an election. The caller calls it when the server has started, and whenever its role
// has ended. zxid is that of the last transaction in the log, which must have been read completely
// (ZOOKEEPER-2845), or -1 if the server has lost its data. epoch is the server's currentEpoch. It
// must not be less than the epoch of any transaction in the log (ZOOKEEPER-582).
func (e *Election) Start(now proto.Millis, zxid proto.Zxid, epoch proto.Epoch) {
	e.started = true
	e.zxid, e.epoch = zxid, epoch
	e.startRound(now)
}

func (e *Election) startRound(now proto.Millis) {
	e.state, e.peers.joining = proto.Looking, false
	e.round++
	e.received.clear()
	e.outOfElection.clear()
	e.obstacle = e.findObstacle()
	e.propose(now, e.initialVote(now))
	e.checkQuorum(now)
	e.countEarly(now)
}

// initialVote returns the first vote in a round: for this server itself or for the successor. A
// server that does not vote, or stands back, has no candidate.
func (e *Election) initialVote(now proto.Millis) Vote {
	v := Vote{Leader: proto.NoServer, Zxid: e.zxid, Epoch: e.epoch}
	if m := e.committed.Member(e.id); m != nil && !m.Observer {
		if e.prefersSuccessor(now) {
			return e.successor.vote
		}
		if !e.obstacle.Exists() {
			v.Leader = e.id
		}
	} else {
		// Any candidate is better, even for a server that a pending configuration makes a voter.
		v.Zxid, v.Epoch = noHistory, noHistory
	}
	return v
}

// propose makes v this server's vote and sends it to all other voters. It also resets the interval
// to the minimum, because these notifications may be lost and must then be repeated soon.
func (e *Election) propose(now proto.Millis, v Vote) {
	v.Round = e.round
	e.vote = v
	e.finalizeAt = 0
	e.interval = e.minInterval
	if e.hasData() && e.voters.Has(e.id) && e.voters.Has(v.Leader) {
		e.received.put(receivedVote{Vote: v, from: e.id})
	}
	e.broadcast(now)
}

// hasData reports whether this server has its data. Without it the server does not vote.
func (e *Election) hasData() bool { return e.zxid != noZxid }

// broadcast sends this server's vote to all other voters.
func (e *Election) broadcast(now proto.Millis) {
	for _, id := range e.voters.IDs() {
		if id != e.id {
			e.send(id, e.vote)
		}
	}
	e.resendAt = now + e.interval
}

func (e *Election) send(to proto.ServerID, v Vote) {
	if v.Leader == proto.NoServer { // no server must find it better than a real vote
		v.Zxid, v.Epoch = noHistory, noHistory
	}
	n := proto.Notification{
		State:     e.state,
		Leader:    v.Leader,
		Zxid:      v.Zxid,
		Round:     v.Round,
		PeerEpoch: v.Epoch,
		Version:   proto.NotificationVersion,
		Config:    e.configText,
	}
	e.ready.Messages = append(e.ready.Messages, Message{To: to, Notification: n})
}

// Tick passes in the time. It may be called earlier than [Ready].Wake.
func (e *Election) Tick(now proto.Millis) {
	e.peers.advance(now)
	if !e.started || e.state != proto.Looking {
		return
	}
	if restarted := e.checkSuccessor(now); restarted {
		return
	}
	if e.finalizeAt != 0 {
		if now >= e.finalizeAt {
			e.decide(e.vote)
		}
		return
	}
	if now >= e.resendAt {
		e.interval = min(2*e.interval, e.maxInterval)
		e.broadcast(now)
	}
}

// PeerUp reports a new connection to a peer. The peer is sent the current vote, because earlier
// messages may have been lost. With heartbeats that is done outside of elections too, because a
// notification announces them.
func (e *Election) PeerUp(now proto.Millis, id proto.ServerID) {
	e.down.Remove(id)
	e.peers.reconnected(id)
	needsVote := e.state == proto.Looking && e.voters.Has(id)
	if e.started && id != e.id && (needsVote || e.peers.enabled) {
		e.send(id, e.vote)
	}
}

// PeerDown reports that a peer refuses connections: its host answers, but no server is listening.
// It is not called for a peer that does not answer at all.
func (e *Election) PeerDown(now proto.Millis, id proto.ServerID) {
	if !e.voters.Has(id) {
		return
	}
	isNew := e.down.Add(id)
	if !isNew {
		return
	}
	// A leader that needs this vote would wait for initLimit, if the other voters are ZooKeeper
	// servers that have missed the election.
	e.received.remove(id)
	e.earlyVotes.remove(id)
	if !e.started || e.state != proto.Looking {
		return
	}
	if restarted := e.checkSuccessor(now); !restarted {
		e.checkQuorum(now)
	}
}

// Synced reports that this server, as the leader or a learner, has entered a new epoch. From then
// on its vote contains that epoch. Servers that join later recognise the leader only if the
// members' votes are equal, whatever epochs the members had on disk before.
func (e *Election) Synced(epoch proto.Epoch) {
	if e.state != proto.Looking {
		e.vote.Epoch = epoch
		e.peers.joining = false
		e.answers.clear()
	}
}

// Designate gives this server its role after a committed reconfiguration, at zxid, has named the
// next leader. This needs no election (docs/protocol/reconfiguration.md#commit). The epoch is
// unknown until [Election.Synced], here and on all other servers.
func (e *Election) Designate(leader proto.ServerID, zxid proto.Zxid) {
	e.setRole(Vote{Leader: leader, Zxid: zxid, Round: e.round, Epoch: -1})
}

// Unreachable reports that this server could not connect to its leader, and that the connection was
// not refused. A network may work in one direction only. Then the other server's votes still
// arrive, and it would be elected again and again. So this server does not vote for it for a while.
func (e *Election) Unreachable(now proto.Millis, id proto.ServerID) {
	e.peers.advance(now)
	e.peers.avoid(id)
}

// SetOldest keeps this server from electing a history that is older than the given one. It may
// still name itself, because ZooKeeper ignores a vote without a candidate, but it does not lead.
// SetOldest reports whether its current vote is for another such server. The caller must then start
// the election again.
func (e *Election) SetOldest(epoch proto.Epoch, zxid proto.Zxid) (mustRestart bool) {
	e.oldest = Vote{Epoch: epoch, Zxid: zxid}
	if !e.hasData() || !e.vote.isOlder(e.oldest) {
		return false
	}
	e.finalizeAt = 0
	return e.vote.Leader != proto.NoServer && e.vote.Leader != e.id
}

// SetOracle passes in the state of the oracle of a two-server ensemble.
func (e *Election) SetOracle(now proto.Millis, o quorum.Oracle) {
	e.oracle = o
	if e.started && e.state == proto.Looking {
		e.checkQuorum(now)
	}
}

// SetConfigs sets the configurations in effect. The caller calls it when a reconfiguration has been
// proposed or committed. A nil lastSeen means the committed one. If the committed members have
// changed, a running election restarts.
func (e *Election) SetConfigs(now proto.Millis, committed, lastSeen *quorum.Config) {
	same := e.committed.SameMembers(committed)
	e.setConfigs(committed, lastSeen)
	switch {
	case !e.started || e.state != proto.Looking:
	case same:
		e.checkQuorum(now) // the quorums may have changed
	default:
		e.startRound(now)
	}
}

func (e *Election) setConfigs(committed, lastSeen *quorum.Config) {
	if lastSeen == nil {
		lastSeen = committed
	}
	if e.committed != nil && committed.Version > e.committed.Version {
		// This server may have judged the leader by outdated quorums. If the leadership is really
		// over, the heartbeats of the voters say so again.
		e.ended = proto.Leadership{}
	}
	e.committed, e.lastSeen, e.configText = committed, lastSeen, committed.String()
	e.committedVerifier = committed.Verifier()
	e.verifier = e.committedVerifier
	if lastSeen.Version > committed.Version {
		e.verifier = quorum.NewJoint(e.verifier, lastSeen.Verifier())
	}
	e.voters = committed.Voters().Union(lastSeen.Voters())
}

// checkQuorum checks whether a quorum has voted for this server's candidate. If so, it ends the
// election, at once or after finalizeWait.
func (e *Election) checkQuorum(now proto.Millis) {
	own := receivedVote{Vote: e.vote}
	switch {
	case !e.hasData(), !e.voters.Has(e.vote.Leader), !e.hasQuorum(e.verifier, e.received, &own):
		e.finalizeAt = 0
	case e.awaitsSuccessor(&own), e.vote.isOlder(e.oldest):
		e.finalizeAt = 0
	case e.allMatch(&own):
		e.decide(e.vote)
	case e.finalizeAt == 0:
		e.finalizeAt = now + finalizeWait
	}
}

// hasQuorum reports whether the servers whose votes match v are a quorum by the given rule.
func (e *Election) hasQuorum(rule quorum.Verifier, vs receivedVotes, v *receivedVote) bool {
	e.matching.Clear()
	for i := range vs {
		if v.matches(&vs[i]) {
			e.matching.Add(vs[i].from)
		}
	}
	return e.oracle.HasQuorum(rule, e.matching)
}

// allMatch reports whether all voters have cast vote v, so that no better candidate can appear in
// this round. It does not wait for servers with weight 0, which may never cast it. After this
// server's first election it also ignores peers that refuse connections. By then all servers have
// had connections, so such a peer has just failed. Before the first election, it may be about to
// start. The same holds for peers that are silent or no candidates.
func (e *Election) allMatch(v *receivedVote) bool {
	for _, id := range e.voters.IDs() {
		hasFailed := e.hadElection && (e.down.Has(id) || e.isNoCandidate(id))
		if e.verifier.Weight(id) == 0 || hasFailed {
			continue
		}
		if o := e.received.get(id); o == nil || !v.matches(o) {
			return false
		}
	}
	return true
}

// setRole gives this server the role that follows from v.
func (e *Election) setRole(v Vote) {
	e.state = proto.Following
	if v.Leader == e.id {
		e.state = proto.Leading
	} else if m := e.committed.Member(e.id); m != nil && m.Observer {
		e.state = proto.Observing
	}
	e.vote, e.finalizeAt, e.hadElection = v, 0, true
	e.successor.deadline, e.obstacle = 0, StandBackReason{}
	e.peers.elected(v.Leader, e.voters.IDs())
	e.answers.clear()
}

func (e *Election) decide(v Vote) {
	e.setRole(v)
	e.ready.Decision = &Decision{State: e.state, Vote: v}
	for _, id := range e.resultWaiters.IDs() {
		e.send(id, v)
	}
	e.resultWaiters.Clear()
	if e.peers.enabled && e.state == proto.Leading {
		e.broadcast(e.peers.now) // some voters may hear no quorum; see joinsWithoutQuorum
	}
}
