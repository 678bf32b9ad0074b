package replica_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
)

// The kinds of [proto.Ask] with which servers compare their keys.
const (
	kindLeaderDigest int32 = 65 + iota
	kindSameDigest
	kindOtherDigest
	kindKeyState
)

// keyReport is what a played learner says about its keys.
type keyReport struct {
	from  proto.ServerID
	ahead proto.Zxid // of the leader's last transaction
	// digest is 0 if the learner has the leader's. If it is negative, the learner agrees with a
	// digest that the leader does not have any more.
	digest int64
}

func (n *node) recvAsk(from proto.ServerID, a proto.Ask) {
	p := proto.QuorumPacket{Type: proto.PacketAsk, Zxid: -1, Data: a.Append(nil)}
	n.do(func() { n.Recv(from, p) })
}

func (n *node) recvKeyReports(reports ...keyReport) {
	for _, r := range reports {
		a := proto.Ask{Kind: kindSameDigest, ID: int64(n.r.Reached() + r.ahead), Value: r.digest}
		if r.digest == 0 {
			a.Value = int64(n.r.Etcd().Digest())
		} else if r.digest > 0 {
			a.Kind = kindOtherDigest
		}
		n.recvAsk(r.from, a)
	}
}

// sentAsks returns the values in the packets of a kind that the member has sent to a server.
func (n *node) sentAsks(kind int32, to proto.ServerID) (values []int64) {
	for _, m := range n.sent {
		if m.Packet.Type != proto.PacketAsk || m.To != to {
			continue
		}
		if a, err := proto.DecodeAsk(m.Packet.Data); err == nil && a.Kind == kind {
			values = append(values, a.Value)
		}
	}
	return values
}

// keyVerdicts returns a letter for each server, with the state that the leader n has found for its
// keys: unchecked (?), equal (=), disputed (d) or wrong (w).
func (n *node) keyVerdicts() (verdicts string) {
	for _, id := range n.cluster.ids() {
		states := n.sentAsks(kindKeyState, id)
		if id == n.id {
			states = append(states, int64(n.KeyComparison()))
		}
		verdicts += string("?=dw"[states[len(states)-1]])
	}
	return verdicts
}

func dropAll(_, _ proto.ServerID, _ *proto.QuorumPacket) bool { return false }

func dropAsks(_, _ proto.ServerID, p *proto.QuorumPacket) bool { return p.Type != proto.PacketAsk }

// Server 3 leads, and server 4 is an observer.
func TestLeaderDecidesAboutKeysOnlyWithAllReports(t *testing.T) {
	const a, b = 11, 12
	for name, c := range map[string]struct {
		reports []keyReport
		want    string
	}{
		"a report is missing":          {[]keyReport{{1, 1, a}}, "????"},
		"the other follower agrees":    {[]keyReport{{1, 1, a}, {2, 1, 0}}, "w==="},
		"it has agreed before":         {[]keyReport{{1, 0, a}}, "w==="},
		"with keys that have changed":  {[]keyReport{{2, 0, -1}, {1, 0, a}}, "????"},
		"only the observer agrees":     {[]keyReport{{1, 1, a}, {4, 1, 0}}, "????"},
		"the followers share others":   {[]keyReport{{1, 1, a}, {2, 1, a}}, "==wd"},
		"all differ":                   {[]keyReport{{1, 1, a}, {2, 1, b}}, "dddd"},
		"they differ at other zxids":   {[]keyReport{{1, 1, a}, {2, 2, a}}, "????"},
		"and then at the same":         {[]keyReport{{1, 1, a}, {2, 2, a}, {1, 2, a}}, "==wd"},
		"a new round ends no dispute":  {[]keyReport{{1, 1, a}, {2, 1, b}, {1, 2, a}}, "??dd"},
		"a quorum ends it":             {[]keyReport{{1, 1, a}, {2, 1, b}, {1, 2, 0}}, "=w=="},
		"the observer differs":         {[]keyReport{{4, 1, a}}, "===?"},
		"and a follower agrees":        {[]keyReport{{4, 1, a}, {1, 1, 0}}, "===w"},
		"an agreement raises no doubt": {[]keyReport{{4, 2, 0}, {1, 1, a}, {2, 1, 0}}, "w==="},
	} {
		e := servingCluster(t, "vvvo")
		leader := e.nodes[3]
		e.filter = dropAll
		leader.recvKeyReports(c.reports...)
		assert.Equal(t, c.want, leader.keyVerdicts(), name)
	}
}

func TestLeaderForgetsKeyReportWithItsLink(t *testing.T) {
	e := servingCluster(t, "vvv")
	leader := e.nodes[3]
	e.filter, e.nodes[2].frozen = dropAll, true
	leader.breakLink(2)
	leader.recvKeyReports(keyReport{1, 0, 11})
	assert.Equal(t, replica.KeysDisputed, leader.KeyComparison(), "key comparison")
}

func TestLeaderComparesKeysOnceInATick(t *testing.T) {
	e := servingCluster(t, "vvv")
	leader := e.nodes[3]
	leader.sent = nil
	for range 3 {
		e.pass(tickTime)
		leader.put()
		leader.do(leader.Tick)
	}
	assert.Len(t, leader.sentAsks(kindLeaderDigest, 1), 3, "digests")
	assert.Empty(t, leader.sentAsks(kindKeyState, 1), "repeated verdicts")
}

func TestLearnerComparesKeysOnlyAtItsOwnZxid(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	e.filter, n.sent = dropAll, nil
	for ahead := range proto.Zxid(2) {
		n.recvAsk(3, proto.Ask{Kind: kindLeaderDigest, ID: int64(n.r.Reached() + ahead), Value: 11})
		assert.Len(t, n.sentAsks(kindOtherDigest, 3), 1, "reports")
	}
}

func TestLearnerHoldsCallsDuringALaterComparison(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	n.recvAsk(3, proto.Ask{Kind: kindKeyState, Value: int64(replica.KeysUnchecked)})
	put := n.put()
	assert.False(t, slices.Contains(n.calls, put), "answered during the comparison")
	n.DelayElection(tickTime)
	n.recvAsk(3, proto.Ask{Kind: kindKeyState, Value: int64(replica.KeysWrong)})
	assert.True(t, put.Err != nil, "has failed")
	n.wantAnswer(n.put(), mvcc.ErrKeysDiffer)
}

// Keepalives were refused during the dispute, so the clients need their whole time again.
func TestLeasesStartAgainAfterADispute(t *testing.T) {
	for name, c := range map[string]struct {
		reports  []keyReport
		restarts bool
	}{
		"a dispute":    {[]keyReport{{1, 1, 11}, {2, 1, 12}}, true},
		"only a doubt": {[]keyReport{{1, 1, 11}}, false},
	} {
		e := servingCluster(t, "vvv")
		leader := e.nodes[3]
		leader.wantAnswer(leader.propose(&pb.LeaseGrantRequest{ID: 7, TTL: 60}), nil)
		e.pass(5 * tickTime)
		e.filter = dropAsks
		leader.recvKeyReports(c.reports...)
		leader.recvKeyReports(keyReport{1, 2, 0})
		remaining := leader.call(replica.Call{Kind: replica.Remaining, Lease: 7})
		leader.wantAnswer(remaining, nil)
		assert.Equal(t, c.restarts, remaining.Value >= 60,
			fmt.Sprintf("%s: a TTL of %d is new", name, remaining.Value))
	}
}

// A lease whose revocation is proposed must not be renewed.
func TestDisputeEndsOnlyAfterEarlierProposals(t *testing.T) {
	e := servingCluster(t, "vvv")
	leader := e.nodes[3]
	e.filter = dropAsks
	e.nodes[1].diskHangs, e.nodes[2].diskHangs = true, true
	leader.put()
	leader.recvKeyReports(keyReport{1, 0, 11}, keyReport{2, 0, 12}, keyReport{1, 0, 0})
	assert.Equal(t, replica.KeysDisputed, leader.KeyComparison(), "before the commit")
	e.nodes[1].repairDisk()
	leader.recvKeyReports(keyReport{1, 0, 0})
	assert.Equal(t, replica.KeysEqual, leader.KeyComparison(), "after it")
}

func TestMemberInDoubtTakesOnlyKeysThatItHasAlready(t *testing.T) {
	for _, differs := range []bool{false, true} {
		e := servingCluster(t, "vvv", func(o *nodeOptions) { o.SnapSync = true })
		n, leader := e.nodes[1], e.nodes[3]
		if differs {
			e.spoil(false, 1)
		} else {
			leader.put()
		}
		e.filter = dropAsks
		leader.recvKeyReports(keyReport{1, 1, 11}, keyReport{2, 1, 12})
		n.recvAsk(3, proto.Ask{Kind: kindKeyState, Value: int64(replica.KeysDisputed)})
		n.breakLink(3)
		assert.Equal(t, differs, n.RefusesKeys(), "RefusesKeys")
		assert.Equal(t, differs, n.KeyComparison().Differs(), "is in doubt")
	}
}
