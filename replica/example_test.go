package replica_test

import (
	"fmt"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/zab"
)

// Three members elect a leader and commit a write. The output shows the disk of server 1, and the
// packets between it and the leader. In the words of the ZAB paper, FOLLOWERINFO is CEPOCH,
// LEADERINFO is NEWEPOCH, ACKEPOCH is ACK-E, and UPTODATE is COMMIT-LD. A zxid has the epoch in its
// upper 32 bits.
func ExampleMember() {
	config, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2")
	check(err)
	e := &ensemble{servers: map[proto.ServerID]*server{}}
	for _, id := range config.Voters().IDs() {
		r := replica.New(replica.Options{ServerID: id, Tick: 2000, MaxSessionTimeout: 40000})
		options := replica.MemberOptions{
			ID:        id,
			Committed: config,
			Timing:    zab.Timing{Tick: 2000, InitLimit: 10, SyncLimit: 5},
		}
		emptyDisk := replica.Disk{Log: zab.NewCommitLog(0)}
		e.servers[id] = &server{id, e, r, replica.NewMember(options, r, emptyDisk)}
		e.post(id, (*replica.Member).Start)
	}
	e.run()

	fmt.Println("A client of server 1 opens a session, which is a write.")
	e.post(1, func(*replica.Member) {
		e.servers[1].replica.Connect(&replica.Conn{}, &proto.ConnectRequest{Timeout: 30000}, 0)
	})
	e.run()

	for _, id := range config.Voters().IDs() {
		fmt.Printf("Server %d has applied %v.\n", id, e.servers[id].replica.Applied())
	}

	// Output:
	// Server 2 is FOLLOWING.
	// Server 1 is FOLLOWING.
	// Server 3 is LEADING.
	//   1 -> 3 FOLLOWERINFO
	//   3 -> 1 LEADERINFO
	//   1 has written acceptedEpoch 1
	//   1 -> 3 ACKEPOCH
	//   3 -> 1 DIFF
	//   3 -> 1 NEWLEADER
	//   1 has written currentEpoch 1
	//   1 -> 3 ACK
	//   3 -> 1 UPTODATE
	//   1 -> 3 ACK
	// A client of server 1 opens a session, which is a write.
	//   1 -> 3 REQUEST
	//   3 -> 1 PROPOSAL
	//   1 has logged 0x100000001
	//   1 -> 3 ACK
	//   3 -> 1 COMMIT
	//   1 answers its client's createSession
	// Server 1 has applied 0x100000001.
	// Server 2 has applied 0x100000001.
	// Server 3 has applied 0x100000001.
}

// ensemble stands for the network and the disks. It is one queue of inputs for the members.
type ensemble struct {
	servers map[proto.ServerID]*server
	inputs  []func()
}

// post queues an input for a member. After each input, Run carries out what follows from it.
func (e *ensemble) post(to proto.ServerID, input func(*replica.Member)) {
	e.inputs = append(e.inputs, func() {
		s := e.servers[to]
		input(s.member)
		_, err := s.member.Run(s) // nothing is lost or late here, so no time needs to pass
		check(err)
	})
}

// run handles inputs until there are none left.
func (e *ensemble) run() {
	for len(e.inputs) > 0 {
		next := e.inputs[0]
		e.inputs = e.inputs[1:]
		next()
	}
}

// server is the [replica.MemberIO] of one member.
type server struct {
	id       proto.ServerID
	ensemble *ensemble
	replica  *replica.Replica
	member   *replica.Member
}

// SendNotifications sends votes.
func (s *server) SendNotifications(votes []election.Message) error {
	for _, v := range votes {
		s.ensemble.post(v.To, func(m *replica.Member) {
			check(m.HandleNotification(s.id, &v.Notification))
		})
	}
	return nil
}

// SetRole gets the result of the election. A follower connects to its leader.
func (s *server) SetRole(role *replica.Role) error {
	fmt.Printf("Server %d is %v.\n", s.id, role.State)
	if role.State == proto.Following {
		s.ensemble.post(role.Leader, func(m *replica.Member) { m.LinkUp(s.id) })
		s.ensemble.post(s.id, func(m *replica.Member) { m.LinkUp(role.Leader) })
	}
	return nil
}

// SendMessages sends the packets of ZAB, and the ASK packets with which members compare trees.
func (s *server) SendMessages(messages []zab.Message) error {
	for _, msg := range messages {
		if (s.id == 1 || msg.To == 1) && msg.Packet.Type != proto.PacketAsk {
			fmt.Printf("  %d -> %d %v\n", s.id, msg.To, msg.Packet.Type)
		}
		s.ensemble.post(msg.To, func(m *replica.Member) { m.Recv(s.id, msg.Packet) })
	}
	return nil
}

// Write reports each write as durable, in order. A real server first syncs a file.
func (s *server) Write(writes []zab.Write) error {
	for _, w := range writes {
		s.ensemble.post(s.id, func(m *replica.Member) {
			switch w.Kind {
			case zab.AcceptEpoch:
				s.show("has written acceptedEpoch", w.Epoch)
			case zab.EnterEpoch:
				s.show("has written currentEpoch", w.Epoch)
			case zab.AppendTxn:
				s.show("has logged", w.Txn.Zxid)
				m.Synced(w.Txn.Zxid)
				return
			}
			m.DiskWriteDone(nil)
		})
	}
	return nil
}

// Deliver applies committed transactions. That makes the replies for this server's clients.
func (s *server) Deliver() (err error) {
	s.replica.LendBuffer(nil)
	for more := true; more && err == nil; {
		more, err = s.member.Deliver(100)
	}
	replies, _ := s.replica.Outputs()
	for _, reply := range replies {
		s.show("answers its client's", reply.Op)
	}
	return err
}

// An ensemble without faults, observers and reconfigurations needs none of these.
func (s *server) CloseLink(d zab.Drop) error     { return d.Err }
func (s *server) QueryLog(zab.LogQuery) error    { return nil }
func (s *server) SetConfig(*quorum.Config) error { return nil }
func (s *server) ServeObservers() error          { return nil }

// show prints what server 1 does.
func (s *server) show(what string, detail any) {
	if s.id == 1 {
		fmt.Println("  1", what, detail)
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
