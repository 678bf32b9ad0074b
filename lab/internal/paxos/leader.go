package paxos

// alpha is how many slots a leader may be ahead of its decisions (section 3). It refuses further
// commands.
const alpha = 10000

// scout runs phase 1 of one ballot.
type scout struct {
	promised map[int]bool
	pmax     map[Slot]PValue // for each slot, the reported value with the highest ballot
	last     Slot            // the highest slot in pmax
}

// leader runs phase 2 of one ballot.
type leader struct {
	slotIn     Slot // the next free slot
	commanders map[Slot]*commander
}

// commander runs phase 2 for one slot.
type commander struct {
	p2a      Message
	accepted map[int]bool
	ticks    int
}

// Campaign is phase 1(a), for all slots that this server has not performed. The ballot is on disk
// before it is sent, so the server cannot use it again after a crash.
func (s *Server) Campaign() {
	b := s.ballot + 1
	for int(b-1)%s.servers+1 != s.id {
		b++
	}
	s.observe(b)
	s.promise(b)
	s.scout = &scout{promised: map[int]bool{}, pmax: map[Slot]PValue{}}
	for to := 1; to <= s.servers; to++ {
		s.sendAfterSync(to, Message{Type: P1a, Ballot: b, Slot: s.replica.slotOut})
	}
}

func (s *Server) onP1b(m Message) {
	sc := s.scout
	if sc == nil || m.Ballot != s.ballot {
		return
	}
	for _, v := range m.Values {
		if v.Ballot > sc.pmax[v.Slot].Ballot {
			sc.pmax[v.Slot], sc.last = v, max(sc.last, v.Slot)
		}
	}
	sc.promised[m.From] = true
	if s.isMajority(sc.promised) {
		s.adopted(sc)
	}
}

// adopted ends phase 1. A reported value may have been chosen, so the leader must propose it again.
// Nothing has been chosen for the slots between these values. They get no-ops (section 3).
func (s *Server) adopted(sc *scout) {
	s.scout, s.leaderID, s.elapsed = nil, s.id, 0
	s.leader = &leader{slotIn: s.replica.slotOut, commanders: map[Slot]*commander{}}
	s.heartbeat()
	for s.leader.slotIn <= sc.last {
		if v, ok := sc.pmax[s.leader.slotIn]; ok {
			s.startCommander(v.Command)
		} else {
			s.startCommander(NoOp)
		}
	}
}

// Propose proposes a command or sends it to the leader. It returns false if it can do neither.
func (s *Server) Propose(c Command) bool {
	switch {
	case s.leader != nil && s.leader.slotIn < s.replica.slotOut+alpha:
		s.startCommander(c)
	case s.leader == nil && s.leaderID != 0:
		s.send(s.leaderID, Message{Type: Request, Ballot: s.ballot, Values: []PValue{{Command: c}}})
	default:
		return false
	}
	return true
}

// startCommander is phase 2(a), for the next free slot.
func (s *Server) startCommander(c Command) {
	v := PValue{s.ballot, s.leader.slotIn, c}
	s.leader.slotIn++
	p2a := Message{Type: P2a, Ballot: v.Ballot, Slot: v.Slot, Values: []PValue{v}}
	s.leader.commanders[v.Slot] = &commander{p2a: p2a, accepted: map[int]bool{}}
	s.ready.Proposed = append(s.ready.Proposed, v)
	s.broadcast(p2a)
}

// onP2b counts acceptances. The leader is the distinguished learner of section 2.3: it tells the
// others when a value is chosen.
func (s *Server) onP2b(m Message) {
	if s.leader == nil || m.Ballot != s.ballot || s.leader.commanders[m.Slot] == nil {
		return
	}
	c := s.leader.commanders[m.Slot]
	c.accepted[m.From] = true
	if s.isMajority(c.accepted) {
		delete(s.leader.commanders, m.Slot)
		decision := Message{Type: Decision, Ballot: s.ballot, Slot: m.Slot, Values: c.p2a.Values}
		s.onDecision(decision)
		s.broadcast(decision)
	}
}

func (s *Server) heartbeat() {
	s.broadcast(Message{Type: Heartbeat, Ballot: s.ballot, Slot: s.replica.slotOut})
}

// retransmitTicks is the time after which a commander repeats its accept request.
const retransmitTicks = 5

func (s *Server) retransmit() {
	for slot := s.replica.slotOut; slot < s.leader.slotIn; slot++ {
		c := s.leader.commanders[slot]
		if c == nil {
			continue
		}
		c.ticks++
		if c.ticks%retransmitTicks == 0 {
			s.broadcast(c.p2a)
		}
	}
}
