package replica_test

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
)

func (n *node) reconfigure(joining, leaving string) {
	n.cluster.t.Helper()
	c := n.call(replica.Call{Reconfig: &replica.Reconfiguration{Joining: joining, Leaving: leaving}})
	n.wantAnswer(c, nil)
	assert.Equal(n.cluster.t, proto.OK, c.Reconfig.Code, "result of the reconfiguration")
}

func TestMemberThatIsReplacedWaitsForItsLearners(t *testing.T) {
	const observer = "server.3=host3:1:2:observer;3"
	t.Run("all leave", func(t *testing.T) {
		e := servingCluster(t, "vvv")
		e.nodes[1].reconfigure(observer, "")
		assert.Equal(t, proto.Observing, e.nodes[3].State(), "state")
		assert.False(t, e.nodes[3].ChangesRole(), "ChangesRole afterwards")
		e.wantLeader(e.nodes[1].Leader(), 1, 2, 3)
	})
	t.Run("one stays", func(t *testing.T) {
		e := servingCluster(t, "vvvo")
		old := e.nodes[3]
		e.nodes[4].frozen = true
		e.nodes[1].reconfigure(observer, "")
		assert.True(t, old.ChangesRole(), "ChangesRole")
		e.pass(300)
		old.do(func() { old.LinkDown(e.nodes[1].Leader(), io.EOF) }) // does not prolong the wait
		e.wantAfter("resigns", tickTime/2-300, tickTime/2-300, old.hasEnded)
	})
	t.Run("the new leader has not left", func(t *testing.T) {
		e := servingCluster(t, "vvv")
		old := e.nodes[3]
		e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
			if p.Type == proto.PacketCommitAndActivate {
				e.nodes[to].frozen = true
			}
			return true
		}
		old.reconfigure(observer, "")
		e.pass(tickTime)
		e.wantNoEnd(3)
	})
}

func TestMemberRecordsVotersOfEachConfiguration(t *testing.T) {
	e := servingCluster(t, "vvvo")
	n := e.nodes[1]
	assert.Equal(t, "no commit in epoch 1", n.VotingRecord().LastVoters,
		"voters before the first commit")
	n.connect()
	want := replica.VotingRecord{LastVoters: "1 2 3", Holders: "1 2 3 4"}
	want.Lineage = `[{"voters":[1,2,3],"version":4294967296}]`
	assert.Equal(t, want, n.VotingRecord(), "voters")
	n.reconfigure("", "2")
	want = replica.VotingRecord{LastVoters: "1 3", Holders: "1 3 4"}
	want.Lineage = `[{"voters":[1,3],"version":4294967298}]`
	assert.Equal(t, want, n.VotingRecord(), "voters after a removal")
	assert.Nil(t, n.LastSeen(), "LastSeen")
	e.wantNoEnd(1, 3, 4)
}

func TestMemberSendsNothingToRemovedEtcdMember(t *testing.T) {
	for _, etcdFlags := range []bool{false, true} {
		e := servingCluster(t, "vvvo", func(o *nodeOptions) { o.replica.AllEtcd = etcdFlags })
		leader, removed := e.nodes[3], e.nodes[4]
		leader.reconfigure("", "4")
		assert.Nil(t, removed.Config().Member(4), "it knows of its removal")
		leader.sent = nil
		leader.put()
		got := leader.count(proto.PacketInform, 4) + leader.count(proto.PacketProposal, 4)
		assert.Equal(t, etcdFlags, got == 0, "it gets no data")
		assert.Equal(t, 1, leader.count(proto.PacketProposal, 1), "proposals to a member")
	}
}

func TestMemberPromotesOnlyLearnersThatAwaitIt(t *testing.T) {
	for _, c := range []struct {
		kinds            string
		etcdFlags, marks bool
		want             bool
	}{
		{"vvo", true, true, true},
		{"vo", true, true, true},
		{"vvo", true, false, false},
		{"vvo", false, true, false},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			e := stoppedCluster(t, c.kinds, func(o *nodeOptions) {
				o.replica.AllEtcd = c.etcdFlags
			})
			id := proto.ServerID(len(c.kinds))
			if c.marks {
				e.config.Member(id).DeferVote()
				config, err := quorum.ParseConfig(e.config.String())
				require.NoError(e.t, err)
				e.config = config
			}
			for i := range id {
				e.add(i + 1)
			}
			e.pass(2 * tickTime)
			e.wantLeader(id-1, e.ids()...)
			assert.Equal(t, c.want, e.nodes[1].Config().Voters().Has(id), "it votes")
			assert.Equal(t, c.want, e.nodes[id].State() == proto.Following, "it follows")
			if c.kinds == "vo" {
				e.wantNoEnd(1, 2)
			}
		})
	}
}

func trioKeeper(without ...proto.ServerID) func(*nodeOptions) {
	return func(o *nodeOptions) {
		o.replica.Znode.Keeper = true
		for _, id := range without {
			o.replica.Znode.Keeper = o.replica.Znode.Keeper && id != o.ID
		}
	}
}

// keeperClient connects a client that reads Keeper's flags. It reports whether they offer writes.
func (n *node) keeperClient() (c *replica.Conn, writes bool) {
	c = n.connect()
	body := append(proto.AppendStr(nil, proto.KeeperFlagsPath), 0)
	reply, _ := n.r.Read(c, &replica.Request{Xid: 1, Op: proto.OpGetData, Body: body}, nil)
	const flagsAt = 4 + 16 + 4 // after the frame's length, the header and the data's length
	if len(reply) < flagsAt+2 {
		n.cluster.t.Fatalf("server %d: got the reply %x, want Keeper's flags", n.id, reply)
	}
	flags := proto.KeeperFlags(reply[flagsAt])<<8 | proto.KeeperFlags(reply[flagsAt+1])
	return c, flags&proto.KeeperWriteFlags != 0
}

func (e *cluster) wantKeeperWrites(when string, want bool, ids ...proto.ServerID) {
	e.t.Helper()
	for _, id := range ids {
		if _, got := e.nodes[id].keeperClient(); got != want {
			e.t.Errorf("server %d %s: got Keeper's writes %v, want %v", id, when, got, want)
		}
	}
}

func TestMemberOffersKeeperWritesOnceAllVotersAreKnownToHaveThem(t *testing.T) {
	e := stoppedCluster(t, "vvvoo", restarted, trioKeeper(5))
	e.add(2)
	e.add(3)
	e.add(5)
	e.pass(tickTime)
	e.wantKeeperWrites("while a voter is unknown", false, 2, 3)
	e.add(1)
	e.pass(tickTime)
	e.wantKeeperWrites("after it has joined", true, 1, 2, 3)
	e.add(4)
	e.pass(tickTime)
	e.wantKeeperWrites("after it has joined late", true, 4)
}

func TestMemberFollowsConfigurationWithKeeperWrites(t *testing.T) {
	e := servingCluster(t, "vvv", trioKeeper(1))
	n := e.nodes[2]
	reader, _ := n.keeperClient()
	e.wantKeeperWrites("while a voter lacks them", false, 2, 3)
	n.reconfigure("server.1=host1:1:2:observer;3", "")
	e.wantKeeperWrites("after it has become an observer", true, 2, 3)

	writer, _ := n.keeperClient()
	e.nodes[1].breakLink(3)
	assert.False(t, n.hasClosed(writer), "closed while it is an observer")
	e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
		return p.Type != proto.PacketAck
	}
	n.call(replica.Call{Reconfig: &replica.Reconfiguration{Joining: "server.1=host1:1:2:participant;3"}})
	assert.True(t, n.hasClosed(writer), "closed once it is proposed as a voter")
	assert.False(t, n.hasClosed(reader), "a client without the writes is closed")
}

func TestMemberKeepsKeeperClientsWhenUnknownVoterIsAdded(t *testing.T) {
	e := servingCluster(t, "vvv", trioKeeper())
	n := e.nodes[1]
	writer, _ := n.keeperClient()
	n.reconfigure("server.4=host4:1:2:participant;3", "")
	assert.False(t, n.hasClosed(writer), "closed")
	e.wantKeeperWrites("with an unknown voter", false, 1, 2, 3)
}

func TestMemberClosesKeeperClientsWhenVoterReturnsWithoutDialect(t *testing.T) {
	e := servingCluster(t, "vvv", trioKeeper())
	onFollower, _ := e.nodes[2].keeperClient()
	onLeader, _ := e.nodes[3].keeperClient()
	e.nodes[1].frozen = true
	e.adjust = append(e.adjust, trioKeeper(1))
	e.add(1)
	e.settle()
	assert.True(t, e.nodes[2].hasClosed(onFollower), "closed on the follower")
	assert.True(t, e.nodes[3].hasClosed(onLeader), "closed on the leader")
	e.pass(tickTime)
	e.wantLeader(3, 1, 2, 3)
}

func TestMemberThatIsReplacedWaitsForNewLeaderFirst(t *testing.T) {
	e := servingCluster(t, "vvvo")
	old := e.nodes[3]
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		return p.Type != proto.PacketCommitAndActivate
	}
	old.reconfigure("server.3=host3:1:2:observer;3", "") // only the observer learns of the commit
	e.pass(tickTime)
	assert.True(t, e.nodes[4].hasEnded(), "the observer has left")
	e.wantNoEnd(3)
}

// After a pause, a leader can read the last acknowledgements together with the end of their links.
func TestMemberThatIsReplacedResignsIfItsLearnersHaveLeftAlready(t *testing.T) {
	e := servingCluster(t, "vvv")
	old := e.nodes[3]
	var ack proto.QuorumPacket
	e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
		if p.Type == proto.PacketAck {
			ack = *p
		}
		return p.Type != proto.PacketAck
	}
	old.call(replica.Call{Reconfig: &replica.Reconfiguration{Joining: "server.3=host3:1:2:observer;3"}})
	e.filter = nil
	old.do(func() {
		old.Recv(1, ack)
		old.Recv(2, ack)
		for _, id := range []proto.ServerID{1, 2} {
			old.hangUp(id)
			old.LinkDown(id, io.EOF)
		}
	})
	e.pass(5 * tickTime)
	old.wantEnd("another server leads") // it does not depend on the loss of its quorum
	assert.Equal(t, proto.Observing, old.State(), "state of the old leader")
	e.wantLeader(e.nodes[1].Leader(), 1, 2, 3)
}

func TestMemberDropsDelayOfElectionThatReconfigurationSaves(t *testing.T) {
	e := servingCluster(t, "vvvo")
	n := e.nodes[4]
	n.DelayElection(tickTime)
	e.nodes[3].reconfigure("server.4=host4:1:2:participant;3", "")
	e.wantLeader(3, 4)
	n.breakLink(3)
	e.wantAfter("serves after an election", 0, 0, n.Serving)
}

// The learner of a single voter keeps its role when it is promoted.
func TestMemberPromotedInPlaceDropsDelayOfElection(t *testing.T) {
	e := servingCluster(t, "vo", func(o *nodeOptions) { o.replica.AllEtcd = true })
	n := e.nodes[2]
	n.DelayElection(tickTime)
	e.nodes[1].reconfigure("server.2=host2:1:2:participant;3", "")
	e.wantNoEnd(1, 2)
	n.breakLink(1)
	assert.False(t, n.lastHeartbeat(1).Abstains, "Abstains")
	e.wantAfter("serves after an election", 0, tickTime-1, n.Serving)
}

func TestMemberContinuesAfterConfigurationThatItCannotParse(t *testing.T) {
	e := servingCluster(t, "vvvo")
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		if to == 1 && p.Type == proto.PacketNewLeader {
			p.Data = []byte("server.1=no address")
		}
		return true
	}
	n := e.nodes[1]
	before := n.Config().String()
	n.breakLink(3)
	e.wantLeader(3, 1)
	assert.Equal(t, before, n.Config().String(), "configuration")
}

func TestSingleVoterRemovesItsObserver(t *testing.T) {
	for _, etcdFlags := range []bool{false, true} {
		e := servingCluster(t, "vo", func(o *nodeOptions) { o.replica.AllEtcd = etcdFlags })
		e.nodes[1].reconfigure("", "2")
		assert.Len(t, e.nodes[1].Config().Members, 1, "members")
		e.wantLeader(1, 1)
	}
}
