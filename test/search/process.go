package search

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"zebu/proto"
	"zebu/replica"
	"zebu/session"
	"zebu/zab"
	"zebu/znode"
)

// members is the size of the ensemble.
const members = 3

// node is the index of a member. Its id is greater by 1.
type node uint8

func nodeOf(id proto.ServerID) node { return node(id - 1) }
func (n node) id() proto.ServerID   { return proto.ServerID(n) + 1 }
func (n node) String() string       { return fmt.Sprint(int(n) + 1) }

// others returns the two other members.
func (n node) others() [members - 1]node {
	return [members][members - 1]node{{1, 2}, {0, 2}, {0, 1}}[n]
}

type inputKind uint8

const (
	start        inputKind = iota
	crash                  // the disk keeps the writes that are finished
	damage                 // a crash that destroys the history
	wipe                   // a crash that destroys the disk
	finishWrite            // the oldest write becomes durable
	clientWrite            // value is the number of the write
	clientData             // the session of the first write changes the tree
	clientChange           // value is the Status that peer is to get
	passTime               // value is the time in milliseconds
	silence                // time passes without any other input until the role ends
	assignLeader           // the others report that peer leads; value is in network.configs
	linkUp
	linkDown
	peerUp
	peerDown
	recvPacket   // value is the index in network.packets
	recvVote     // value is the index in network.votes
	recvSnapshot // value is the index in network.snapshots
)

// input is something that happens to one server.
type input struct {
	kind  inputKind
	peer  node
	value int32
}

// process is a running member. All of it is in the fingerprint.
type process struct {
	node    node
	disk    disk
	writes  []zab.Write // not durable yet
	now     proto.Millis
	wake    proto.Millis
	role    proto.PeerState
	leader  proto.ServerID
	hasVote bool // another server has voted for this one since its last role began
	member  *replica.Member
	replica *replica.Replica
}

// Each process has a clock of its own. It begins at startTime, and moves only at a timeout.
const startTime proto.Millis = 1000

var timing = zab.Timing{Tick: 2000, InitLimit: 2, SyncLimit: 1}

// maxWakes is how many timers may fire before a role without any input must have ended.
const maxWakes = 200

var errLinkDown = errors.New("the link is down")

// driver passes one input to a process, and collects the effects. It is the [replica.MemberIO].
type driver struct {
	*process
	options   *replica.MemberOptions
	network   *network
	replaying bool // the effects are known already
	effects   []effect
	snapshots []replica.Snapshot // taken and not sent yet
	sentTo    []proto.ServerID   // have been sent a batch, which is not reported yet
}

// handle passes in an input and carries out what follows.
func (d *driver) handle(in input) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panics: %v", p)
		}
	}()
	if err := d.pass(in); err != nil {
		return err
	}
	return d.run()
}

func (d *driver) pass(in input) error {
	m, peer := d.member, in.peer.id()
	switch in.kind {
	case start:
		return d.start()
	case finishWrite:
		return d.finishWrite()
	case clientWrite:
		request := proto.ConnectRequest{Timeout: firstTimeout + in.value}
		d.replica.Connect(&replica.Conn{}, &request, d.now)
		return d.answerClients()
	case clientChange:
		return d.submit(proto.OpReconfig, Change{peer, Status(in.value)}.request().Append(nil))
	case clientData:
		return d.submit(proto.OpSetData, (&proto.SetDataRequest{Path: "/", Version: -1}).Append(nil))
	case passTime:
		d.advance(d.now + proto.Millis(in.value))
	case silence:
		return d.waitForEndOfRole()
	case assignLeader:
		return d.assignLeader(in.peer, d.network.configs[in.value])
	case linkUp:
		m.LinkUp(peer)
	case linkDown:
		m.LinkDown(peer, errLinkDown)
	case peerUp:
		m.PeerUp(peer)
	case peerDown:
		m.PeerDown(peer)
	case recvPacket:
		m.Recv(peer, d.network.packets.values[in.value])
	case recvVote:
		return d.recvVote(peer, d.network.votes.values[in.value])
	case recvSnapshot:
		s, loader := &d.network.snapshots.values[in.value], m.NewLoader()
		if err := s.decode(loader); err != nil {
			return err
		}
		return m.SnapshotLoaded(loader, s.zxid)
	}
	return nil
}

// submit resumes the session of the first write, and sends a request in it.
func (d *driver) submit(op proto.OpCode, body []byte) error {
	for id, timeout := range d.replica.Sessions().All {
		if timeout != firstTimeout {
			continue
		}
		conn, password := &replica.Conn{}, session.Password(id)
		resume := proto.ConnectRequest{Timeout: timeout, SessionID: id, Passwd: password[:]}
		d.replica.Connect(conn, &resume, d.now)
		d.replica.LendBuffer(nil) // this answer acknowledges no write
		d.member.Submit(conn, &replica.Request{
			Xid:  1,
			Op:   op,
			Body: body,
			IDs:  []proto.ID{{Scheme: "super"}},
		})
		return nil
	}
	return errors.New("lacks the first write, whose session the request needs")
}

// run is the end of an iteration of a server's loop.
func (d *driver) run() (err error) {
	d.member.Tick()
	d.wake, err = d.member.Run(d)
	if err == nil {
		err = cmp.Or(d.checkConfigs(), d.member.CheckInvariants())
	}
	d.disk.voting = d.member.VotingRecord()
	if err != nil || len(d.sentTo) == 0 {
		return err
	}
	for _, id := range d.sentTo {
		d.member.BatchSent(id)
	}
	d.sentTo = nil
	return d.run()
}

func (d *driver) newReplica() *replica.Replica {
	return replica.New(replica.Options{
		ServerID:          d.node.id(),
		Tick:              timing.Tick,
		MaxSessionTimeout: firstTimeout + maxWrites,
		StrictDigest:      true,
		Znode:             znode.Options{Reconfig: d.options.Reconfig},
	})
}

func (d *driver) start() error {
	d.disk.starts++
	d.replica = d.newReplica()
	log, err := d.disk.restore(d.replica)
	if err != nil {
		return err
	}
	options := *d.options
	options.ID = d.node.id()
	options.Committed, options.LastSeen = d.disk.committed.decode(), d.disk.proposed.decode()
	d.member = replica.NewMember(options, d.replica, replica.Disk{
		AcceptedEpoch: d.disk.accepted,
		CurrentEpoch:  d.disk.current,
		Log:           log,
		Lost:          d.disk.damaged,
		VotingRecord:  d.disk.voting,
	})
	d.advance(startTime)
	d.member.Start()
	return nil
}

func (d *driver) advance(to proto.Millis) {
	d.now = max(d.now, to)
	d.member.Advance(replica.Clock{Mono: d.now, Wall: proto.Millis(d.disk.starts)})
}

func (d *driver) waitForEndOfRole() error {
	for range maxWakes {
		d.advance(d.wake)
		if err := d.run(); err != nil || d.role == proto.Looking {
			return err
		}
	}
	return errors.New("keeps its role although it hears nothing")
}

func (d *driver) recvVote(from proto.ServerID, n proto.Notification) error {
	d.hasVote = d.hasVote || n.Leader == d.node.id()
	return d.member.HandleNotification(from, &n)
}

// assignLeader ends the election with notifications that the others have not sent. They have the
// leader's configuration c.
func (d *driver) assignLeader(leader node, c config) error {
	// A configuration with other members only begins another round, so there is a second attempt.
	// One of two voters also needs its own vote for the leader, which the third attempt gets.
	for attempt := range 3 {
		for _, from := range d.node.others() {
			n := proto.Notification{
				State:   proto.Following,
				Leader:  leader.id(),
				Round:   d.member.Vote().Round,
				Version: proto.NotificationVersion,
				Config:  c.text,
			}
			switch {
			case attempt == 2:
				n.State, n.PeerEpoch = proto.Looking, d.disk.epoch()+1
			case from == leader:
				n.State = proto.Leading
			}
			if err := d.recvVote(from.id(), n); err != nil || d.member.State() != proto.Looking {
				return err
			}
		}
		if leader == d.node && d.member.Lost() {
			return nil
		}
	}
	return fmt.Errorf("ignores that the others report %v as the leader", leader)
}

func (d *driver) finishWrite() (err error) {
	w := d.writes[0]
	d.writes = slices.Delete(d.writes, 0, 1)
	var state *replica.Replica
	switch w.Kind {
	case zab.AppendTxn:
		d.member.Synced(w.Txn.Zxid)
		return d.disk.append(w.Txn)
	case zab.AcceptEpoch:
		if w.Epoch <= d.disk.accepted {
			return fmt.Errorf("accepts epoch %d after epoch %d", w.Epoch, d.disk.accepted)
		}
		d.disk.accepted = w.Epoch
	case zab.EnterEpoch:
		d.disk.current, d.disk.damaged, d.disk.lost = w.Epoch, false, 0
		d.disk.wiped = false
	case zab.SaveConfig:
		d.disk.proposed = parseConfig(string(w.Config))
	case zab.Truncate:
		if !d.disk.truncate(w.Zxid) {
			isTxn := func(w zab.Write) bool { return w.Kind == zab.AppendTxn }
			d.writes = slices.DeleteFunc(d.writes, isTxn)
			d.member.CannotTruncate()
			return nil
		}
		if !d.replica.SurvivesTruncation(w.Zxid) {
			state = d.newReplica()
			_, err = d.disk.restore(state)
		}
	case zab.InstallSnapshot:
		d.disk.log = nil
		d.disk.snapshot, err = newSnapshot(d.member.ReceivedSnapshot(), w.Zxid)
	}
	if err != nil {
		return err
	}
	d.member.DiskWriteDone(state)
	if w.Kind == zab.InstallSnapshot {
		d.disk.snapshot.config = parseConfig(configText(d.replica.Tree()))
	}
	return nil
}

// applied returns the writes in memory.
func (p *process) applied() writeSet { return writesOf(p.replica.Sessions().All) }
