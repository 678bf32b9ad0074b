package search

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/zab"
)

type effectKind uint8

const (
	sendOnLink  effectKind = iota // input goes to peer
	sendVote                      // input goes to peer
	closeLink                     // to peer
	changeRole                    // role is the new one, and peer its leader
	beginEpoch                    // a leader begins the epoch of zxid
	propose                       // a leader gives zxid to writes
	acknowledge                   // a client is told that writes has succeeded
)

// effect is a result of an input that others can notice.
type effect struct {
	kind   effectKind
	peer   node
	input  input
	role   proto.PeerState
	zxid   proto.Zxid
	writes writeSet
}

// expectedErrors are the reasons for which a role may end or a link may be closed. Any other one
// means that a member has broken the protocol.
var expectedErrors = []error{
	errLinkDown, zab.ErrLinkDown, zab.ErrSilence, zab.ErrNoQuorum, zab.ErrRollover,
	zab.ErrOldEpoch, zab.ErrLaterEpoch, zab.ErrAhead, zab.ErrNoHistory,
}

func checkReason(err error) error {
	if slices.ContainsFunc(expectedErrors, func(e error) bool { return errors.Is(err, e) }) {
		return nil
	}
	return fmt.Errorf("notices a protocol error: %w", err)
}

func (d *driver) emit(e effect) { d.effects = append(d.effects, e) }

// send records a message.
func (d *driver) send(how effectKind, to proto.ServerID, kind inputKind, index int32) {
	d.emit(effect{kind: how, peer: nodeOf(to), input: input{kind, d.node, index}})
}

func (d *driver) Deliver() (err error) {
	for more := true; more && err == nil; {
		more, err = d.member.Deliver(100)
	}
	d.snapshots = append(d.snapshots, d.member.TakeSnapshots()...)
	d.answerClients()
	return err
}

func (d *driver) answerClients() {
	outputs, _ := d.replica.Outputs()
	for _, o := range outputs {
		if o.Reply && o.Err == proto.OK {
			d.emit(effect{kind: acknowledge, writes: only(int(o.Conn.Timeout - firstTimeout))})
		}
	}
	d.replica.LendBuffer(nil)
}

func (d *driver) Write(writes []zab.Write) error {
	d.writes = append(d.writes, writes...)
	if d.role != proto.Leading {
		return nil
	}
	for _, w := range writes {
		switch w.Kind {
		case zab.EnterEpoch:
			d.emit(effect{kind: beginEpoch, zxid: proto.MakeZxid(w.Epoch, 0)})
		case zab.AppendTxn:
			if last := d.options.LastCounter; last != 0 && w.Txn.Zxid.Counter() > last {
				return fmt.Errorf("proposes %s after the end of its epoch", zxidText(w.Txn.Zxid))
			}
			d.emit(effect{kind: propose, zxid: w.Txn.Zxid, writes: writeIn(w.Txn)})
		}
	}
	return nil
}

func (d *driver) SendNotifications(messages []election.Message) error {
	if d.replaying {
		return nil
	}
	for _, m := range messages {
		if err := d.checkVote(&m.Notification); err != nil {
			return err
		}
		d.send(sendVote, m.To, recvVote, d.network.votes.index(m.Notification))
	}
	return nil
}

// checkVote checks a notification that this server sends.
func (d *driver) checkVote(n *proto.Notification) error {
	switch {
	case n.State != proto.Looking || n.Zxid == -1:
		return nil
	case d.disk.damaged:
		return errors.New("votes although its history is damaged")
	case len(d.writes) > 0:
		return errors.New("votes while it still writes to its disk")
	case d.replica.Applied() != d.disk.last() || d.applied() != d.disk.writes():
		return fmt.Errorf("votes with %v up to %s in memory, which differs from its disk",
			d.applied(), zxidText(d.replica.Applied()))
	case d.disk.newerThan(n.PeerEpoch, n.Zxid):
		return fmt.Errorf("votes for %d, whose history is older than its own", n.Leader)
	}
	return nil
}

func (d *driver) SendMessages(messages []zab.Message) error {
	for _, m := range messages {
		if !d.replaying {
			for _, p := range d.packetsOf(&m) {
				p.Data = bytes.Clone(p.Data)
				d.send(sendOnLink, m.To, recvPacket, d.network.packets.index(p))
			}
		}
		if m.EndsBatch {
			d.sentTo = append(d.sentTo, m.To)
		}
		if m.Packet.Type == proto.PacketSnap {
			if err := d.sendSnapshot(m.To, m.Packet.Zxid); err != nil {
				return err
			}
		}
	}
	return nil
}

// packetsOf returns the packet of a message, or those that it requests from the log.
func (d *driver) packetsOf(m *zab.Message) (packets []proto.QuorumPacket) {
	if m.LogThrough == 0 {
		return append(packets, m.Packet)
	}
	for _, t := range d.disk.log {
		if m.LogAfter < t.Zxid && t.Zxid <= m.LogThrough {
			packets = m.AppendLogged(packets, t)
		}
	}
	return packets
}

func (d *driver) sendSnapshot(to proto.ServerID, z proto.Zxid) error {
	d.sentTo = append(d.sentTo, to)
	if d.replaying {
		return nil
	}
	at := slices.IndexFunc(d.snapshots, func(s replica.Snapshot) bool { return s.To == to })
	if at < 0 {
		return fmt.Errorf("sends SNAP to %d without a snapshot", to)
	}
	s, err := newSnapshot(d.snapshots[at].Image, z)
	d.send(sendOnLink, to, recvSnapshot, d.network.snapshots.index(s))
	return err
}

func (d *driver) CloseLink(drop zab.Drop) error {
	d.emit(effect{kind: closeLink, peer: nodeOf(drop.ID)})
	return checkReason(drop.Err)
}

func (d *driver) SetRole(r *replica.Role) error {
	d.role, d.leader = r.State, r.Leader
	d.emit(effect{kind: changeRole, role: r.State, peer: nodeOf(r.Leader)})
	switch {
	case r.State == proto.Looking:
		return checkReason(r.Err)
	case r.State == proto.Leading && !d.hasVote:
		return errors.New("leads although no other server has voted for it")
	}
	d.hasVote = false
	return nil
}

// errNotModelled is for calls that the options of the members rule out.
var errNotModelled = errors.New("needs something that the search does not model")

func (d *driver) QueryLog(zab.LogQuery) error    { return errNotModelled }
func (d *driver) SetConfig(*quorum.Config) error { return errNotModelled }
func (d *driver) ServeObservers() error          { return errNotModelled }
