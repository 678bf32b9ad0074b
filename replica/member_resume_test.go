package replica_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/session"
)

// resumeSession connects with the id and the password of a session.
func (n *node) resumeSession(id proto.SessionID) *replica.Conn {
	c, password := &replica.Conn{}, session.Password(id)
	request := proto.ConnectRequest{Timeout: 30000, SessionID: id, Passwd: password[:]}
	n.do(func() { n.r.Connect(c, &request, n.cluster.now) })
	return c
}

// request sends a write or a sync of the root.
func (n *node) request(c *replica.Conn, op proto.OpCode) {
	body := (&proto.SetDataRequest{Path: "/", Version: -1}).Append(nil)
	if op == proto.OpSync {
		body = proto.AppendStr(nil, "/")
	}
	n.do(func() { n.Submit(c, &replica.Request{Xid: 1, Op: op, Body: body, At: n.cluster.now}) })
	n.do(func() {
		n.r.AnswerReadyRequests()
		require.NoError(n.cluster.t, n.io.Deliver())
	})
}

// wantSent checks the operations that a connection has got answers to, and its end.
func (n *node) wantSent(when string, c *replica.Conn, want ...string) {
	n.cluster.t.Helper()
	var got []string
	for _, o := range n.outputs {
		if o.Conn == c && o.Reply && o.Err == proto.OK {
			got = append(got, o.Op.String())
		}
		if o.Conn == c && o.Close {
			got = append(got, "end")
		}
	}
	if !slices.Equal(got, want) {
		n.cluster.t.Errorf("server %d, %s: got %v, want %v", n.id, when, got, want)
	}
}

// holdPings delays all pings until release is called.
func (e *cluster) holdPings() (release func()) {
	var held []func()
	e.filter = func(from, to proto.ServerID, p *proto.QuorumPacket) bool {
		if n, ping := e.nodes[to], *p; ping.Type == proto.PacketPing {
			held = append(held, func() { n.do(func() { n.Recv(from, ping) }) })
		}
		return p.Type != proto.PacketPing
	}
	return func() {
		e.filter = nil
		for _, deliver := range held {
			deliver()
		}
	}
}

var likeZooKeeper = withoutHeartbeats(1, 2, 3, 4)

func TestSessionMovesBetweenAllKindsOfServers(t *testing.T) {
	for _, adjust := range []func(*nodeOptions){withoutHeartbeats(), likeZooKeeper} {
		e := trioWithMaster(t, adjust)
		id := e.nodes[2].connect().Session
		for _, server := range []proto.ServerID{4, 1, 3, 1, 4, 2} {
			n := e.nodes[server]
			c := n.resumeSession(id)
			n.request(c, proto.OpSetData)
			n.request(c, proto.OpSync)
			e.pass(100)
			n.wantSent("after the move", c, "createSession", "setData", "sync")
		}
		e.wantNoEnd(1, 2, 3, 4)
	}
}

// The leader cannot tell a follower from its observers, so the follower must notice the move.
func TestMasterRefusesWriteOfSessionThatHasMovedToItsObserver(t *testing.T) {
	e := trioWithMaster(t, likeZooKeeper)
	master, leader := e.nodes[1], e.nodes[3]
	old, other := master.connect(), master.connect()
	e.nodes[4].resumeSession(old.Session)
	before := leader.r.Applied()
	master.request(old, proto.OpSetData)
	master.wantSent("the old connection", old, "createSession", "end")
	master.request(other, proto.OpSync)
	master.wantSent("another connection", other, "createSession", "sync")
	assert.Equal(t, before, leader.r.Applied(), "last transaction")
}

// A leader that has been replaced does not know the sessions of its successor.
func TestUnknownSessionIsRefusedOnlyByAConfirmedLeader(t *testing.T) {
	for _, server := range []proto.ServerID{1, 3} {
		e := servingCluster(t, "vvv", likeZooKeeper)
		n := e.nodes[server]
		first, second := e.nodes[2].connect().Session, e.nodes[2].connect().Session
		for range 2 {
			release := e.holdPings()
			unknown, known := n.resumeSession(12345), n.resumeSession(first)
			n.wantSent("before the confirmation", unknown)
			n.wantSent("behind an unknown session", known)
			release()
			n.wantSent("after the confirmation", unknown, "end")
			n.wantSent("after the confirmation", known, "createSession")
		}
		e.holdPings()
		follower := e.nodes[1]
		follower.wantSent("a known session alone", follower.resumeSession(second), "createSession")
	}
}

func TestConfirmationOfALeaderEndsWithItsRole(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[3]
	for range 3 {
		n.wantSent("in the first role", n.resumeSession(12345), "end")
	}
	e.holdPings()
	waits := n.resumeSession(12345)
	e.filter = nil
	n.do(n.ResignForDisk)
	e.pass(2 * tickTime)
	n.wantSent("from the next leader", waits, "end")

	e.nodes[2].call(replica.Call{Transfer: &replica.Transfer{To: 3}})
	e.pass(tickTime)
	e.wantLeader(3, 1, 2, 3)
	release := e.holdPings()
	c := n.resumeSession(12345)
	n.wantSent("before a new confirmation", c)
	release()
	n.wantSent("after it", c, "end")
}

// During a transfer the leader holds back transactions, which may never be proposed. So it cannot
// tell whether a session exists.
func TestUnknownSessionIsNotRefusedDuringATransfer(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[3]
	e.filter = func(from, _ proto.ServerID, p *proto.QuorumPacket) bool {
		return from != 2 || p.Type != proto.PacketAck
	}
	n.connect()
	n.call(replica.Call{Transfer: &replica.Transfer{To: 2}})
	n.wantSent("during the transfer", n.resumeSession(12345))
}

// A client trusts its session for two thirds of the timeout after the response to its handshake.
// Its server fails then, and the next leader knows only the timeout in the history.
func TestResumedSessionOutlivesItsClientsTrust(t *testing.T) {
	e := servingCluster(t, "vvv")
	old, first := e.nodes[3], &replica.Conn{}
	old.do(func() { old.r.Connect(first, &proto.ConnectRequest{Timeout: 4000}, e.now) })
	c := old.resumeSession(first.Session)
	old.wantSent("resuming", c, "createSession")
	old.frozen = true
	e.pass(proto.Millis(c.Timeout) * 2 / 3)
	assert.Equal(t, 1, e.leader().r.Sessions().Len(), "sessions")
}

// The follower may learn the session's timeout only during the handshake.
func TestLaggingFollowerLimitsTheTimeout(t *testing.T) {
	e := servingCluster(t, "vvv")
	leader, lagging, first := e.nodes[3], e.nodes[2], &replica.Conn{}
	var held []proto.QuorumPacket
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		if to == lagging.id {
			held = append(held, *p)
		}
		return to != lagging.id
	}
	leader.do(func() { leader.r.Connect(first, &proto.ConnectRequest{Timeout: 4000}, e.now) })
	c := lagging.resumeSession(first.Session)
	require.Zero(t, lagging.r.Sessions().Len(), "sessions at the follower")
	e.filter = nil
	lagging.do(func() {
		for _, p := range held {
			lagging.Recv(leader.id, p)
		}
	})
	lagging.wantSent("after catching up", c, "createSession")
	assert.EqualValues(t, 4000, c.Timeout, "timeout")
}
