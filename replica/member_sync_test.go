package replica_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/zab"
)

// hangDisks stops all commits until the returned function is called.
func (e *cluster) hangDisks() (repair func()) {
	for _, n := range e.nodes {
		n.diskHangs = true
	}
	return func() {
		for _, id := range e.ids() {
			e.nodes[id].repairDisk()
		}
	}
}

// losePings keeps the leader from being confirmed by a round of pings.
func (e *cluster) losePings() {
	e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
		return p.Type != proto.PacketPing
	}
}

// requests sends the operations in one connection.
func (n *node) requests(c *replica.Conn, ops ...proto.OpCode) {
	for i, op := range ops {
		body := proto.AppendStr(nil, "/")
		switch op {
		case proto.OpSetData:
			body = (&proto.SetDataRequest{Path: "/", Version: -1}).Append(nil)
		case proto.OpExists:
			body = append(body, 0)
		}
		n.do(func() { n.Submit(c, &replica.Request{Xid: int32(i + 1), Op: op, Body: body}) })
	}
}

func TestSyncNeedsAQuorumButNoTransaction(t *testing.T) {
	for name, c := range map[string]struct {
		servers    string
		id         proto.ServerID
		needsRound bool
	}{
		"the leader":          {"vvv", 3, true},
		"a follower of five":  {"vvvvv", 1, true},
		"an observer":         {"ovvv", 1, true},
		"a follower of three": {"vvv", 1, false},
		"the only voter":      {"v", 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			e := servingCluster(t, c.servers)
			n := e.nodes[c.id]
			conn := n.connect()
			e.hangDisks()
			n.sync(conn, 1)
			assert.True(t, n.hasAnswered(conn, 1), "answered without a disk")
			e.losePings()
			n.sync(conn, 2)
			assert.Equal(t, !c.needsRound, n.hasAnswered(conn, 2), "answered without pings")
		})
	}
}

func TestSyncPassesTheWritesOfOthers(t *testing.T) {
	for name, c := range map[string]struct{ writer, reader proto.ServerID }{
		"both at the leader": {3, 3},
		"at the leader":      {1, 3},
		"at a follower":      {3, 1},
	} {
		t.Run(name, func(t *testing.T) {
			e := servingCluster(t, "vvv")
			writer, reader := e.nodes[c.writer], e.nodes[c.reader]
			w, r := writer.connect(), reader.connect()
			repair := e.hangDisks()
			writer.requests(w, proto.OpSetData, proto.OpSync, proto.OpExists)
			reader.requests(r, proto.OpSync)
			reader.wantSent("before the commit", r, "createSession", "sync")
			writer.wantSent("before the commit", w, "createSession")
			repair()
			writer.wantSent("after the commit", w, "createSession", "setData", "sync", "exists")
		})
	}
}

func TestCommitOfALaterWriteConfirmsASync(t *testing.T) {
	for _, id := range []proto.ServerID{1, 5} {
		e := servingCluster(t, "vvvvv")
		n := e.nodes[id]
		c := n.connect()
		e.losePings()
		repair := e.hangDisks()
		n.requests(c, proto.OpSetData, proto.OpSync, proto.OpExists)
		repair()
		n.wantSent("after the earlier write", c, "createSession", "setData")
		n.requests(c, proto.OpSetData)
		n.wantSent("after the later write", c, "createSession", "setData", "sync", "exists", "setData")
	}
}

func TestSyncWaitsForWritesOfALocalSessionsEarlierConnection(t *testing.T) {
	e := servingCluster(t, "vvv", func(o *nodeOptions) { o.replica.LocalSessions = true })
	n := e.nodes[3]
	first := n.connect()
	repair := e.hangDisks()
	n.requests(first, proto.OpSetData)
	second := n.resume(first.Session)
	n.sync(second, 1)
	n.wantSent("before the commit", second, "createSession")
	repair()
	n.wantSent("after the commit", second, "createSession", "sync")
}

// A client that has lost its connection uses sync to learn whether its last write has succeeded.
func TestSyncWaitsForWritesOfTheSessionsEarlierConnection(t *testing.T) {
	for _, id := range []proto.ServerID{2, 3} {
		e := servingCluster(t, "vvv", withoutHeartbeats(1, 2, 3))
		first, n := e.nodes[1].connect(), e.nodes[id]
		repair := e.hangDisks()
		e.nodes[1].requests(first, proto.OpSetData)
		second := n.resume(first.Session)
		n.sync(second, 1)
		n.wantSent("before the commit", second, "createSession")
		repair()
		n.wantSent("after the commit", second, "createSession", "sync")
	}
}

func TestLeadersSyncsKeepTheirOrderThroughAnElection(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[3]
	c := n.connect()
	e.filter = func(from, _ proto.ServerID, _ *proto.QuorumPacket) bool { return from != 3 }
	n.requests(c, proto.OpSync, proto.OpExists, proto.OpSetData, proto.OpSync, proto.OpSetData)
	n.wantSent("without a quorum", c, "createSession")
	n.do(n.ResignForDisk)
	e.filter = nil
	e.pass(2 * tickTime)
	require.Equal(t, proto.Epoch(2), n.r.Applied().Epoch())
	n.wantSent("in the next epoch", c,
		"createSession", "sync", "exists", "setData", "sync", "setData")
	isRequest := func(m zab.Message) bool { return m.Packet.Type == proto.PacketRequest }
	first, err := proto.DecodeForwardedRequest(n.sent[slices.IndexFunc(n.sent, isRequest)].Packet.Data)
	require.NoError(t, err)
	assert.Equal(t, proto.AppendStr(nil, "/"), first.Body, "the sync that the next leader gets")
}

// ZooKeeper and observer masters answer no ASK, and the learner itself may have no etcd keys.
func TestReadIndexForTheTreeNeedsNoEtcd(t *testing.T) {
	e := trioWithMaster(t)
	n := e.nodes[4]
	var held []proto.QuorumPacket
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		if to == 4 {
			held = append(held, *p)
		}
		return to != 4
	}
	e.nodes[3].connect()
	c := n.call(replica.Call{Kind: replica.ReadIndex, ForTree: true})
	assert.Empty(t, n.calls, "answers while the observer lags")
	for _, p := range held {
		n.do(func() { n.Recv(3, p) })
	}
	n.wantAnswer(c, nil)
	assert.Equal(t, e.nodes[3].r.Applied(), n.r.Applied())
}
