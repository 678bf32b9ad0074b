package zab

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

// queryingLeader returns a leader that serves and waits for the answer to a query for server 1. Its
// committed log has three transactions.
func queryingLeader(t *testing.T) (*faultInjector, *host, LogQuery) {
	t.Helper()
	w := &faultInjector{world: newWorld([]proto.ServerID{1, 2, 3}, nil)}
	h := w.host(3)
	w.lead(h)
	w.follow(w.host(2), h)
	w.runUntilIdle()
	commit(t, w, h, 10)
	w.fake[1] = true
	info := proto.LearnerInfo{ServerID: 1, ProtocolVersion: proto.QuorumProtocolVersion}
	h.leader.LinkUp(1)
	h.leader.Recv(1, proto.QuorumPacket{Type: proto.PacketFollowerInfo, Data: info.Append(nil)})
	last, epoch := proto.MakeZxid(1, 2), proto.AppendInt32(nil, 1)
	h.leader.Recv(1, proto.QuorumPacket{Type: proto.PacketAckEpoch, Zxid: last, Data: epoch})
	return w, h, h.leader.Ready().Queries[0]
}

func commit(t *testing.T, w *faultInjector, h *host, n int) {
	t.Helper()
	for range n {
		require.NoError(t, w.propose(h, "x"))
		w.runUntilIdle()
	}
}

// TestCommitsDuringLogQuery checks that writes do not turn a DIFF into a snapshot.
func TestCommitsDuringLogQuery(t *testing.T) {
	w, h, q := queryingLeader(t)
	answer := queryLog(&h.disk, q)
	commit(t, w, h, 5)
	after, ok := h.leader.NeededLog()
	assert.True(t, ok)
	assert.Equal(t, q.Last, after)
	h.leader.LogQueryResult(q, answer)
	m := h.leader.Ready().Messages
	assert.Equal(t, proto.PacketDiff, m[0].Packet.Type)
	assert.Equal(t, m[2].Packet.Zxid, m[1].LogThrough+1)
}

// TestSlowLogQuery checks that a learner gets a snapshot before it stops waiting.
func TestSlowLogQuery(t *testing.T) {
	w, h, _ := queryingLeader(t)
	for h.leader.peer(1).phase == waitingForLog {
		require.Less(t, w.now, w.timing.initTimeout(), "the learner still waits")
		w.advanceTime(w.timing.pingInterval())
		w.runUntilIdle()
	}
	assert.True(t, h.leader.peer(1).snap, "no snapshot")
}

// TestLearnerIsFull checks the limit on the packets that wait until the history is durable.
func TestLearnerIsFull(t *testing.T) {
	l := NewLearner(LearnerOptions{ID: 1, Leader: 2, AcceptedEpoch: 1, Log: NewCommitLog(0)}, 0)
	start, data := proto.MakeZxid(1, 0), make([]byte, maxHeldBytes/100)
	for _, kind := range []proto.PacketType{proto.PacketLeaderInfo, proto.PacketDiff, proto.PacketNewLeader} {
		l.Recv(proto.QuorumPacket{Type: kind, Zxid: start})
	}
	for z := start + 1; !l.ReceiveBufferFull(); z++ {
		require.LessOrEqual(t, z.Counter(), uint32(101), "no limit")
		l.Recv(proto.QuorumPacket{Type: proto.PacketProposal, Zxid: z, Data: data})
	}
	l.DiskWriteDone(EnterEpoch)
	r := l.Ready()
	assert.False(t, l.ReceiveBufferFull(), "full")
	assert.NoError(t, r.Ended, "full")
}

// TestRoundsEndDespiteLatency lets each round take longer than half a tick, however small it is, as
// with a slow fsync. Meanwhile more than the window is written.
func TestRoundsEndDespiteLatency(t *testing.T) {
	config := &quorum.Config{}
	timing := Timing{Tick: 100, InitLimit: 10, SyncLimit: 5}
	m := NewObserverMaster(ObserverMasterOptions{
		Epoch:      1,
		Config:     config,
		Log:        NewCommitLog(0),
		Timing:     timing,
		SendWindow: 100,
		Extensions: proto.ExtProgress,
	}, 0)
	z := proto.MakeZxid(1, 0)
	write := func() {
		z++
		m.Logged(z)
		require.NoError(t, m.Committed(&Delivery{Txn: Txn{z, make([]byte, 200)}}))
	}
	info := proto.LearnerInfo{ServerID: 1, ProtocolVersion: proto.QuorumProtocolVersion}
	data := proto.ExtProgress.Append(info.Append(nil))
	m.LinkUp(1)
	m.Recv(1, proto.QuorumPacket{Type: proto.PacketObserverInfo, Data: data})
	m.Recv(1, proto.QuorumPacket{Type: proto.PacketAckEpoch, Zxid: z})
	m.BatchSent(1)
	write()
	m.Recv(1, proto.QuorumPacket{Type: proto.PacketAck, Zxid: proto.MakeZxid(1, 0)})
	for round := proto.Millis(1); !m.peers.get(1).upToDate; round++ {
		require.LessOrEqual(t, round, proto.Millis(10), "the rounds do not end")
		sent := z
		m.BatchSent(1)
		write()
		m.Tick(round * timing.Tick)
		m.Recv(1, proto.QuorumPacket{Type: proto.PacketProgress, Zxid: sent})
	}
}

// While a reconfiguration is outstanding, only a learner that keeps the committed configuration is
// synchronised.
func TestSyncDuringReconfig(t *testing.T) {
	const committed = 7
	for name, test := range map[string]struct {
		extensions proto.Extensions
		version    int64
		refused    bool
	}{
		"awaits the commit":            {proto.ExtAwaitsCommit, committed, false},
		"would activate the proposal":  {0, committed, true},
		"has missed a reconfiguration": {proto.ExtAwaitsCommit, committed - 1, true},
	} {
		config, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2:observer\nversion=7")
		require.NoError(t, err)
		l := NewLeader(LeaderOptions{
			ID:        1,
			Log:       NewCommitLog(0),
			Committed: config,
			Reconfig:  true,
			Timing:    Timing{Tick: 100, InitLimit: 5, SyncLimit: 5},
		}, 0)
		l.DiskWriteDone(AcceptEpoch)
		l.DiskWriteDone(EnterEpoch)
		require.NoError(t, l.Propose(Proposal{Txn: Txn{Zxid: l.NextZxid()}}))
		next := *config
		next.Version = l.NextZxid()
		require.NoError(t, l.Propose(Proposal{Txn: Txn{Zxid: next.Version}, Config: &next}))

		info := proto.LearnerInfo{
			ServerID:        2,
			ProtocolVersion: proto.QuorumProtocolVersion,
			ConfigVersion:   test.version,
		}
		data := test.extensions.Append(info.Append(nil))
		l.LinkUp(2)
		l.Recv(2, proto.QuorumPacket{Type: proto.PacketObserverInfo, Data: data})
		l.Recv(2, proto.QuorumPacket{Type: proto.PacketAckEpoch, Data: proto.AppendInt32(nil, 0)})
		r := l.Ready()
		refused := len(r.Drop) == 1 && errors.Is(r.Drop[0].Err, errSyncDuringReconfig)
		synced := slices.ContainsFunc(r.Messages, func(m Message) bool {
			return m.Packet.Type == proto.PacketNewLeader
		})
		if refused != test.refused || synced == test.refused {
			t.Errorf("%s: sends %+v and drops %+v, want refused: %t, or else synced",
				name, r.Messages, r.Drop, test.refused)
		}
	}
}
