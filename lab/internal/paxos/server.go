package paxos

// Server is an acceptor, a replica, and at times a leader.
type Server struct {
	id, servers int
	ballot      Ballot // the highest one seen
	leaderID    int    // the owner of ballot if it has completed phase 1, otherwise 0
	elapsed     int

	acceptor acceptor
	replica  replica
	scout    *scout  // set during phase 1
	leader   *leader // set after phase 1

	ready Ready
}

// New starts server id of the given number of servers from the records on its disk.
func New(id, servers int, disk []Record) *Server {
	s := &Server{
		id:       id,
		servers:  servers,
		acceptor: acceptor{accepted: map[Slot]PValue{}},
		replica:  replica{slotOut: 1, decisions: map[Slot]PValue{}},
	}
	for _, r := range disk {
		s.acceptor.promised = max(s.acceptor.promised, r.Promised)
		for _, v := range r.Accepted {
			s.acceptor.accept(v)
		}
		for _, v := range r.Decided {
			s.replica.decisions[v.Slot] = v
		}
	}
	s.ballot = s.acceptor.promised
	s.perform()
	return s
}

// Status describes a server.
type Status struct {
	Ballot   Ballot // the highest one seen
	Leader   int    // 0 if unknown
	Scouting bool   // the server runs phase 1
	Elapsed  int    // ticks since the last message of a leader, or the last new ballot
}

// Status returns the current status.
func (s *Server) Status() Status { return Status{s.ballot, s.leaderID, s.scout != nil, s.elapsed} }

// Ready returns what the inputs since its last call have caused.
func (s *Server) Ready() Ready {
	r := s.ready
	s.ready = Ready{}
	return r
}

// Tick tells the server that one heartbeat interval has passed.
func (s *Server) Tick() {
	if s.leader == nil {
		s.elapsed++
		return
	}
	s.heartbeat()
	s.retransmit()
}

// Recv handles a message. Messages may be lost, repeated and reordered.
func (s *Server) Recv(m Message) {
	s.observe(m.Ballot)
	switch m.Type {
	case P1a:
		s.onP1a(m)
	case P1b:
		s.onP1b(m)
	case P2a:
		s.onP2a(m)
	case P2b:
		s.onP2b(m)
	case Decision:
		s.onDecision(m)
	case Request:
		if s.leader != nil {
			s.Propose(m.Values[0].Command)
		}
	case Heartbeat:
		s.onHeartbeat(m)
	case CatchUp:
		s.onCatchUp(m)
	}
}

// observe ends this server's own ballot if b is higher.
func (s *Server) observe(b Ballot) {
	if b > s.ballot {
		s.ballot, s.leaderID, s.elapsed = b, 0, 0
		s.scout, s.leader = nil, nil
	}
}

// follow records the sender of m as the leader, unless there is a higher ballot.
func (s *Server) follow(m Message) {
	if m.Ballot == s.ballot && m.From != s.id {
		s.leaderID, s.elapsed = m.From, 0
	}
}

func (s *Server) isMajority(servers map[int]bool) bool { return len(servers) > s.servers/2 }

func (s *Server) send(to int, m Message) {
	m.From, m.To = s.id, to
	s.ready.Messages = append(s.ready.Messages, m)
}

func (s *Server) sendAfterSync(to int, m Message) {
	m.From, m.To = s.id, to
	s.ready.AfterSync = append(s.ready.AfterSync, m)
}

func (s *Server) broadcast(m Message) {
	for to := 1; to <= s.servers; to++ {
		s.send(to, m)
	}
}
