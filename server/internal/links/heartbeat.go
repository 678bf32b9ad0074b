package links

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"zebu/election"
	"zebu/internal/incident"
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

var errMasterSilent = errors.New("the observer master is silent")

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
	w, o, text := &s.watch, s.member.Obstacle(), ""
	switch {
	case !o.Exists():
		w.obstacleSince = 0
	case w.obstacleSince == 0:
		w.obstacleSince = now
	case now-w.obstacleSince >= obstacleDelay:
		text = describeObstacle(o, s.member.Config())
	}
	changed := s.env.Problems.Set(noCandidate, text)
	if changed && text != "" {
		s.env.Incidents.Record(incident.Incident{
			Kind: incident.Election,
			Text: "this server is no candidate: " + text,
		})
	}
}

func describeObstacle(o *election.Obstacle, config *quorum.Config) string {
	var weightless, cutOff quorum.Set
	for _, id := range o.Ahead.IDs() {
		if config.Voters().Has(id) && config.Verifier().Weight(id) == 0 {
			weightless.Add(id)
		} else {
			cutOff.Add(id)
		}
	}
	text := "it has no leader, and no quorum can follow it"
	if o.Unreachable.Len() > 0 {
		text += fmt.Sprintf("; the servers %v are silent, cannot reach it or do not vote",
			o.Unreachable)
	}
	if cutOff.Len() > 0 {
		text += fmt.Sprintf("; the servers %v have a newer history, which it must not overwrite, "+
			"and no quorum can follow them either", cutOff)
	}
	if weightless.Len() > 0 {
		text += fmt.Sprintf("; the servers %v have a newer history, which it must not overwrite, "+
			"and cannot lead because their weight is 0", weightless)
	}
	if o.Unreachable.Len()+cutOff.Len() == 0 {
		return text + ". A change of the weights was interrupted; " +
			"see docs/recovery.md#there-is-no-leader"
	}
	return text + ". Check the network between the servers, on both ports. If that works, " +
		"'zebu status' shows the problems of the others, such as damaged files"
}
