package replica_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
)

// earlyTrio returns three voters with early commit. Server 3 leads, and has committed a write.
func earlyTrio(t *testing.T, adjust ...func(*nodeOptions)) *cluster {
	t.Helper()
	return earlyCluster(t, "vvv", adjust...)
}

// earlyCluster is like earlyTrio, and can have observers.
func earlyCluster(t *testing.T, kinds string, adjust ...func(*nodeOptions)) *cluster {
	t.Helper()
	early := func(o *nodeOptions) { o.EarlyCommit = true }
	e := servingCluster(t, kinds, append(adjust, early)...)
	e.nodes[3].put()
	return e
}

// delayCommits lets only server 1 log the next proposals, and holds all that it sends from its next
// ACK on. So the leader commits nothing until release is called.
func (e *cluster) delayCommits() (release func()) {
	var held []proto.QuorumPacket
	e.nodes[2].diskHangs = true
	e.filter = func(from, _ proto.ServerID, p *proto.QuorumPacket) bool {
		holds := from == 1 && (p.Type == proto.PacketAck || len(held) > 0)
		if holds {
			held = append(held, *p)
		}
		return !holds
	}
	return func() {
		e.filter = nil
		for _, p := range held {
			e.nodes[3].post(func() { e.nodes[3].Recv(1, p) })
		}
		e.nodes[2].repairDisk()
	}
}

func (n *node) hasFinished(c *replica.Call) bool { return slices.Contains(n.calls, c) }

func TestFollowerRespondsBeforeTheLeaderCommits(t *testing.T) {
	for name, write := range map[string]func(*node, *replica.Conn) bool{
		"a ZooKeeper write": func(n *node, c *replica.Conn) bool {
			n.submit(c, proto.OpSetData, &proto.SetDataRequest{Path: "/", Version: -1})
			return n.hasAnswered(c, 1)
		},
		"a new session": func(n *node, _ *replica.Conn) bool { return n.hasAnswered(n.connect(), 0) },
		"a put":         func(n *node, _ *replica.Conn) bool { return n.hasFinished(n.put()) },
		"a deletion": func(n *node, _ *replica.Conn) bool {
			return n.hasFinished(n.propose(&pb.DeleteRangeRequest{Key: []byte("key")}))
		},
		"a transaction": func(n *node, _ *replica.Conn) bool {
			return n.hasFinished(n.propose(&pb.TxnRequest{}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := earlyTrio(t)
			follower, leader := e.nodes[1], e.nodes[3]
			c := follower.connect()
			before := follower.r.Counts().EarlyCommits
			release := e.delayCommits()
			assert.True(t, write(follower, c), "responded")
			assert.Equal(t, leader.r.Applied()+1, follower.r.Applied(), "zxid of the follower")
			assert.Equal(t, follower.r.Applied(), leader.Precommitted(), "Precommitted")
			assert.Zero(t, follower.Precommitted(), "Precommitted of the follower")
			release()
			assert.Equal(t, leader.r.Applied(), follower.r.Applied(), "after the commit")
			assert.Equal(t, before+1, follower.r.Counts().EarlyCommits, "early commits")
			e.wantNoEnd(e.ids()...)
		})
	}
}

func TestEarlyCommitCanBeDisabledForALink(t *testing.T) {
	e := earlyTrio(t)
	e.nodes[3].DisableEarlyCommit(1)
	e.delayCommits()
	assert.False(t, e.nodes[1].hasFinished(e.nodes[1].put()), "responded")
}

func TestObserverMasterDoesNotCommitEarly(t *testing.T) {
	e := earlyTrio(t, func(o *nodeOptions) {
		if o.ID != 2 {
			o.ObserverCache = 1 << 10
		}
	})
	e.nodes[1].put()
	assert.Zero(t, e.nodes[3].count(proto.PacketPrecommit, 1), "PRECOMMITs to the master")
	assert.NotZero(t, e.nodes[3].count(proto.PacketPrecommit, 2), "PRECOMMITs to the other follower")
}

// LeaseTimeToLive lists a lease's keys after a read index, like every linearizable read.
func TestReadIndexIncludesEarlyCommits(t *testing.T) {
	const lease = 7
	for _, id := range []proto.ServerID{2, 3, 4} {
		e := earlyCluster(t, "vvvo")
		writer, reader := e.nodes[1], e.nodes[id]
		writer.propose(&pb.LeaseGrantRequest{ID: lease, TTL: 60})
		release := e.delayCommits()
		writer.wantAnswer(writer.propose(&pb.PutRequest{Key: []byte("k"), Lease: lease}), nil)
		read := reader.call(replica.Call{Kind: replica.ReadIndex})
		assert.False(t, reader.hasFinished(read), "server %d reads without the put", id)
		release()
		reader.wantAnswer(read, nil)
		assert.Equal(t, []string{"k"}, reader.r.Etcd().LeaseKeys(lease), "keys on server %d", id)
	}
}

func TestReadAtTheLeaderWaitsForNoLaterWrite(t *testing.T) {
	e := earlyTrio(t)
	leader := e.nodes[3]
	releasePings := e.holdPings()
	read := leader.call(replica.Call{Kind: replica.ReadIndex})
	e.nodes[1].diskHangs, e.nodes[2].diskHangs = true, true
	leader.put()
	releasePings()
	leader.wantAnswer(read, nil)
}

func TestSyncIncludesEarlyCommits(t *testing.T) {
	for _, id := range []proto.ServerID{2, 3, 4} {
		e := earlyCluster(t, "vvvo")
		reader := e.nodes[id]
		c := reader.connect()
		release := e.delayCommits()
		e.nodes[1].wantAnswer(e.nodes[1].put(), nil)
		reader.sync(c, 1)
		assert.False(t, reader.hasAnswered(c, 1), "server %d responds without the put", id)
		release()
		assert.True(t, reader.hasAnswered(c, 1), "server %d responds after the commit", id)
	}
}

// Otherwise the leader would renew a revoked lease, or deny one that has been granted.
func TestLeaseTransactionsAreNotCommittedEarly(t *testing.T) {
	e := earlyTrio(t)
	n := e.nodes[1]
	for _, request := range []mvcc.Message{
		&pb.LeaseGrantRequest{ID: 7, TTL: 60},
		&pb.LeaseRevokeRequest{ID: 7},
	} {
		release := e.delayCommits()
		c := n.propose(request)
		e.nodes[3].put() // its PRECOMMIT would cover the earlier proposal
		assert.False(t, n.hasFinished(c), "responded to %T before the commit", request)
		release()
		n.wantAnswer(c, nil)
	}
}

func TestLeaseTransactionsOfTheLeaderAreNotCommittedEarly(t *testing.T) {
	for name, begin := range map[string]func(*cluster){
		"a revocation": func(e *cluster) { e.nodes[3].propose(&pb.LeaseRevokeRequest{ID: 7}) },
		"an expiry": func(e *cluster) {
			proposals := func() int { return e.nodes[3].count(proto.PacketProposal, 1) }
			before := proposals()
			e.await(tickTime, func() bool { return proposals() > before })
		},
	} {
		e := earlyTrio(t)
		follower, leader := e.nodes[1], e.nodes[3]
		leader.propose(&pb.LeaseGrantRequest{ID: 7, TTL: 2})
		leader.put()
		e.pass(1500)
		proposals := leader.count(proto.PacketProposal, 1)
		e.delayCommits()
		begin(e)
		require.Greater(t, leader.count(proto.PacketProposal, 1), proposals, "%s: proposals", name)
		assert.Equal(t, leader.r.Applied(), follower.r.Applied(), "%s: zxid of the follower", name)
	}
}

func TestLeaderResumesASessionWithoutAWriteIfNoFollowerIsAhead(t *testing.T) {
	e := earlyTrio(t, withoutHeartbeats(1, 2, 3))
	leader := e.nodes[3]
	release := e.delayCommits()
	first := e.nodes[1].connect()
	release()
	before := leader.r.Applied()
	require.Equal(t, before, leader.Precommitted())
	c := leader.resume(first.Session)
	require.NoError(t, leader.io.Deliver())
	leader.wantSent("immediately", c, "createSession")
	assert.Equal(t, before, leader.r.Applied())
}

// A client has no zxid yet after its handshake, and a watch event carries none for older clients.
func TestResumedSessionSeesEarlyCommits(t *testing.T) {
	for _, id := range []proto.ServerID{2, 3, 4} {
		for _, slow := range [][]proto.ServerID{nil, {1, 2, 3, 4}} {
			t.Run(fmt.Sprintf("server %d, no fast failover on %v", id, slow), func(t *testing.T) {
				e := earlyCluster(t, "vvvo", withoutHeartbeats(slow...))
				release := e.delayCommits()
				first, next := e.nodes[1].connect(), e.nodes[id]
				require.True(t, e.nodes[1].hasAnswered(first, 0), "the session is established")
				c := next.resume(first.Session)
				require.NoError(t, next.io.Deliver()) // collects an immediate response
				next.wantSent("before the commit", c)
				release()
				next.wantSent("after the commit", c, "createSession")
			})
		}
	}
}

func TestLeaderRefusesAClientThatIsAhead(t *testing.T) {
	e := earlyTrio(t)
	follower, leader := e.nodes[1], e.nodes[3]
	release := e.delayCommits()
	follower.put()
	connect := func() *replica.Conn {
		c := &replica.Conn{}
		request := proto.ConnectRequest{Timeout: 30000, LastZxidSeen: follower.r.Applied()}
		leader.do(func() {
			leader.r.Connect(c, &request, e.now)
			require.NoError(t, leader.io.Deliver())
		})
		return c
	}
	leader.wantSent("before the commit", connect(), "end")
	release()
	leader.wantSent("after the commit", connect(), "createSession")
}

func TestEarlyCommitSurvivesALostAck(t *testing.T) {
	for name, fault := range map[string]func(*cluster){
		"the link breaks": func(e *cluster) { e.nodes[1].breakLink(3) },
		"the leader stops": func(e *cluster) {
			e.stop(3)
			e.nodes[2].repairDisk()
		},
		"the follower stops": func(e *cluster) {
			e.stop(1)
			e.nodes[2].repairDisk()
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := earlyTrio(t)
			c := e.nodes[1].connect()
			e.delayCommits()
			e.nodes[1].create(c, "/early", proto.Persistent)
			e.filter = nil
			fault(e)
			e.pass(2 * tickTime)
			for _, n := range e.nodes {
				assert.True(t, n.frozen || n.has("/early"), "server %d has the znode", n.id)
			}
		})
	}
}

func TestLeadershipTransferWaitsForEarlyCommits(t *testing.T) {
	e := earlyTrio(t)
	c := e.nodes[1].connect()
	release := e.delayCommits()
	e.nodes[1].create(c, "/early", proto.Persistent)
	e.nodes[3].call(replica.Call{Transfer: &replica.Transfer{To: 2}})
	e.wantNoEnd(e.ids()...)
	release()
	e.pass(tickTime)
	e.wantLeader(2, e.ids()...)
	assert.True(t, e.nodes[2].has("/early"), "the successor has the znode")
}

// Server 1 has a wrong value, and is ahead of the leader whenever a round of comparisons is due.
func TestDigestsAreComparedWhileAFollowerIsAhead(t *testing.T) {
	e := earlyTrio(t)
	e.spoil(false, 1)
	follower, leader := e.nodes[1], e.nodes[3]
	release := e.delayCommits()
	leader.put()
	e.now += tickTime / 2
	leader.do(leader.Tick)
	applied := follower.r.Applied()
	leader.put()
	assert.Equal(t, applied, follower.r.Applied(), "zxid of the follower while a digest is due")
	release()
	assert.True(t, follower.hasEnded(), "the follower has left to replace its keys")

	e.pass(tickTime)
	e.delayCommits()
	follower.wantAnswer(follower.put(), nil)
}

func TestPrecommitsPauseForTheDigestOfTheTree(t *testing.T) {
	e := servingCluster(t, "vvv", func(o *nodeOptions) {
		o.EarlyCommit, o.replica.Etcd = true, false
	})
	follower, leader := e.nodes[1], e.nodes[3]
	leader.connect()
	release := e.delayCommits()
	isAppliedEarly := func() bool {
		before := follower.r.Applied()
		leader.connect()
		return follower.r.Applied() > before
	}
	require.True(t, isAppliedEarly(), "before a digest is due")
	e.now += tickTime / 2
	leader.do(leader.Tick)
	assert.False(t, isAppliedEarly(), "while it is due")
	release()
	e.delayCommits()
	assert.True(t, isAppliedEarly(), "after it has been sent")
}

// Server 1 learns that its keys are wrong while its ACK is lost, and server 2 fails then.
func TestWrongFollowerResyncsAlthoughNoOtherAcknowledges(t *testing.T) {
	e := servingCluster(t, "vvv", func(o *nodeOptions) { o.EarlyCommit = true })
	leader := e.nodes[3]
	leader.put()
	e.spoil(false, 1)
	var held []proto.QuorumPacket
	e.filter = func(from, _ proto.ServerID, p *proto.QuorumPacket) bool {
		if from == 1 {
			held = append(held, *p)
		}
		return from != 1
	}
	e.now += tickTime / 2
	leader.do(leader.Tick)
	digests := held
	e.nodes[2].diskHangs = true
	write := leader.put()
	e.filter, e.nodes[2].frozen = nil, true
	for _, p := range digests {
		leader.post(func() { leader.Recv(1, p) })
	}
	e.pass(2 * tickTime)
	leader.wantAnswer(write, nil)
	e.wantLeader(3, 1, 3)
	e.nodes[1].wantAnswer(e.nodes[1].put(), nil)
}
