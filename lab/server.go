package lab

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// Server is a simulated machine with a disk, a clock and at most one process, its [Node]. The node
// uses the methods of Server to interact with the simulation and to report what it does.
type Server struct {
	// Stored is the content of the disk, in the protocol's own form. It is nil before the first
	// start.
	Stored any

	w          *world
	id         int
	up         bool
	hostDown   bool // other servers do not notice that the process has ended
	generation int  // incremented when a process starts or ends
	node       Node
	resumeAt   Micros   // the end of the process's pause; 0 if it is not paused
	backlog    []func() // what waits for that
	affected   bool     // see detection.go

	// The server's clock showed clockBase at the simulation's time clockSetAt.
	clockBase, clockSetAt Micros
	clockRate             float64
	cpuFreeAt, wireFreeAt Micros
	disk                  disk
	links                 []*Link

	role    string
	epoch   int64
	round   int64 // of its last election
	leader  int
	voters  []int // nil for the initial ones
	serving bool  // leads and may propose
	// outstandingAtSync has the leader's proposals when it last sent this server TRUNC or SNAP.
	outstandingAtSync map[entryRef]Micros

	byzantine ByzantineFault // "" for a correct server
	corrupted bool           // it has sent a false message
}

// ID returns the number of the server, from 1.
func (s *Server) ID() int { return s.id }

// InitialVoters returns the first voters of the ensemble.
func (s *Server) InitialVoters() []int { return s.w.initialVoters }

// Settings returns the scenario.
func (s *Server) Settings() *Scenario { return s.w.sc }

// Rand returns the server's own source of random numbers.
func (s *Server) Rand() *rand.Rand { return s.w.random.server[s.id-1] }

// Clock returns the time of the server's monotonic clock.
func (s *Server) Clock() Micros {
	return s.clockBase + Micros(float64(s.w.now-s.clockSetAt)*s.clockRate)
}

func (s *Server) setClockRate(rate float64) {
	s.clockBase, s.clockSetAt, s.clockRate = s.Clock(), s.w.now, rate
}

// At calls do when the server's clock has reached the given time, unless the process has ended by
// then.
func (s *Server) At(local Micros, do func()) {
	wait := Micros(0)
	if d := local - s.Clock(); d > 0 {
		wait = Micros(float64(d)/s.clockRate) + 1
	}
	s.after(wait, do)
}

// after calls do after d of the simulation's time, unless the process has ended by then.
func (s *Server) after(d Micros, do func()) {
	generation := s.generation
	s.w.after(d, func() {
		if s.generation == generation {
			s.run(do)
		}
	})
}

// sendToSelf passes a message of the process to itself. It takes no time, but counts as a hop.
func (s *Server) sendToSelf(receive func()) {
	hops := s.w.hops + 1
	s.after(0, func() {
		s.w.hops = hops
		receive()
	})
}

// runOnCPU calls do when the processor is free, and keeps the processor busy for cost.
func (s *Server) runOnCPU(cost Micros, do func()) {
	start := max(s.w.now, s.cpuFreeAt)
	s.cpuFreeAt = start + cost
	if start == s.w.now {
		s.run(do)
		return
	}
	s.after(start-s.w.now, do)
}

// Recording reports whether events are recorded. If not, nodes need not create notes for them.
func (s *Server) Recording() bool { return s.w.rec.on }

// RecordRole reports a new role, leader or epoch of the server.
func (s *Server) RecordRole(role string, leader int, epoch int64, note string) {
	if s.role == role && s.leader == leader && s.epoch == epoch {
		return
	}
	s.role, s.leader, s.epoch, s.serving = role, leader, epoch, false
	s.reacted()
	s.w.record(Event{
		Kind:   Role,
		Server: s.id,
		Peer:   leader,
		Epoch:  epoch,
		Index:  -1,
		Name:   role,
		Note:   note,
	})
	s.w.rolesChanged()
}

// Voted reports that the server has voted for a candidate.
func (s *Server) Voted(candidate int, round int64, note string) {
	s.w.record(Event{
		Kind:   Vote,
		Server: s.id,
		Peer:   candidate,
		Epoch:  round,
		Index:  -1,
		Note:   note,
	})
}

// RecordElection reports that an election with this round or term has begun.
func (s *Server) RecordElection(round int64) {
	s.round = round
	s.w.stats.countElection(round)
}

// RecordServing reports that the server leads and may propose, or that it follows and serves reads.
func (s *Server) RecordServing(leads bool, epoch, index int64) {
	s.epoch = epoch
	name := "follows"
	if leads {
		s.serving, name = true, "leads"
	}
	s.w.record(Event{Kind: Serve, Server: s.id, Epoch: epoch, Index: index, Name: name})
	if leads {
		s.w.leaderServes(s)
	}
}

// Proposed reports that this server, the leader, has appended a command to its log.
func (s *Server) Proposed(cmd int, epoch, index int64) {
	s.w.record(Event{Kind: Propose, Server: s.id, Epoch: epoch, Index: index, Command: cmd})
	s.w.proposed(s, cmd, epoch, index)
}

// Logged reports that an entry is in the server's log on disk.
func (s *Server) Logged(cmd int, epoch, index int64) { s.w.writes.logged(s.id, cmd, epoch, index) }

// Removed reports that an entry has been removed from the server's log.
func (s *Server) Removed(cmd int, epoch, index int64, note string) {
	s.w.record(Event{Kind: Cut, Server: s.id, Epoch: epoch, Index: index, Command: cmd, Note: note})
	s.w.stats.countRemoval(s.w)
	s.w.writes.removed(s.w, s.id, cmd, epoch, index, note)
}

// RecordCommitIndex reports that the server knows that all entries up to this one are committed.
func (s *Server) RecordCommitIndex(epoch, index int64) {
	s.w.record(Event{Kind: Commit, Server: s.id, Epoch: epoch, Index: index})
	if s.serving {
		s.w.committed(s, epoch, index)
	}
}

// Applied reports that the server has applied all entries up to this one. It has reported them as
// committed before.
func (s *Server) Applied(epoch, index int64) {
	s.w.record(Event{Kind: Apply, Server: s.id, Epoch: epoch, Index: index})
}

// RecordCommit reports that the server has a committed entry at a position of the common history.
// Positions begin with 0.
func (s *Server) RecordCommit(position, cmd int, epoch, index int64) {
	s.w.checkCommit(s, position, cmd, epoch, index)
}

// RecordLearnerSync reports how this server, the leader, synchronises another one.
func (s *Server) RecordLearnerSync(learner int, how string, epoch, index int64, note string) {
	s.w.record(Event{
		Kind:   Sync,
		Server: s.id,
		Peer:   learner,
		Epoch:  epoch,
		Index:  index,
		Name:   how,
		Note:   note,
	})
	s.w.stats.countLearnerSync(s.w, learner, how)
}

// RecordVoters reports the configuration that this server uses. A snapshot can repeat it.
func (s *Server) RecordVoters(voters []int) {
	before := s.currentVoters()
	s.voters = voters
	if slices.Equal(slices.Sorted(slices.Values(before)), slices.Sorted(slices.Values(voters))) {
		return
	}
	s.w.record(Event{
		Kind:   Member,
		Server: s.id,
		Epoch:  s.epoch,
		Index:  -1,
		Note:   fmt.Sprint("voters ", voters),
	})
}

func (s *Server) currentVoters() []int {
	if s.voters == nil {
		return s.w.initialVoters
	}
	return s.voters
}

// Answer tells a client that its command has been applied.
func (s *Server) Answer(c *Command, position int) {
	s.w.reply(s, c, func(cl *client) { cl.handleWriteReply(c, position) })
}

// Refuse tells a client that its command has not been accepted. The hint is a server that may
// accept it, or 0.
func (s *Server) Refuse(c *Command, hint int) {
	s.w.reply(s, c, func(cl *client) { cl.handleReject(c, hint) })
}

// refuseConnection is Refuse for a server that accepts no connections of clients at present.
func (s *Server) refuseConnection(c *Command, hint int) {
	s.w.reply(s, c, func(cl *client) { cl.handleUnsent(c, hint) })
}

// AnswerRead answers a read with the state after the given number of entries of the common history.
func (s *Server) AnswerRead(c *Command, entries int) {
	s.w.reply(s, c, func(cl *client) { cl.handleReadReply(c, s.id, entries) })
}

// start starts the process.
func (s *Server) start() {
	if s.up {
		return
	}
	w := s.w
	s.generation++
	s.up, s.hostDown = true, false
	s.cpuFreeAt, s.wireFreeAt = w.now, w.now
	w.record(Event{Kind: Restart, Server: s.id, Epoch: s.epoch, Index: -1})
	s.node = w.protocol.Boot(s)
	s.node.Start()
	w.stats.serverStarted(w)
	w.faultEnded()
	for _, o := range w.servers {
		if o != s {
			w.notifyPeers(s, o)
		}
	}
}

// crash kills the process. If power is true, the whole machine fails.
func (s *Server) crash(power bool) {
	if power {
		s.exit(true, "power loss")
	} else {
		s.exit(false, "the process was killed")
	}
}

// exit ends the process, for the reason in note.
func (s *Server) exit(power bool, note string) {
	if !s.up {
		return
	}
	w := s.w
	note += s.disk.crash(s, power)
	w.record(Event{Kind: Crash, Server: s.id, Epoch: s.epoch, Index: -1, Note: note})
	s.generation++
	s.up, s.hostDown, s.node, s.serving = false, power, nil, false
	for _, l := range slices.Clone(s.links) {
		if power {
			l.closeLocalEnd(s)
		} else {
			l.Close(s)
		}
	}
	w.dropHeld(s.id)
	s.resume()
	s.RecordRole("down", 0, s.epoch, "")
	if n := len(w.running()); n == 0 || n == w.quorum()-1 {
		w.stats.lastRound = 0 // restarted servers can elect a leader, and their rounds begin again
	}
	if power {
		return
	}
	for _, o := range w.servers {
		if o != s && o.up && !w.isCut(o.id, s.id) {
			o.after(w.latency(s.id, o.id), func() {
				if !s.up {
					o.node.PeerDown(s.id)
				}
			})
		}
	}
}

func (s *Server) state() State {
	if !s.up {
		return State{ID: s.id, Role: "down", Epoch: s.epoch, Committed: -1, Byzantine: s.byzantine}
	}
	st := s.node.State()
	st.ID, st.Up, st.Byzantine = s.id, true, s.byzantine
	return st
}
