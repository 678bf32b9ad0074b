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

// sync submits a sync of the root.
func (n *node) sync(c *replica.Conn, xid int32) {
	request := replica.Request{Xid: xid, Op: proto.OpSync, Body: proto.AppendStr(nil, "/")}
	n.do(func() {
		n.r.Touch(c, n.cluster.now)
		n.Submit(c, &request)
	})
}

func (n *node) resume(s proto.SessionID) *replica.Conn {
	c, password := &replica.Conn{}, session.Password(s)
	request := proto.ConnectRequest{Timeout: 30000, SessionID: s, Passwd: password[:]}
	n.do(func() { n.r.Connect(c, &request, n.cluster.now) })
	return c
}

func (n *node) hasAnswered(c *replica.Conn, xid int32) bool {
	answers := func(o replica.Output) bool { return o.Conn == c && o.Reply && o.Xid == xid }
	return slices.ContainsFunc(n.outputs, answers)
}

func TestMemberKeepsOnlyActiveSessionsOfLearnersAlive(t *testing.T) {
	for name, id := range map[string]proto.ServerID{"follower": 2, "observer of a follower": 4} {
		t.Run(name, func(t *testing.T) {
			e := trioWithMaster(t, withoutHeartbeats(1, 2, 3, 4))
			n := e.nodes[id]
			active, idle := n.connect(), n.connect()
			for range 4 {
				e.pass(5 * tickTime)
				n.do(func() { n.r.Touch(active, e.now) })
			}
			assert.False(t, n.hasClosed(active), "the active client is closed")
			assert.True(t, n.hasClosed(idle), "the idle client is closed")
		})
	}
}

// TestRepeatedCxidAfterMove moves a session whose write is not committed yet. The first write of
// the new connection has the same cxid, and must get its own result.
func TestRepeatedCxidAfterMove(t *testing.T) {
	anyone := proto.ID{Scheme: "world", ID: "anyone"}
	create := &proto.CreateRequest{Path: "/a", ACL: []proto.ACL{{Perms: proto.PermAll, ID: anyone}}}
	request := replica.Request{Xid: 1, Op: proto.OpCreate, Body: create.Append(nil)}
	for name, id := range map[string]proto.ServerID{"follower": 2, "observer of a follower": 4} {
		t.Run(name, func(t *testing.T) {
			e := trioWithMaster(t, withoutHeartbeats(1, 2, 3, 4))
			leader, next := e.nodes[3], e.nodes[id]
			old := leader.connect()
			e.nodes[1].diskHangs, e.nodes[2].diskHangs = true, true
			leader.do(func() { leader.Submit(old, &request) })

			c := next.resume(old.Session)
			require.True(t, next.hasAnswered(c, 0), "the handshake is answered")
			next.do(func() { next.Submit(c, &request) })
			e.nodes[1].repairDisk()

			var codes []proto.ErrCode
			for _, o := range next.outputs {
				if o.Conn == c && o.Op == proto.OpCreate {
					codes = append(codes, o.Err)
				}
			}
			assert.Equal(t, []proto.ErrCode{proto.ErrNodeExists}, codes, "the answers")
		})
	}
}

// A client gives up its handshake at an observer, and resumes its session at the observer's master.
func TestLateRevalidationKeepsObserverConnected(t *testing.T) {
	e := trioWithMaster(t, withoutHeartbeats(1, 2, 3, 4))
	master, observer, s := e.nodes[1], e.nodes[4], e.nodes[3].connect().Session
	var held []proto.QuorumPacket
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		if to == observer.id {
			held = append(held, *p)
		}
		return to != observer.id
	}
	observer.resume(s)
	master.resume(s)
	for _, p := range held {
		observer.do(func() { observer.Recv(observer.peer(master.id), p) })
	}
	assert.Empty(t, master.drops, "the links that the master has closed")
}

func TestMemberAnswersAsSoonAsLeaseArrives(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	c := n.connect()
	e.pass(24_000) // its lease is too old for an answer, but its session lives
	var answers []proto.QuorumPacket
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		if to == 1 && p.Type == proto.PacketRenew {
			answers = append(answers, *p)
			return false
		}
		return true
	}
	n.sync(c, 1)
	assert.False(t, n.hasAnswered(c, 1), "answered without a lease")
	for _, p := range answers {
		n.do(func() { n.Recv(3, p) })
	}
	assert.True(t, n.hasAnswered(c, 1), "answered with the lease")
}

func TestMemberSendsKeptClientsAwayOnRequest(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	c := n.connect()
	n.do(n.SendClientsAway)
	n.DelayElection(tickTime)
	n.breakLink(3)
	assert.False(t, n.hasClosed(c), "closed at the end of the role")
	n.do(n.SendClientsAway)
	assert.True(t, n.hasClosed(c), "closed on request")
}
