package replica

import (
	"errors"
	"maps"
	"slices"

	"zebu/election"
	"zebu/proto"
)

// A recovery or an import begins a new history, whose first zxid is its origin; see
// [znode.Tree.Origin]. The origin is part of the replicated state, so every later leader knows it.
// A stranger is a server whose data has another origin. It takes no part in the ensemble until it
// has been emptied: its votes and its configuration are ignored, and it gets neither an epoch nor
// data. So it is not overwritten either.
//
// Servers that do not report an origin are strangers if their history ends before the origin.

// strangerTimeout is how long a stranger is remembered after its last message. It is longer than
// the time between two notifications.
const strangerTimeout = 2 * election.DefaultMaxNotification

// strangerAnswerInterval is the least time between two answers to a stranger.
const strangerAnswerInterval proto.Millis = 1000

// maxStrangers limits the memory that unknown servers can make this server use.
const maxStrangers = 256

var errOtherOrigin = errors.New("it has data of another history: it can join once it is emptied")

// originState is what a member knows about strangers.
type originState struct {
	strangers map[proto.ServerID]stranger
	list      string           // their ids, in the format of [FormatIDs]
	toAnswer  []proto.ServerID // for the next Ready
	// supersededBy is a stranger whose ensemble serves and began after this server's last epoch. If
	// it is not nil, this server does not vote until it is restarted.
	supersededBy *proto.ServerID
}

type stranger struct{ heardAt, nextAnswerAt proto.Millis }

func (o *originState) has(id proto.ServerID) bool {
	_, ok := o.strangers[id]
	return ok
}

// add records a message from a stranger, and answers it unless that was done a moment ago.
func (o *originState) add(id proto.ServerID, now proto.Millis) {
	s, known := o.strangers[id]
	if !known && len(o.strangers) == maxStrangers {
		return
	}
	s.heardAt = now
	if now >= s.nextAnswerAt {
		s.nextAnswerAt = now + strangerAnswerInterval
		o.toAnswer = append(o.toAnswer, id)
	}
	o.strangers[id] = s
	o.updateList()
}

func (o *originState) remove(id proto.ServerID) {
	delete(o.strangers, id)
	o.updateList()
}

func (o *originState) expire(now proto.Millis) {
	for id, s := range o.strangers {
		if now >= s.heardAt+strangerTimeout {
			o.remove(id)
		}
	}
}

func (o *originState) updateList() { o.list = FormatIDs(slices.Sorted(maps.Keys(o.strangers))...) }

// checkOrigin reports whether a notification may take part in this server's elections.
func (m *Member) checkOrigin(from proto.ServerID, n *proto.Notification) bool {
	o, origin := &m.origins, m.r.tree.Origin()
	if m.isSupersededBy(n) {
		o.supersededBy = &from
		m.toDeliver.stopService = m.toDeliver.stopService || m.readOnly
		m.readOnly, m.toDeliver.startService = false, false
		m.restartElection()
	}
	otherOrigin := n.History.Exists && m.r.applied > 0 && n.History.Origin != origin
	oldCandidate := n.Zxid > 0 && n.Zxid < origin
	if o.has(from) || otherOrigin || (oldCandidate && n.Leader == from) {
		o.add(from, m.now())
		return false
	}
	return !oldCandidate && o.supersededBy == nil
}

// isSupersededBy reports whether a notification shows that this server's ensemble has been
// replaced. Without this check, the old members could elect a second leader.
func (m *Member) isSupersededBy(n *proto.Notification) bool {
	if m.origins.supersededBy != nil || m.el.State() != proto.Looking || !n.History.Serving {
		return false
	}
	used := m.accepted > 0 || m.r.applied > 0
	return used && m.accepted < n.History.Origin.Epoch()
}

// hasOtherOrigin reports whether a packet shows that a learner is a stranger. The accepted epoch
// shows that before the learner gets a new one, with which it would seem to be up to date.
func (m *Member) hasOtherOrigin(p *proto.QuorumPacket) bool {
	switch p.Type {
	case proto.PacketFollowerInfo, proto.PacketObserverInfo:
		return p.Zxid > 0 && p.Zxid.Epoch() < m.r.tree.Origin().Epoch()
	case proto.PacketAckEpoch:
		return p.Zxid > 0 && p.Zxid < m.r.tree.Origin()
	}
	return false
}

// rejectStranger closes the link of a learner that is a stranger.
func (m *Member) rejectStranger(id proto.ServerID) {
	m.origins.add(id, m.now())
	m.closeLink(id, errOtherOrigin)
}

// describeHistory adds this server's history to its notifications. Strangers get only that.
func (m *Member) describeHistory(messages []election.Message) []election.Message {
	for _, id := range m.origins.toAnswer {
		messages = append(messages, election.Message{To: id})
	}
	m.origins.toAnswer = nil
	isNotification := func(m election.Message) bool { return m.Heartbeat == nil }
	if !slices.ContainsFunc(messages, isNotification) {
		return messages
	}
	history := m.senderHistory()
	// The configuration of an emptied server may be that of another history. None must adopt it.
	unversioned := ""
	if m.r.applied == 0 && m.Lost() {
		unversioned = m.unversionedConfig()
	}
	for i := range messages {
		message := &messages[i]
		if message.Heartbeat != nil {
			continue
		}
		if m.origins.has(message.To) || message.Notification.Version == 0 {
			message.Notification = m.withoutVote()
		}
		message.Notification.History = history
		message.Notification.Heartbeats = m.o.FastFailover
		if unversioned != "" {
			message.Notification.Config = unversioned
		}
	}
	return messages
}

// withoutVote returns a notification that no server counts, and whose configuration none adopts.
func (m *Member) withoutVote() proto.Notification {
	return proto.Notification{
		State:   proto.Observing,
		Leader:  proto.NoServer,
		Zxid:    -1,
		Version: proto.NotificationVersion,
		Config:  m.unversionedConfig(),
	}
}

func (m *Member) unversionedConfig() string {
	config := *m.committed
	config.Version = 0
	return config.String()
}

// Exclusions says which servers take no part in the ensemble, for the operator.
type Exclusions struct {
	// Empty says that this server does not vote, because it may have lost its history.
	Empty bool
	// Superseded says that this server does not vote, because it has data from before the recovery
	// or import of the server SupersededBy.
	Superseded   bool
	SupersededBy proto.ServerID
	// Strangers are the servers with data of another history, in the format of [FormatIDs].
	Strangers string
}

// Exclusions returns the current exclusions.
func (m *Member) Exclusions() Exclusions {
	x := Exclusions{
		Empty:     m.empty.abstains,
		Strangers: m.origins.list,
	}
	if by := m.origins.supersededBy; by != nil {
		x.Superseded, x.SupersededBy = true, *by
	}
	return x
}
