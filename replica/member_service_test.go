package replica_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
)

// submit submits a write of the super user.
func (n *node) submit(c *replica.Conn, op proto.OpCode, body interface{ Append([]byte) []byte }) {
	request := replica.Request{Xid: 1, Op: op, Body: body.Append(nil)}
	request.IDs = []proto.ID{{Scheme: "super"}}
	n.do(func() { n.Submit(c, &request) })
}

func (n *node) create(c *replica.Conn, path string, mode proto.CreateMode) {
	n.cluster.t.Helper()
	op := proto.OpCreate
	if mode == proto.Container {
		op = proto.OpCreateContainer
	}
	open := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	n.submit(c, op, &proto.CreateRequest{Path: path, ACL: open, Flags: mode})
	assert.True(n.cluster.t, n.has(path), "has created "+path)
}

func (n *node) removeServer(c *replica.Conn, id string) {
	request := &proto.ReconfigRequest{LeavingServers: []byte(id), CurConfigID: -1}
	n.submit(c, proto.OpReconfig, request)
}

func (n *node) has(path string) bool { return n.r.Tree().Lookup(path) != nil }

// A leader that has been replaced must not extend the life of a session.
func TestLeaseNeedsAQuorumThatStillFollows(t *testing.T) {
	for name, c := range map[string]struct {
		kinds string
		at    proto.ServerID
		waits bool
	}{
		"client of the leader":     {"vvv", 3, true},
		"of a follower among five": {"vvvvv", 1, true},
		"of a follower of three":   {"vvv", 1, false},
	} {
		e := servingCluster(t, c.kinds)
		n := e.nodes[c.at]
		client := n.connect()
		e.pass(24_000) // its lease is too old for an answer, but its session lives
		release := e.holdPings()
		n.do(func() { n.r.Touch(client, e.now) })
		assert.Equal(t, c.waits, !n.r.MayAnswer(client, e.now), name+": waits for pings")
		release()
		assert.True(t, n.r.MayAnswer(client, e.now), name+": has a lease after them")
	}
}

func TestNewLeaderDeletesOrphanedEphemerals(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	alive, lost := n.connect(), n.connect()
	n.create(alive, "/alive", proto.Ephemeral)
	n.create(lost, "/lost", proto.Ephemeral)
	n.do(func() { n.r.Disconnect(lost) })
	for _, other := range e.nodes {
		other.r.Sessions().Remove(lost.Session)
	}
	e.nodes[3].call(replica.Call{Transfer: &replica.Transfer{To: 2}})
	e.wantLeader(2, 1, 2, 3)
	assert.True(t, n.has("/alive"), "has the node of a session")
	assert.False(t, n.has("/lost"), "has the node without one")
}

func TestLeaderReapsUnlessItTransfersLeadership(t *testing.T) {
	for _, transfers := range []bool{false, true} {
		e := servingCluster(t, "vvv", func(o *nodeOptions) {
			o.replica.ReapInterval, o.replica.ReapPerCheck = 100, 10
		})
		n := e.nodes[3]
		c := n.connect()
		e.nodes[1].diskHangs = true
		n.create(c, "/c", proto.Container)
		n.create(c, "/c/a", proto.Persistent)
		n.submit(c, proto.OpDelete, &proto.PathVersion{Path: "/c/a", Version: -1})
		if transfers {
			n.call(replica.Call{Transfer: &replica.Transfer{To: 1}})
		}
		e.pass(200)
		n.do(n.Reap)
		assert.Equal(t, transfers, n.HandingOver(), "HandingOver")
		assert.False(t, e.nodes[2].HandingOver(), "HandingOver on a follower")
		e.await(tickTime/2, func() bool { return !n.HandingOver() })
		assert.Equal(t, transfers, n.has("/c"),
			fmt.Sprint("has the container, with a transfer: ", transfers))
	}
}

func TestElectedLeaderTransfersNothingBeforeItServes(t *testing.T) {
	e := stoppedCluster(t, "vv", withoutHeartbeats(1, 2))
	cutBetween(e.linkCut, 1, 2)
	e.add(1)
	n := e.add(2)
	e.settle()
	assert.Equal(t, proto.Leading, n.State(), "state")
	n.wantAnswer(n.call(replica.Call{Transfer: &replica.Transfer{To: 1}}), mvcc.ErrNoLeader)
}

func TestClientReconfiguresThroughAnyMember(t *testing.T) {
	for _, id := range []proto.ServerID{1, 3} {
		e := servingCluster(t, "vvvo")
		n := e.nodes[id]
		n.removeServer(n.connect(), "4")
		assert.Len(t, n.Config().Members, 3, fmt.Sprint("members on server ", id))
	}
}

func TestKeptReconfigurationReachesTheNextLeader(t *testing.T) {
	e := servingCluster(t, "vvvo")
	n := e.nodes[2]
	c := n.connect()
	e.nodes[3].frozen = true
	e.await(tickTime, n.hasEnded)
	n.removeServer(c, "4")
	e.await(tickTime, n.Serving)
	e.wantLeader(2, 1, 2)
	assert.Len(t, n.Config().Members, 3, "members")
}

func TestMemberWithoutALeaderKeepsItsClientsOnlyForAWhile(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	c := n.connect()
	e.nodes[2].frozen, e.nodes[3].frozen = true, true
	e.await(6*tickTime, n.hasEnded)
	assert.True(t, n.r.ConnOf(c.ID) == c, "is kept at the end of the role")
	e.pass(proto.Millis(c.Timeout))
	assert.False(t, n.r.ConnOf(c.ID) == c, "is kept after its timeout")
}

func TestWriteOfKeysOutlastsAnElection(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	n.wantAnswer(n.put(), nil)
	e.filter = func(from, _ proto.ServerID, p *proto.QuorumPacket) bool {
		return from != 3 || p.Type != proto.PacketCommit
	}
	c := n.put()
	e.nodes[3].frozen = true
	e.pass(tickTime)
	e.wantLeader(2, 1, 2)
	n.wantAnswer(c, nil)
}

func TestOnlyFollowersThatGetPingsKnowASilentLeader(t *testing.T) {
	for _, c := range []struct {
		name      string
		id, plain proto.ServerID
		want      bool
	}{
		{"a follower", 1, 0, true},
		{"the leader", 3, 0, false},
		{"an observer", 4, 0, false},
		{"under a leader without heartbeats", 1, 3, false},
	} {
		e := servingCluster(t, "vvvo", withoutHeartbeats(c.plain))
		heard := e.nodes[c.id].LeaderHeard()
		assert.Equal(t, c.want, heard != replica.NeverSilent, c.name+": knows")
		assert.True(t, heard >= e.now-200, c.name+": is recent")
	}
}

// singleDeliveries gives up the state lock after each delivery.
type singleDeliveries struct {
	nodeIO
	t *testing.T
}

func (o singleDeliveries) Deliver() error {
	for {
		before := o.n.r.Applied()
		more, err := o.n.Deliver(1)
		if got := o.n.r.Applied(); got > before+1 {
			o.t.Errorf("got from %v to %v in one call, want one transaction", before, got)
		}
		if !more || err != nil {
			return err
		}
	}
}

func TestMemberDeliversInParts(t *testing.T) {
	e := servingCluster(t, "vvv")
	leader := e.nodes[3]
	c := leader.connect()
	leader.io = singleDeliveries{nodeIO{leader}, t}
	e.nodes[1].diskHangs, e.nodes[2].diskHangs, leader.diskHangs = true, true, true
	before := leader.r.Applied()
	for range 3 {
		leader.submit(c, proto.OpSetData, &proto.SetDataRequest{Path: "/", Version: -1})
	}
	e.nodes[1].repairDisk()
	assert.Equal(t, before, leader.r.Applied(), "applied without a quorum")
	leader.do(func() { leader.Synced(before + 3) })
	assert.Equal(t, before+3, leader.r.Applied(), "applied")
}
