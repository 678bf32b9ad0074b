package replica_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/session"
)

// withKeysExcept lets all servers but one support session keys.
func withKeysExcept(old *proto.ServerID) func(*nodeOptions) {
	return func(o *nodeOptions) {
		o.replica.KeySeed, o.replica.NewEnsembleID = "seed", "mine"
		o.replica.DerivedPasswords = o.ID == *old
	}
}

// wantSecretPasswords checks the sessions that the servers open.
func (e *cluster) wantSecretPasswords(want bool) {
	e.t.Helper()
	for id, n := range e.nodes {
		s := n.connect().Session
		assert.Equal(e.t, want, session.IsMarked(s), "server %d marks its session", id)
		assert.Equal(e.t, want, n.r.SessionPassword(s) != session.Password(s), "server %d", id)
		assert.Equal(e.t, want, session.ParseKeys(n.r.Tree().SessionKeys()) != nil, "server %d has keys", id)
	}
}

func (n *node) resumeWith(id proto.SessionID, password [session.PasswordLen]byte) *replica.Conn {
	c := &replica.Conn{}
	request := proto.ConnectRequest{Timeout: 30000, SessionID: id, Passwd: password[:], ReadOnly: true}
	n.do(func() {
		n.r.Connect(c, &request, n.cluster.now)
		require.NoError(n.cluster.t, n.io.Deliver())
	})
	return c
}

func TestKeysExistOnlyIfAllMembersSupportThem(t *testing.T) {
	for name, old := range map[string]proto.ServerID{
		"none":                   0,
		"observer master":        1,
		"follower":               2,
		"leader":                 3,
		"observer of a follower": 4,
	} {
		t.Run(name, func(t *testing.T) {
			e := trioWithMaster(t, withKeysExcept(&old))
			e.wantSecretPasswords(old == 0)
			assert.Equal(t, old == 0 || old == 4, e.nodes[3].r.EnsembleID() != "", "has an id")
		})
	}
}

func TestKeysWaitForEveryMember(t *testing.T) {
	e := stoppedCluster(t, "vvv", withKeysExcept(new(proto.ServerID)), restarted)
	e.add(2)
	e.add(3)
	e.pass(tickTime)
	e.wantLeader(3, 2, 3)
	e.wantSecretPasswords(false)
	assert.Equal(t, replica.KeyObstacles{Awaited: []proto.ServerID{1}}, e.nodes[3].KeyObstacles())
	e.add(1)
	e.pass(tickTime)
	e.wantSecretPasswords(true)
	assert.Empty(t, e.nodes[3].KeyObstacles().Awaited)
	assert.Equal(t, 2, e.nodes[3].r.GuessableSessions(), "those from before")
}

func TestKeysAreRemovedWhileAnOlderServerIsAMember(t *testing.T) {
	var old proto.ServerID
	e := servingCluster(t, "vvvo", withKeysExcept(&old))
	s := e.nodes[1].connect().Session
	secret := e.nodes[1].r.SessionPassword(s)
	e.nodes[2].wantSent("guessing", e.nodes[2].resumeWith(s, session.Password(s)), "end")
	for _, old = range []proto.ServerID{4, 0} {
		e.nodes[4].frozen = true
		e.nodes[3].breakLink(4)
		e.add(4)
		e.pass(tickTime)
		e.wantSecretPasswords(old == 0)
		assert.Equal(t, session.Password(s), e.nodes[2].r.SessionPassword(s))
		e.nodes[2].wantSent("resuming", e.nodes[2].resumeWith(s, secret), "createSession")
	}
}

func TestKeysAreRemovedWhileAnotherVoterIsAbsent(t *testing.T) {
	var old proto.ServerID
	e := servingCluster(t, "vvvvv", withKeysExcept(&old))
	e.nodes[5].frozen = true
	e.pass(5 * tickTime)
	e.wantLeader(4, 1, 2, 3, 4)
	leader := e.nodes[4]
	require.NotEmpty(t, session.ParseKeys(leader.r.Tree().SessionKeys()))
	old = 1
	e.nodes[1].frozen = true
	leader.breakLink(1)
	e.add(1)
	e.pass(tickTime)
	assert.Empty(t, session.ParseKeys(leader.r.Tree().SessionKeys()))
}

func TestOlderObserverPreventsKeysAndAnID(t *testing.T) {
	old := proto.ServerID(4)
	e := stoppedCluster(t, "vvvo", withKeysExcept(&old), restarted)
	for _, id := range []proto.ServerID{1, 2, 4, 3} {
		e.add(id)
		e.pass(tickTime)
	}
	n := e.nodes[e.nodes[3].Leader()]
	n.wantAnswer(n.put(), nil)
	assert.Empty(t, n.r.Tree().SessionKeys())
}

func TestObserverWithoutALineRemovesKeys(t *testing.T) {
	old := proto.ServerID(4)
	e := servingCluster(t, "vvv", withKeysExcept(&old), func(o *nodeOptions) {
		o.Reconfig = false
		if o.ID == old {
			o.Committed = configWith(t, "vvvo")
		}
	})
	e.wantSecretPasswords(true)
	e.add(old)
	e.pass(tickTime)
	e.wantSecretPasswords(false)
}

// ZooKeeper leaves the keys in the tree, but would refuse a secret password.
func TestFollowerOfALeaderWithoutKeysGivesDerivedPasswords(t *testing.T) {
	e := servingCluster(t, "vvv", withKeysExcept(new(proto.ServerID)))
	n := e.nodes[1]
	e.changeLeaderInfo(1, proto.ExtSessionKeys, "")
	n.breakLink(3)
	e.pass(tickTime)
	e.wantLeader(3, 1)
	require.NotEmpty(t, session.ParseKeys(n.r.Tree().SessionKeys()))
	s := n.connect().Session
	assert.Equal(t, session.Password(s), n.r.SessionPassword(s))
}

func TestLaggingFollowerNeitherAcceptsNorExpiresASessionWithoutItsKey(t *testing.T) {
	e := stoppedCluster(t, "vvv", withKeysExcept(new(proto.ServerID)), withoutHeartbeats(1, 2, 3))
	e.add(2)
	e.add(3)
	e.pass(tickTime)
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		return to != 2 || p.Type != proto.PacketCommit
	}
	e.add(1)
	e.pass(tickTime)
	s, lagging := e.nodes[1].connect().Session, e.nodes[2]
	require.True(t, session.IsMarked(s))
	require.Empty(t, lagging.r.Tree().SessionKeys())
	c := lagging.resumeWith(s, session.Password(s))
	assert.True(t, lagging.hasClosed(c))
	assert.False(t, lagging.hasAnswered(c, 0), "a response")
	c = lagging.resumeWith(s+1, session.Password(s+1))
	assert.Equal(t, proto.ErrSessionExpired, lagging.lastAnswer(c).Err, "an unknown session")
}
