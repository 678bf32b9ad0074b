package zab

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

// This file has single roles whose peers are played by a test. The role is server 1. Its history
// is 1:1..1:3, and the new epoch is 2. Servers from 6 on are observers.

const (
	oldLast  proto.Zxid = 1<<32 | 3
	newEpoch proto.Zxid = 2 << 32

	pingTime proto.Millis = 1000
	syncTime proto.Millis = 10_000
	initTime proto.Millis = 20_000

	// txnSize is what each transaction counts for in a window.
	txnSize = 100
)

var playedTiming = Timing{Tick: 2 * pingTime, InitLimit: 10, SyncLimit: 5}

type serverIDs = []proto.ServerID

func packet(kind proto.PacketType, z proto.Zxid, data ...byte) proto.QuorumPacket {
	return proto.QuorumPacket{Type: kind, Zxid: z, Data: data}
}

func txn(z proto.Zxid) Txn { return Txn{z, make([]byte, txnSize-txnOverhead)} }

func oldLog() *CommitLog {
	log := NewCommitLog(0)
	for z := oldLast - 2; z <= oldLast; z++ {
		log.add(txn(z))
	}
	return log
}

// summary returns the messages of r, the links that it closes, and whether it ends the role.
func summary(r Ready) string {
	var parts []string
	for _, m := range r.Messages {
		s := text(m.Packet)
		if m.LogThrough != 0 {
			s = fmt.Sprintf("log %s..%s", zx(m.LogAfter+1), zx(m.LogThrough))
		}
		parts = append(parts, fmt.Sprintf(">%d %s", m.To, s))
	}
	for _, d := range r.Drop {
		parts = append(parts, fmt.Sprint("drop ", d.ID))
	}
	if r.Ended != nil {
		parts = append(parts, "end")
	}
	return strings.Join(parts, ", ")
}

// masterRole is what a leader and an observer master have in common.
type masterRole interface {
	learnerMaster
	Ready() Ready
	Tick(now proto.Millis)
	Receiving(id proto.ServerID)
	LearnerCounts() LearnerCounts
	BytesInMemory() int64
}

// played is a leader or an observer master.
type played struct {
	masterRole
	t      *testing.T
	leader *Leader
	master *ObserverMaster
	last   proto.Zxid // the last transaction of the new epoch
}

func newPlayedLeader(t *testing.T, o LeaderOptions, voters ...proto.ServerID) *played {
	o.ID, o.AcceptedEpoch, o.CurrentEpoch = 1, 1, 1
	o.Last, o.Log, o.Timing = oldLast, oldLog(), playedTiming
	if o.Committed == nil {
		o.Committed = testConfig(voters, serverIDs{6, 7, 8}, 1)
	}
	l := NewLeader(o, 0)
	return &played{masterRole: l, t: t, leader: l, last: newEpoch}
}

// servingLeader returns a leader that serves with all these followers.
func servingLeader(t *testing.T, o LeaderOptions, followers ...proto.ServerID) *played {
	p := newPlayedLeader(t, o, append(serverIDs{1}, followers...)...)
	p.establish(followers...)
	return p
}

// playedMaster returns an observer master whose leader is server 2.
func playedMaster(t *testing.T, o LeaderOptions) *played {
	m := NewObserverMaster(ObserverMasterOptions{
		ID:           1,
		Leader:       2,
		Epoch:        2,
		Applied:      oldLast,
		Config:       testConfig(serverIDs{1, 2}, serverIDs{6, 7, 8}, 1),
		Log:          oldLog(),
		Cache:        32 << 20,
		LogSync:      o.LogSync,
		SnapSync:     o.SnapSync,
		Timing:       playedTiming,
		MaxSnapSyncs: o.MaxSnapSyncs,
		MaxDiffSyncs: o.MaxDiffSyncs,
		SendWindow:   o.SendWindow,
		Extensions:   o.Extensions,
	}, 0)
	return &played{masterRole: m, t: t, master: m, last: newEpoch}
}

// forBothMasters runs a test with a leader that is the only voter, and with an observer master.
func forBothMasters(t *testing.T, o LeaderOptions, test func(t *testing.T, p *played)) {
	t.Run("leader", func(t *testing.T) { test(t, servingLeader(t, o)) })
	t.Run("observer master", func(t *testing.T) { test(t, playedMaster(t, o)) })
}

func (p *played) establish(followers ...proto.ServerID) {
	for _, id := range followers {
		p.hello(id, proto.ExtTransfer)
	}
	p.leader.DiskWriteDone(AcceptEpoch)
	for _, id := range followers {
		p.ackEpoch(id, oldLast)
		p.BatchSent(id)
	}
	p.leader.DiskWriteDone(EnterEpoch)
	p.ack(newEpoch, followers...)
	assert.True(p.t, p.Ready().Serving, "serves")
}

func infoPacket(id proto.ServerID, e proto.Extensions) proto.QuorumPacket {
	info := proto.LearnerInfo{ServerID: id, ProtocolVersion: proto.QuorumProtocolVersion}
	kind := proto.PacketFollowerInfo
	if id >= 6 {
		kind = proto.PacketObserverInfo
	}
	return packet(kind, 0, e.Append(info.Append(nil))...)
}

func (p *played) hello(id proto.ServerID, e proto.Extensions) {
	p.LinkUp(id)
	p.Recv(id, infoPacket(id, e))
}

func (p *played) ackEpoch(id proto.ServerID, last proto.Zxid) {
	p.Recv(id, packet(proto.PacketAckEpoch, last, proto.AppendInt32(nil, 1)...))
}

func (p *played) ack(z proto.Zxid, from ...proto.ServerID) {
	for _, id := range from {
		p.Recv(id, packet(proto.PacketAck, z))
	}
}

func (p *played) answerPing(from ...proto.ServerID) {
	for _, id := range from {
		p.Recv(id, packet(proto.PacketPing, 0))
	}
}

// connect brings a learner to the point where it has been sent NEWLEADER.
func (p *played) connect(id proto.ServerID, e proto.Extensions) {
	p.hello(id, e)
	p.ackEpoch(id, oldLast)
	p.BatchSent(id)
	p.Ready()
}

// join brings learners to the point where they serve.
func (p *played) join(learners ...proto.ServerID) {
	for _, id := range learners {
		p.connect(id, proto.ExtTransfer)
		p.ack(newEpoch, id)
	}
	p.Ready()
}

// propose proposes a transaction, which is a reconfiguration if there are voters.
func (p *played) propose(voters ...proto.ServerID) {
	p.t.Helper()
	p.last++
	proposal := Proposal{Txn: txn(p.last)}
	if voters != nil {
		proposal.Config = testConfig(voters, nil, p.last)
	}
	assert.ErrorIs(p.t, p.leader.Propose(proposal), nil, "proposal")
}

// commit commits n transactions, which this server and the given followers log.
func (p *played) commit(n int, followers ...proto.ServerID) {
	p.t.Helper()
	for range n {
		if p.leader != nil {
			p.propose()
			p.leader.Synced(p.last)
			p.ack(p.last, followers...)
			continue
		}
		p.last++
		p.master.Logged(p.last)
		assert.ErrorIs(p.t, p.master.Committed(&Delivery{Txn: txn(p.last)}), nil, "commit")
	}
}

// expect compares the summary of what is due.
func (p *played) expect(when, want string) {
	p.t.Helper()
	assert.Equal(p.t, want, summary(p.Ready()), when)
}

// dropped returns the learners whose links are to be closed.
func (p *played) dropped() (ids serverIDs) {
	for _, d := range p.Ready().Drop {
		ids = append(ids, d.ID)
	}
	return ids
}

// expectNeededLog compares the result of NeededLog. 0 means that no log is needed.
func (p *played) expectNeededLog(when string, want proto.Zxid) {
	p.t.Helper()
	if got, ok := p.NeededLog(); got != want || ok != (want != 0) {
		p.t.Errorf("%s: got a log after %v (%t), want %v", when, got, ok, want)
	}
}

// weightless returns a configuration of the voters 1 to 4, in which one has weight 0.
func weightless(t *testing.T, id proto.ServerID, version proto.Zxid) *quorum.Config {
	servers := testConfig(serverIDs{1, 2, 3, 4}, nil, version).String()
	c, err := quorum.ParseConfig(fmt.Sprintf("group.1=1:2:3:4\nweight.%d=0\n%s", id, servers))
	require.NoError(t, err)
	return c
}
