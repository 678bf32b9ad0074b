package replica_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/replica"
	"zebu/replica/internal/extension"
)

func (n *node) order(r adminaction.Request) adminaction.Answer {
	n.cluster.t.Helper()
	action := &replica.AdminAction{Request: r}
	n.wantAnswer(n.call(replica.Call{Admin: action}), nil)
	return action.Answer
}

func (n *node) endSession(s proto.SessionID) adminaction.Answer {
	return n.order(adminaction.Request{Action: adminaction.EndSession, Session: s})
}

func limitOf(identity string, d proto.Millis) adminaction.Request {
	return adminaction.Request{
		Action: adminaction.SetLimit,
		Client: adminaction.Client{Identity: identity},
		Rates:  adminaction.Rates{Requests: 5},
		For:    d,
	}
}

// tryResume also collects an output that the server makes without asking anybody.
func (n *node) tryResume(s proto.SessionID) *replica.Conn {
	c := n.resumeSession(s)
	n.do(func() { require.NoError(n.cluster.t, n.io.Deliver()) })
	return c
}

// lastAnswer returns the last reply that a connection has got, or nil.
func (n *node) lastAnswer(c *replica.Conn) (last *replica.Output) {
	for i, o := range n.outputs {
		if o.Conn == c && o.Reply {
			last = &n.outputs[i]
		}
	}
	return last
}

func TestEndedSessionIsCutOffAndExpiresAfterItsTimeout(t *testing.T) {
	for _, timing := range []func(*nodeOptions){withoutHeartbeats(), likeZooKeeper} {
		for _, asked := range []proto.ServerID{1, 2, 3, 4} {
			e := servingCluster(t, "vvvo", timing)
			c := e.nodes[1].connect()
			assert.Equal(t, adminaction.Answer{Timeout: 30_000},
				e.nodes[asked].endSession(c.Session))
			e.nodes[1].wantSent("after the order", c, "createSession", "end")

			e.pass(20_000)
			for _, n := range e.nodes {
				again := n.tryResume(c.Session)
				n.wantSent("before the expiry", again, "end")
				assert.Nil(t, n.lastAnswer(again), "the answer of server %d", n.id)
			}
			n := e.nodes[asked]
			e.wantAfter("the expiry", 10_000, 14_000, func() bool { return n.r.Sessions().Len() == 0 })
			assert.Equal(t, proto.ErrSessionExpired, n.lastAnswer(n.tryResume(c.Session)).Err)
			e.pass(tickTime)
			assert.Nil(t, n.r.Tree().Lookup(adminaction.Path), "the znode without orders")
		}
	}
}

func TestOrdersLastThroughElections(t *testing.T) {
	e := servingCluster(t, "vvv")
	s := e.nodes[1].connect().Session
	e.nodes[1].endSession(s)
	e.nodes[2].order(limitOf("alice", 600_000))
	e.electAgain()
	for _, n := range e.nodes {
		n.wantSent("after an election", n.tryResume(s), "end")
	}
	assert.LessOrEqual(t, e.timeUntilExpiry(90_000), proto.Millis(40_000))
	assert.Len(t, e.nodes[1].r.AdminActions().Limits, 1)
}

func TestFollowerThatLacksTheOrderGetsNoLeaseAndResumesNothing(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	c := n.connect()
	e.pass(11_000)
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		return to != 1 || p.Type != proto.PacketCommit
	}
	e.nodes[2].endSession(c.Session)
	require.Zero(t, n.r.AdminActions().Len(), "the orders of server 1")
	n.do(func() { n.r.Touch(c, e.now) })
	assert.False(t, n.r.MayAnswer(c, e.now), "there is a lease")
	n.wantSent("without the order", n.tryResume(c.Session), "end")
}

func TestLimitsAreReplacedLiftedAndEnd(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	n.order(limitOf("alice", 600_000))
	n.order(limitOf("alice", 5000))
	n.order(limitOf("bob", 600_000))
	require.Len(t, n.r.AdminActions().Limits, 2)

	lift := adminaction.Request{Action: adminaction.LiftLimit, Client: adminaction.Client{Identity: "bob"}}
	assert.Empty(t, n.order(lift).Refusal)
	assert.Equal(t, `identity "bob" has no rate limit`, n.order(lift).Refusal)
	e.wantAfter("the end", 5000, 5000+tickTime, func() bool { return n.r.AdminActions().Len() == 0 })
}

func TestRefusedOrders(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	s := n.connect().Session
	assert.Empty(t, n.order(adminaction.Request{Action: adminaction.EndSession, Session: s, DryRun: true}).Refusal)
	assert.Zero(t, n.r.AdminActions().Len(), "the orders after a dry run")
	stale := adminaction.Request{Action: adminaction.EndSession, Session: s, Path: "/lock"}
	assert.Contains(t, n.order(stale).Refusal, "no longer owns")
	assert.Contains(t, n.endSession(7).Refusal, "does not exist")
	assert.Contains(t, n.order(adminaction.Request{Action: "ban"}).Refusal, "does not know")
	for i := range 100 {
		require.Empty(t, n.order(limitOf(fmt.Sprint(i), 600_000)).Refusal)
		require.Empty(t, n.endSession(n.connect().Session).Refusal)
	}
	assert.Contains(t, n.order(limitOf("alice", 600_000)).Refusal, "100 clients")
	assert.Contains(t, n.endSession(n.connect().Session).Refusal, "100 sessions")
	assert.Equal(t, 200, n.r.AdminActions().Len())
}

// rewriteAdminAsks passes the texts of the admin actions' ASK packets from a server through f.
func (e *cluster) rewriteAdminAsks(sender proto.ServerID, f func(string) string) {
	e.filter = func(from, _ proto.ServerID, p *proto.QuorumPacket) bool {
		a, err := proto.DecodeAsk(p.Data)
		isAdmin := p.Type == proto.PacketAsk && err == nil && a.Kind == extension.AskAdminAction
		if isAdmin && from == sender {
			a.Text = f(a.Text)
			*p = extension.AskPacket(a)
		}
		return true
	}
}

func TestAdminActionsAreJSONBetweenServers(t *testing.T) {
	e := servingCluster(t, "vvv")
	dryRun := adminaction.Request{
		Action:  adminaction.EndSession,
		Session: e.nodes[1].connect().Session,
		DryRun:  true,
	}
	for _, tt := range []struct {
		sender        proto.ServerID
		text, refusal string
	}{
		{
			1, fmt.Sprintf(`{"action":"endSession","session":%d,"dryRun":true}`, dryRun.Session),
			"unexpected end of JSON input",
		},
		{3, `{"timeout":30000}`, "the leader's response: unexpected end of JSON input"},
	} {
		e.rewriteAdminAsks(tt.sender, func(text string) string {
			assert.Equal(t, tt.text, text, "the text from server %d", tt.sender)
			return text[:len(text)-1]
		})
		assert.Equal(t, adminaction.Answer{Refusal: tt.refusal}, e.nodes[1].order(dryRun))
	}
}

func TestSessionIsEndedWhileAMemberIsDown(t *testing.T) {
	e := stoppedCluster(t, "vvv", restarted)
	n := e.add(1)
	e.add(2)
	e.await(30_000, n.Serving)
	c := n.connect()
	a := n.endSession(c.Session)
	assert.Empty(t, a.Refusal)
	assert.Equal(t, []proto.ServerID{3}, a.Unknown)
	assert.Contains(t, c.Refusal, "administrator")
	e.add(3)
	e.pass(60_000)
	_, exists := e.nodes[3].r.Sessions().Timeout(c.Session)
	assert.False(t, exists, "the session exists")
}

func TestClientsCannotWriteOrders(t *testing.T) {
	e := servingCluster(t, "vvv", func(o *nodeOptions) { o.replica.Znode.SkipACL = true })
	n := e.nodes[1]
	c := n.connect()
	wantRefusal := func(op proto.OpCode, body interface{ Append([]byte) []byte }) {
		n.do(func() { n.Submit(c, &replica.Request{Xid: 1, Op: op, Body: body.Append(nil)}) })
		got := n.lastAnswer(c)
		assert.Equal(t, fmt.Sprint(op, proto.ErrNoAuth), fmt.Sprint(got.Op, got.Err))
	}
	acl := adminaction.ACL()[:1]
	wantRefusal(proto.OpCreate, &proto.CreateRequest{Path: adminaction.Path, ACL: acl})
	n.order(limitOf("alice", 600_000))
	wantRefusal(proto.OpSetData, &proto.SetDataRequest{Path: adminaction.Path, Version: -1})
	wantRefusal(proto.OpSetACL, &proto.SetACLRequest{Path: adminaction.Path, ACL: acl, Version: -1})
	wantRefusal(proto.OpDelete, &proto.PathVersion{Path: adminaction.Path, Version: -1})
	wantRefusal(proto.OpCreate, &proto.CreateRequest{Path: adminaction.Path + "/a", ACL: acl})
}

func TestAdminActionsNeedNoEtcd(t *testing.T) {
	e := servingCluster(t, "vvv", func(o *nodeOptions) { o.replica.Etcd = false })
	assert.Empty(t, e.nodes[1].order(limitOf("alice", 600_000)).Refusal)
	assert.Len(t, e.nodes[1].r.AdminActions().Limits, 1)
}

func TestObserverOfAFollowerRefusesAdminActions(t *testing.T) {
	e := trioWithMaster(t)
	assert.Contains(t, e.nodes[4].order(limitOf("alice", 600_000)).Refusal, "Use a voter")
}

// Under a ZooKeeper leader, any client can create the znode, but not with the scheme "super".
func TestAdminActionsWithAnotherACLAreIgnored(t *testing.T) {
	e := servingCluster(t, "vvv")
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		if to == 1 && p.Type == proto.PacketProposal {
			p.Data = bytes.ReplaceAll(p.Data, []byte("super"), []byte("other"))
		}
		return true
	}
	e.nodes[3].order(limitOf("alice", 600_000))
	require.NotNil(t, e.nodes[1].r.Tree().Lookup(adminaction.Path))
	assert.Empty(t, e.nodes[1].r.AdminActions().Limits)
	assert.Len(t, e.nodes[2].r.AdminActions().Limits, 1)
}
