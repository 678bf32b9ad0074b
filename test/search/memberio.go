package search

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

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

	// For these, zxid is the version of the configuration that was in force before.
	proposeConfig // a leader proposes config
	saveProposal  // the write of config to the file of the proposal begins
	commitConfig  // config is saved as committed
)

// effect is a result of an input that others can notice.
type effect struct {
	kind   effectKind
	peer   node
	input  input
	role   proto.PeerState
	zxid   proto.Zxid
	writes writeSet
	config *config
}

// expectedErrors are the reasons for which a role may end or a link may be closed. Any other one
// means that a member has broken the protocol.
var expectedErrors = []error{
	errLinkDown, zab.ErrLinkDown, zab.ErrSilence, zab.ErrNoQuorum, zab.ErrRollover,
	zab.ErrOldEpoch, zab.ErrLaterEpoch, zab.ErrAhead, zab.ErrNoHistory, zab.ErrResigned,
}

// expectedTexts are in further such reasons, which are not exported.
var expectedTexts = []string{
	"cannot join until the reconfiguration is committed",
	"it may have applied early are committed",
	"it has data of another history",
	"this leader has no data",
}

func checkReason(err error) error {
	if slices.ContainsFunc(expectedErrors, func(e error) bool { return errors.Is(err, e) }) {
		return nil
	}
	says := func(text string) bool { return strings.Contains(err.Error(), text) }
	if err != nil && slices.ContainsFunc(expectedTexts, says) {
		return nil
	}
	return fmt.Errorf("notices a protocol error: %w", err)
}

func (d *driver) emit(e effect) { d.effects = append(d.effects, e) }

func (d *driver) emitConfig(kind effectKind, c config) {
	d.emit(effect{kind: kind, zxid: d.disk.committed.version, config: &c})
}

// send records a message.
func (d *driver) send(how effectKind, to proto.ServerID, kind inputKind, index int32) {
	d.emit(effect{kind: how, peer: nodeOf(to), input: input{kind, d.node, index}})
}

func (d *driver) Deliver() (err error) {
	for more := true; more && err == nil; {
		more, err = d.member.Deliver(100)
	}
	d.snapshots = append(d.snapshots, d.member.TakeSnapshots()...)
	return cmp.Or(err, d.answerClients())
}

// answerClients takes the replies. A change may be refused only because its voters are not in sync.
// Any other refusal would mean that the search does not try what it claims to.
func (d *driver) answerClients() error {
	outputs, _ := d.replica.Outputs()
	for _, o := range outputs {
		switch {
		case !o.Reply:
		case o.Op == proto.OpCreateSession && o.Err == proto.OK:
			d.emit(effect{kind: acknowledge, writes: only(int(o.Conn.Timeout - firstTimeout))})
		case o.Op == proto.OpReconfig && o.Err != proto.OK && o.Err != proto.ErrNewConfigNoQuorum:
			return fmt.Errorf("refuses a change: %v", o.Err)
		}
	}
	d.replica.LendBuffer(nil)
	return nil
}

func (d *driver) Write(writes []zab.Write) error {
	d.writes = append(d.writes, writes...)
	for _, w := range writes {
		switch {
		case w.Kind == zab.SaveConfig:
			d.emitConfig(saveProposal, parseConfig(string(w.Config)))
		case d.role != proto.Leading:
		case w.Kind == zab.EnterEpoch:
			d.emit(effect{kind: beginEpoch, zxid: proto.MakeZxid(w.Epoch, 0)})
		case w.Kind == zab.AppendTxn:
			if last := d.options.LastCounter; last != 0 && w.Txn.Zxid.Counter() > last {
				return fmt.Errorf("proposes %s after the end of its epoch", zxidText(w.Txn.Zxid))
			}
			d.emit(effect{kind: propose, zxid: w.Txn.Zxid, writes: writeIn(w.Txn)})
			if c := configIn(w.Txn); c.isChange() {
				d.emitConfig(proposeConfig, c)
			}
		}
	}
	return nil
}

// SetConfig saves a committed configuration at once, as a server does. So it overtakes the writes
// that are not durable yet.
func (d *driver) SetConfig(committed *quorum.Config) error {
	c := configOf(committed)
	if c.version < d.disk.committed.version {
		return fmt.Errorf("goes back from configuration %v to %v", d.disk.committed, c)
	}
	if c != d.disk.committed {
		d.emitConfig(commitConfig, c)
	}
	d.disk.committed = c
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
	changesHistory := func(w zab.Write) bool { return w.Kind != zab.SaveConfig }
	switch {
	case d.disk.damaged && n.State == proto.Leading:
		return errors.New("leads although its history is damaged")
	case n.State != proto.Looking || n.Zxid == -1 || n.Recovery.Joins != 0:
		return nil
	// An observer names no history. Of two voters, each has all commits.
	case d.disk.damaged && n.Zxid >= 0 && d.disk.committed.voters.size() != 2:
		return errors.New("votes although its history is damaged")
	case d.disk.damaged && n.Zxid == 0 && n.PeerEpoch == 0:
		return nil // like an empty member, it names itself until it adopts the other's vote
	case slices.ContainsFunc(d.writes, changesHistory):
		return errors.New("votes while it still writes to its disk")
	case d.replica.LastLogged() != d.disk.last():
		return fmt.Errorf("votes with a history up to %s in memory, which differs from its disk",
			zxidText(d.replica.LastLogged()))
	case d.applied() != d.disk.writesThrough(d.replica.Applied()):
		return fmt.Errorf("votes with %v up to %s in memory, which differs from its disk",
			d.applied(), zxidText(d.replica.Applied()))
	case !d.disk.committed.voters.has(d.node):
		return nil // it supports any candidate, and ZAB rejects one that is behind
	case n.Zxid == 0 && d.isAddedVoter():
		return nil // it lets the earlier voters win
	case d.disk.newerThan(n.PeerEpoch, n.Zxid) && (n.History.Exists || n.PeerEpoch < d.disk.epoch()):
		return fmt.Errorf("votes for %d, whose history is older than its own", n.Leader)
	}
	return nil
}

func (d *driver) isAddedVoter() bool {
	l := quorum.ParseLineage(d.member.VotingRecord().Lineage)
	return len(l) > 0 && !slices.Contains(l[0].Voters, d.node.id())
}

func (d *driver) SendMessages(messages []zab.Message) error {
	for _, m := range messages {
		// The comparison of the trees would only multiply the states.
		// The search compares them itself.
		if !d.replaying && m.Packet.Type != proto.PacketAsk {
			for _, p := range d.packetsOf(&m) {
				p.Data = bytes.Clone(p.Data)
				d.send(sendOnLink, m.To, recvPacket, d.network.packets.index(p))
			}
		}
		if m.EndsBatch {
			d.sentTo = append(d.sentTo, m.To)
		}
		if m.Packet.Type == proto.PacketNewLeader && m.Packet.Zxid.Epoch() != d.disk.accepted {
			return errors.New("sends NEWLEADER before it has stored the epoch")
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
	isDesignated := d.member.Vote().Epoch == -1 // by a change, without an election
	needsVote := !isDesignated && d.disk.committed.voters != d.node.set()
	switch {
	case r.State == proto.Looking:
		return checkReason(r.Err)
	case r.State == proto.Leading && needsVote && !d.hasVote:
		return errors.New("leads although no other server has voted for it")
	}
	d.hasVote = false
	return nil
}

// errNotModelled is for calls that the options of the members rule out.
var errNotModelled = errors.New("needs something that the search does not model")

func (d *driver) QueryLog(zab.LogQuery) error { return errNotModelled }
func (d *driver) ServeObservers() error       { return errNotModelled }
