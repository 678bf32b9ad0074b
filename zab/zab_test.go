package zab

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

func TestCommitLog(t *testing.T) {
	c := NewCommitLog(0)
	if c.Min() != 0 || c.Max() != 0 || c.Len() != 0 {
		t.Error("Min, Max and Len of an empty log must be 0")
	}
	z := func(n uint32) proto.Zxid { return proto.MakeZxid(1, n) }
	for n := uint32(1); n <= 2345; n++ {
		require.NoError(t, c.Append(Txn{Zxid: z(n)}))
		if want := min(int(n), DefaultCommitLogSize); c.Len() != want || c.Max() != z(n) || c.Min() != z(n)-proto.Zxid(want-1) {
			t.Fatalf("after %d: %d from %v to %v, want the last %d",
				n, c.Len(), c.Min(), c.Max(), want)
		}
	}
	for _, next := range []proto.Zxid{z(2345), z(2347), z(1), proto.MakeZxid(2, 0)} {
		if err := c.Append(Txn{Zxid: next}); err == nil {
			t.Errorf("%v is accepted after %v", next, c.Max())
		}
	}
	for _, k := range []struct {
		after proto.Zxid
		want  int
	}{{z(2345), 0}, {z(2344), 1}, {z(1846), 499}, {z(1845), 500}, {z(3), 500}, {proto.MakeZxid(1, 0), 500}, {proto.MakeZxid(2, 0), 0}} {
		if got := c.after(k.after); len(got) != k.want {
			t.Errorf("%d after %v, want %d", len(got), k.after, k.want)
		}
	}
	c.truncate(z(2000))
	assert.Equal(t, z(2000), c.Max())
	assert.NoError(t, c.Append(Txn{Zxid: proto.MakeZxid(3, 1)}))
	c.truncate(z(1)) // this is before all transactions in use, and must not bring back older ones
	if c.Len() != 0 && c.Max() > z(1) {
		t.Errorf("%d from %v to %v after z(1), want nothing later", c.Len(), c.Min(), c.Max())
	}
	c.reset()
	assert.Zero(t, c.Len(), "an empty log must accept any zxid")
	assert.NoError(t, c.Append(Txn{Zxid: z(77)}), "an empty log must accept any zxid")
}

func TestFollows(t *testing.T) {
	for _, c := range []struct {
		last, next proto.Zxid
		want       bool
	}{
		{proto.MakeZxid(1, 1), proto.MakeZxid(1, 2), true},
		{proto.MakeZxid(1, 0), proto.MakeZxid(1, 1), true},
		{proto.MakeZxid(1, 1), proto.MakeZxid(1, 1), false},
		{proto.MakeZxid(1, 1), proto.MakeZxid(1, 3), false},
		{proto.MakeZxid(1, 7), proto.MakeZxid(3, 1), true},
		{proto.MakeZxid(1, 7), proto.MakeZxid(3, 0), false},
		{proto.MakeZxid(3, 7), proto.MakeZxid(1, 8), false},
		{proto.MakeZxid(1, math.MaxUint32), proto.MakeZxid(2, 0), false},
		{0, proto.MakeZxid(1, 1), true},
	} {
		assert.Equal(t, c.want, follows(c.last, c.next), "%v after %v", c.next, c.last)
	}
}

// TestSyncLimits drops observers beyond the limits. Participants may always synchronise.
func TestSyncLimits(t *testing.T) {
	w := newWorld([]proto.ServerID{1, 2, 3}, []proto.ServerID{4, 5, 6})
	h := w.host(3)
	h.disk.log = []Txn{{Zxid: proto.MakeZxid(1, 1)}}
	w.startHost(h)
	l := NewLeader(LeaderOptions{
		ID:           3,
		Last:         last(h.memory),
		Log:          h.log,
		Committed:    w.config,
		Timing:       w.timing,
		MaxSnapSyncs: 1,
		MaxDiffSyncs: 1,
	}, 0)
	join := func(id proto.ServerID, observer bool, z proto.Zxid) {
		info := proto.LearnerInfo{ServerID: id, ProtocolVersion: proto.QuorumProtocolVersion}
		p := proto.QuorumPacket{Type: proto.PacketFollowerInfo, Data: info.Append(nil)}
		if observer {
			p.Type = proto.PacketObserverInfo
		}
		l.LinkUp(id)
		l.Recv(id, p)
		l.DiskWriteDone(AcceptEpoch)
		l.Recv(id, proto.QuorumPacket{Type: proto.PacketAckEpoch, Zxid: z, Data: proto.AppendInt32(nil, 0)})
	}
	old, current := proto.Zxid(0), proto.MakeZxid(1, 1)
	join(2, false, old)
	join(1, false, old)
	join(4, true, current)
	join(5, true, old)
	join(6, true, current)
	var dropped []proto.ServerID
	for _, d := range l.Ready().Drop {
		assert.ErrorIs(t, d.Err, errTooManySyncs, "%d", d.ID)
		dropped = append(dropped, d.ID)
	}
	assert.Equal(t, []proto.ServerID{5, 6}, dropped)
}

// TestProposeErrors checks that proposals that would leave a gap are refused.
func TestProposeErrors(t *testing.T) {
	w := newWorld([]proto.ServerID{1}, nil)
	h := w.host(1)
	w.lead(h)
	assert.Error(t, h.leader.Propose(Proposal{Txn: Txn{Zxid: proto.MakeZxid(1, 1)}}),
		"proposed before the epoch is established")
	for len(h.writes) > 0 {
		w.persist(h, 1)
	}
	require.NoError(t, w.propose(h, "a"))
	for _, z := range []proto.Zxid{proto.MakeZxid(1, 1), proto.MakeZxid(1, 3), proto.MakeZxid(2, 1)} {
		if err := h.leader.Propose(Proposal{Txn: Txn{Zxid: z}}); err == nil {
			t.Errorf("proposed %v after %v", z, h.leader.lastProposed)
		}
	}
	w.persist(h, 1)
	require.Len(t, h.memory, 1)
	assert.Empty(t, w.failure)
}

// FuzzRecv sends invalid packets to roles in every phase. They may only end the role or close the
// sender's link.
func FuzzRecv(f *testing.F) {
	f.Add([]byte{11, 0, 18, 0, 3, 1, 5, 0})
	f.Add([]byte{17, 1, 13, 0, 2, 1, 4, 1, 10, 16, 12, 0})
	f.Add([]byte{17, 1, 15, 3, 2, 3, 4, 3, 2, 4, 9, 4, 10, 16, 8, 5, 19, 6, 12, 0, 5, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		w := newWorld([]proto.ServerID{1, 2, 3}, []proto.ServerID{4})
		w.fake[2], w.fake[3] = true, true
		leader, follower, observer := w.host(1), w.host(2), w.host(4)
		w.lead(leader)
		w.follow(follower, w.host(3))
		w.follow(observer, w.host(3))
		leader.leader.LinkUp(2)
		for ; len(b) > 1; b = b[2:] {
			p := proto.QuorumPacket{Type: proto.PacketType(b[0] & 31), Zxid: proto.Zxid(b[1]&15) | proto.Zxid(b[1]>>4)<<32}
			if b[0]&32 != 0 {
				p.Data = b
			}
			info := proto.LearnerInfo{ServerID: 2, ProtocolVersion: proto.QuorumProtocolVersion}
			if b[0]&64 != 0 {
				p.Data = info.Append(nil)
			}
			if leader.leader != nil {
				leader.leader.Recv(2, p)
				w.flush(leader)
			}
			for _, h := range []*host{follower, observer} {
				if h.learner != nil {
					h.learner.Recv(p)
					if p.Type == proto.PacketSnap && !h.ended {
						h.staged = []Txn{}
						h.learner.SnapshotLoaded()
					}
					w.flush(h)
				}
			}
			if b[0]&128 != 0 {
				for _, h := range w.hosts {
					w.persist(h, 2)
				}
			}
		}
	})
}

func TestChoosePlan(t *testing.T) {
	z := proto.MakeZxid
	end := z(9, 9)
	for _, c := range []struct {
		last, prev, next proto.Zxid
		want             syncPlan
	}{
		{z(2, 3), z(2, 3), z(2, 4), syncPlan{proto.PacketDiff, end}},
		{z(2, 3), z(2, 3), 0, syncPlan{proto.PacketDiff, end}},
		{z(2, 0), z(1, 7), z(2, 1), syncPlan{proto.PacketDiff, end}},
		{z(2, 0), z(1, 7), z(3, 1), syncPlan{proto.PacketDiff, end}},
		{z(2, 3), z(1, 7), z(2, 5), syncPlan{proto.PacketTrunc, z(1, 7)}},
		{z(2, 3), z(2, 1), z(3, 1), snapshot},
		{z(2, 3), z(2, 1), 0, snapshot},
	} {
		assert.Equal(t, c.want, choosePlan(&peer{last: c.last}, c.prev, c.next, end),
			"%v between %v and %v", c.last, c.prev, c.next)
	}
}

// A leader with an empty committed log establishes its epoch while it waits for an answer about the
// log. The start of the epoch is then its last zxid, but no transaction on disk has that.
func TestLogIsNotSentThroughTheStartOfAnEpoch(t *testing.T) {
	l := NewLeader(LeaderOptions{
		ID:            1,
		AcceptedEpoch: 1,
		CurrentEpoch:  1,
		Last:          oldLast,
		Log:           NewCommitLog(0),
		Committed:     testConfig(serverIDs{1, 2, 3}, nil, 1),
		LogSync:       true,
		Timing:        playedTiming,
	}, 0)
	for id := proto.ServerID(2); id <= 3; id++ {
		info := proto.LearnerInfo{ServerID: id, ProtocolVersion: proto.QuorumProtocolVersion}
		l.LinkUp(id)
		l.Recv(id, packet(proto.PacketFollowerInfo, 0, info.Append(nil)...))
	}
	l.DiskWriteDone(AcceptEpoch)
	l.Recv(2, packet(proto.PacketAckEpoch, oldLast, proto.AppendInt32(nil, 1)...))
	l.Recv(3, packet(proto.PacketAckEpoch, oldLast-2, proto.AppendInt32(nil, 1)...))
	query := LogQuery{ID: 3, Last: oldLast - 2, Max: oldLast}
	assert.Equal(t, []LogQuery{query}, l.Ready().Queries, "queries")
	l.DiskWriteDone(EnterEpoch)
	l.Recv(2, packet(proto.PacketAck, newEpoch))
	assert.ErrorIs(t, l.Propose(Proposal{Txn: txn(newEpoch + 1)}), nil, "proposal")
	l.Synced(newEpoch + 1)
	assert.True(t, l.Ready().Serving, "serves")

	l.LogQueryResult(query, LogAnswer{Prev: oldLast - 2, Next: oldLast - 1, Through: oldLast})
	assert.Equal(t, proto.PacketSnap, l.Ready().Messages[0].Packet.Type, "first packet")
}

// TestLogAnswer checks that a snapshot is sent unless the log on disk covers everything from the
// learner's last transaction to the committed log.
func TestLogAnswer(t *testing.T) {
	z := func(n uint32) proto.Zxid { return proto.MakeZxid(1, n) }
	for _, c := range []struct {
		answer LogAnswer
		want   proto.PacketType
	}{
		{LogAnswer{}, proto.PacketSnap},
		{LogAnswer{Prev: z(2), Next: z(3), Through: z(8)}, proto.PacketDiff},
		// There is a gap before the committed log, which may have moved on meanwhile.
		{LogAnswer{Prev: z(2), Next: z(3), Through: z(7)}, proto.PacketSnap},
		{LogAnswer{Prev: z(2)}, proto.PacketSnap},
		{LogAnswer{Prev: z(1), Next: z(3), Through: z(8)}, proto.PacketTrunc},
	} {
		w := newWorld([]proto.ServerID{1, 2}, nil)
		w.fake[2] = true
		h := w.host(1)
		for n := uint32(1); n <= 10; n++ {
			h.disk.log = append(h.disk.log, Txn{Zxid: z(n)})
		}
		w.startHost(h)
		l := NewLeader(LeaderOptions{
			ID:            1,
			AcceptedEpoch: 1,
			CurrentEpoch:  1,
			Last:          z(10),
			Log:           h.log,
			Committed:     w.config,
			LogSync:       true,
			Timing:        w.timing,
		}, 0)
		info := proto.LearnerInfo{ServerID: 2, ProtocolVersion: proto.QuorumProtocolVersion}
		l.LinkUp(2)
		l.Recv(2, proto.QuorumPacket{Type: proto.PacketFollowerInfo, Data: info.Append(nil)})
		l.DiskWriteDone(AcceptEpoch)
		l.Recv(2, proto.QuorumPacket{Type: proto.PacketAckEpoch, Zxid: z(2), Data: proto.AppendInt32(nil, 1)})
		query := LogQuery{2, z(2), z(8)}
		if got := l.Ready().Queries; !slices.Equal(got, []LogQuery{query}) {
			t.Fatalf("asks %+v, want %+v", got, query)
		}
		l.LogQueryResult(LogQuery{ID: 2, Last: z(1)}, c.answer) // from an older link
		assert.Empty(t, l.Ready().Messages, "accepted the answer to another query")
		l.LogQueryResult(query, c.answer)
		assert.Equal(t, c.want, l.Ready().Messages[0].Packet.Type, "%+v", c.answer)
		l.LogQueryResult(query, c.answer)
		assert.Empty(t, l.Ready().Messages, "answered twice")
	}
}

// TestLinkReplaced checks that nothing for an old link reaches the next link to the same learner.
func TestLinkReplaced(t *testing.T) {
	w := newWorld([]proto.ServerID{1, 2}, nil)
	w.fake[2] = true
	l := NewLeader(LeaderOptions{ID: 1, Log: w.host(1).log, Committed: w.config, LogSync: true, Timing: w.timing}, 0)
	info := proto.LearnerInfo{ServerID: 2, ProtocolVersion: proto.QuorumProtocolVersion}
	hello := proto.QuorumPacket{Type: proto.PacketFollowerInfo, Data: info.Append(nil)}
	join := func(last proto.Zxid) {
		l.LinkUp(2)
		l.Recv(2, hello)
		l.DiskWriteDone(AcceptEpoch)
		l.Recv(2, proto.QuorumPacket{Type: proto.PacketAckEpoch, Zxid: last, Data: proto.AppendInt32(nil, -1)})
	}
	join(0)
	l.epochAcks.Add(2)
	l.startSync()
	join(proto.MakeZxid(7, 0)) // synchronised by a snapshot
	r := l.Ready()
	require.Len(t, r.Deliver, 1)
	require.Equal(t, TakeImage, r.Deliver[0].Kind)
	join(proto.MakeZxid(7, 0))
	l.phase, l.peer(2).synced = broadcasting, true
	// The answer to this request could be taken for the answer to another one.
	l.Recv(2, proto.QuorumPacket{Type: proto.PacketRequest})
	// This packet is not allowed now, so the link is dropped.
	l.Recv(2, hello)
	l.LinkUp(2)
	r = l.Ready()
	assert.LessOrEqual(t, len(r.Messages)+len(r.Deliver)+len(r.Drop)+len(r.Queries), 0,
		"for the new link")
}

// TestObserverCache checks that the newest transactions are kept within a number of bytes.
func TestObserverCache(t *testing.T) {
	z := func(n uint32) proto.Zxid { return proto.MakeZxid(1, n) }
	from := NewCommitLog(0)
	for n := uint32(1); n <= 10; n++ {
		require.NoError(t, from.Append(Txn{z(n), make([]byte, 100-txnOverhead)}))
	}
	c := newCache(500, from, z(9))
	assert.Equal(t, z(5), c.Min())
	assert.Equal(t, z(9), c.Max())
	for i, k := range []struct {
		size int
		min  proto.Zxid
	}{{100, z(6)}, {400, z(10)}, {500, z(12)}, {501, z(13)}, {100, z(14)}} {
		require.NoError(t, c.Append(Txn{z(10 + uint32(i)), make([]byte, k.size-txnOverhead)}))
		if c.Min() != k.min {
			t.Errorf("after %d bytes: from %v, want %v", k.size, c.Min(), k.min)
		}
	}
}

// TestSnapshotsOnly sends a snapshot to a learner that lacks nothing.
func TestLearnerThatChecksIsTruncatedAcrossEpochs(t *testing.T) {
	z := proto.MakeZxid
	p := &peer{last: z(2, 3), checksTruncation: true}
	for _, prev := range []proto.Zxid{z(2, 1), z(1, 7)} {
		assert.Equal(t, syncPlan{proto.PacketTrunc, prev}, choosePlan(p, prev, z(3, 1), z(3, 9)),
			"plan")
	}
}

func TestSnapshotsOnly(t *testing.T) {
	o := localHistory{log: NewCommitLog(0), applied: 7, snap: true}
	plan, _, queryMax := o.plan(&peer{last: 7})
	assert.Equal(t, snapshot, plan)
	assert.Zero(t, queryMax)
}

// TestVoterReturnsToElection checks that a leader gives up before initLimit if a voter starts
// another election.
func TestVoterReturnsToElection(t *testing.T) {
	w := newWorld([]proto.ServerID{1, 2, 3}, []proto.ServerID{4})
	for _, c := range []struct {
		wait proto.Millis
		at   proto.Millis
		who  proto.ServerID
		ends bool
	}{{0, 5000, 2, false}, {1000, 1000, 2, false}, {1000, 1001, 4, false}, {1000, 1001, 2, true}} {
		l := NewLeader(LeaderOptions{ID: 3, Log: NewCommitLog(0), Committed: w.config, Timing: w.timing, EpochWait: c.wait}, 0)
		l.Tick(c.at)
		l.Looking(c.who)
		assert.Equal(t, c.ends, l.Ready().Ended != nil, "%+v", c)
	}
}

// TestOnlyVoterMoves checks that the only voter remains the leader when its address changes,
// because no other server could take over.
func TestOnlyVoterMoves(t *testing.T) {
	config := func(version proto.Zxid, host string) *quorum.Config {
		return &quorum.Config{
			Version: version,
			Members: []quorum.Member{
				{ID: 1, Addrs: []quorum.PeerAddr{{Host: host, Quorum: 2, Election: 3}}},
			},
		}
	}
	l := NewLeader(LeaderOptions{
		ID:        1,
		Log:       NewCommitLog(0),
		Committed: config(1, "a"),
		Reconfig:  true,
		Timing:    Timing{Tick: 100, InitLimit: 5, SyncLimit: 5},
	}, 0)
	l.DiskWriteDone(AcceptEpoch)
	l.DiskWriteDone(EnterEpoch)
	l.Ready()
	z := l.NextZxid()
	for i, c := range []*quorum.Config{config(z, "b"), nil} {
		require.NoError(t, l.Propose(Proposal{Txn: Txn{Zxid: z + proto.Zxid(i)}, Config: c}))
		l.Synced(z + proto.Zxid(i))
		r := l.Ready()
		if len(r.Deliver) != 1 || (c != nil && r.Deliver[0].Leader != 1) {
			t.Errorf("transaction %d: %+v is delivered, want one, with the leader 1 in the first",
				i, r.Deliver)
		}
	}
}
