package links

import (
	"errors"
	"strings"
	"sync"
	"time"

	"zebu/election"
	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/quorum"
	"zebu/transport"
)

// noCandidate is a key in env.Problems.
const noCandidate = "no candidate"

// obstacleDelay is how long a server must stand back before it tells the operator.
const obstacleDelay proto.Millis = 1000

// maxBackoff is the longest time between two attempts to open an election connection.
const maxBackoff = 500 * time.Millisecond

var errMasterSilent = errors.New("the observer master is unresponsive")

// Heartbeats has the last heartbeats of a member. Any goroutine may use it.
type Heartbeats struct {
	mu     sync.Mutex
	mesh   *transport.Mesh
	sentAt proto.Millis // of all in last
	last   map[proto.ServerID]*proto.Heartbeat
}

// Heartbeats returns the last heartbeats.
func (s *Set) Heartbeats() *Heartbeats { return &s.beats }

func (b *Heartbeats) send(mesh *transport.Mesh, to proto.ServerID, h *proto.Heartbeat) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if mesh != b.mesh || h.SentAt != b.sentAt {
		b.mesh, b.sentAt, b.last = mesh, h.SentAt, map[proto.ServerID]*proto.Heartbeat{}
	}
	b.last[to] = h
	mesh.SendHeartbeat(to, h)
}

// Repeat sends the last heartbeats again, for a loop that is busy for longer than the mesh repeats
// them. The others see that they are repetitions, which confirm nothing. b may be nil.
func (b *Heartbeats) Repeat() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for to, h := range b.last {
		b.mesh.SendHeartbeat(to, h)
	}
}

// linkWatch is what the loop last knew about the activity of the links.
type linkWatch struct {
	at       proto.Millis
	received map[proto.ServerID]int64 // bytes
	// obstacleSince is when this server began to stand back; 0 if it does not.
	obstacleSince proto.Millis
}

// watchLinks tells the member which links are slow, but alive. It sees only whole packets itself.
func (s *Set) watchLinks() {
	w, now := &s.watch, s.stats.now
	if now-w.at < election.HeartbeatInterval/2 || !s.env.Config.Quorum.FastFailover {
		return
	}
	w.at = now
	for id := range w.received {
		if s.links[id] == nil {
			delete(w.received, id)
		}
	}
	for id, link := range s.links {
		if n := link.BytesReceived(); n != w.received[id] {
			w.received[id] = n
			s.member.LinkActive(id)
		}
	}
	if len(s.inbox.events) > 0 {
		s.member.PacketsWaiting()
	}
	s.leaveSilentMaster()
	s.reportObstacle(now)
}

// leaveSilentMaster makes an observer look for another master. That disturbs no other server.
func (s *Set) leaveSilentMaster() {
	leader := s.member.Leader()
	hasMaster := s.role == proto.Observing && s.links[leader] != nil && s.masters.id != leader
	if hasMaster && s.member.MasterSilent(s.masters.id) {
		s.Drop(leader, errMasterSilent)
		s.member.LinkDown(leader, errMasterSilent)
	}
}

// reportObstacle tells the operator why this server is not elected.
func (s *Set) reportObstacle(now proto.Millis) {
	w, o := &s.watch, s.member.StandBackReason()
	var cause, advice, text string
	switch {
	case !o.Exists():
		w.obstacleSince = 0
	case w.obstacleSince == 0:
		w.obstacleSince = now
	case now-w.obstacleSince >= obstacleDelay:
		cause, advice = describeObstacle(o, s.member.Config(), s.whyUnreachable)
		text = "No quorum: " + cause + ". " + advice
	}
	changed := s.env.Problems.Set(noCandidate, text)
	if changed {
		s.env.Journal.SetNoQuorum(cause)
	}
	if changed && text != "" && s.describeFirstStart() == "" {
		s.env.Journal.Record(journal.Event{
			Kind:  journal.Election,
			Text:  text,
			Facts: map[string]string{journal.NoQuorumFact: cause},
		})
	}
}

// absence is why a voter cannot follow this server. It completes "server 2 is".
type absence string

const (
	down       absence = "down"
	silent     absence = "down or partitioned"
	notVoting  absence = "not voting, or unable to reach this server"
	waiting    absence = "waiting for other servers"
	ahead      absence = "ahead of this server, but also without a quorum"
	weightless absence = "ahead of this server, but unable to lead with weight 0"
)

func (s *Set) whyUnreachable(id proto.ServerID) absence {
	switch {
	case !s.member.IsUnresponsive(id) && s.member.MissingConsent() != "":
		return waiting // it avoids this server, which has failed to lead
	case !s.member.IsUnresponsive(id):
		return notVoting
	case s.contactOf(id).refuses:
		return down
	}
	return silent
}

func describeObstacle(
	o *election.StandBackReason, config *quorum.Config, whyUnreachable func(proto.ServerID) absence,
) (cause, advice string) {
	servers := map[absence][]proto.ServerID{}
	for _, id := range o.Unreachable.Union(o.Ahead).IDs() {
		why := ahead
		if o.Unreachable.Has(id) {
			why = whyUnreachable(id)
		} else if config.Voters().Has(id) && config.Verifier().Weight(id) == 0 {
			why = weightless
		}
		servers[why] = append(servers[why], id)
	}
	var parts []string
	for _, why := range []absence{down, silent, notVoting, waiting, ahead, weightless} {
		if ids := servers[why]; len(ids) == 1 {
			parts = append(parts, journal.NameServers(ids)+" is "+string(why))
		} else if len(ids) > 1 {
			parts = append(parts, journal.NameServers(ids)+" are "+string(why))
		}
	}
	switch {
	case servers[down] != nil, len(servers) == 1 && servers[waiting] != nil:
		advice = "Start the missing servers"
	case len(servers) == 1 && servers[weightless] != nil:
		advice = "A weight change was interrupted; see docs/recovery.md#no-leader"
	default:
		advice = "Check these servers with 'zebu status', and that their quorum and election " +
			"ports are reachable"
	}
	return strings.Join(parts, "; "), advice
}
