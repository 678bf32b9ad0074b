package replica_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/replica/internal/extension"
	"zebu/storage"
	"zebu/zab"
)

func trioWithoutEtcd(ids ...proto.ServerID) func(*nodeOptions) {
	return func(o *nodeOptions) { o.replica.Etcd = !slices.Contains(ids, o.ID) }
}

func TestMemberClosesLinkAfterInvalidPacket(t *testing.T) {
	short := []byte{1, 2, 3}
	badRecord := proto.ForwardedRequest{Session: 1, Cxid: 1, Op: proto.OpEtcd, Body: []byte{255}}
	for _, c := range []struct {
		name string
		kind proto.PacketType
		data []byte
		want string
	}{
		{"a short ping", proto.PacketPing, short, "PING from server 1"},
		{"a short revalidation", proto.PacketRevalidate, short, "REVALIDATE from server 1"},
		{"a short request", proto.PacketRequest, short, "REQUEST from server 1"},
		{"a bad etcd record", proto.PacketRequest, badRecord.Append(nil), "REQUEST from server 1"},
		{"a short question", proto.PacketAsk, short, "ASK from server 1"},
		{"an unknown question", proto.PacketAsk, proto.Ask{Kind: 63}.Append(nil), "question 63"},
		{"a short renewal", proto.PacketRenew, short, "unexpected RENEW"},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := servingCluster(t, "vvv")
			leader := e.nodes[3]
			e.nodes[1].frozen = true
			p := proto.QuorumPacket{Type: c.kind, Zxid: -1, Data: c.data}
			leader.do(func() { leader.Recv(1, p) })
			leader.wantDrop(1, c.want)
			assert.Equal(t, 1, leader.LearnerCounts().Learners, "learners")
			assert.Zero(t, leader.r.Applied().Counter(), "transactions")
			e.wantNoEnd(2, 3)
		})
	}
}

func TestMemberRefusesRenewalsThatWereNotAgreed(t *testing.T) {
	e := servingCluster(t, "vvv", withoutHeartbeats(3))
	renewal := proto.Renewal{Server: 1, ID: 1}
	p := proto.QuorumPacket{Type: proto.PacketRenew, Zxid: -1, Data: renewal.Append(nil)}
	follower, leader := e.nodes[2], e.nodes[3]
	leader.do(func() { leader.Recv(1, p) })
	leader.wantDrop(1, "unexpected RENEW")
	follower.do(func() { follower.Recv(3, p) })
	follower.wantDrop(3, "unexpected RENEW")
}

func TestMemberListsClientURLsOfAllServers(t *testing.T) {
	e := servingCluster(t, "vvvo", func(o *nodeOptions) {
		if o.ID != 2 {
			o.url = fmt.Sprint("http://host", o.ID)
		}
	})
	for _, id := range []proto.ServerID{2, 3} {
		c := e.nodes[id].call(replica.Call{Kind: replica.ClientURLs})
		e.nodes[id].wantAnswer(c, nil)
		assert.Equal(t, "map[1:http://host1 3:http://host3 4:http://host4]", fmt.Sprint(c.URLs))
	}
}

func TestMemberKnowsWhatItsPeersReport(t *testing.T) {
	e := servingCluster(t, "vvvo", trioWithoutEtcd(2), func(o *nodeOptions) {
		o.MaxBuffer = 1000 * int32(o.ID)
	})
	leader := e.nodes[3]
	assert.EqualValues(t, 1000, leader.MaxBuffer(1), "MaxBuffer of a follower")
	assert.EqualValues(t, 3000, e.nodes[1].MaxBuffer(3), "MaxBuffer of the leader")
	assert.True(t, leader.SharesEtcd(1), "both have keys")
	assert.False(t, leader.SharesEtcd(2), "the other has no keys")
	assert.False(t, e.nodes[2].SharesEtcd(3), "this one has no keys")
	assert.Equal(t, zab.LearnerCounts{Learners: 3, SyncedFollowers: 2, SyncedObservers: 1},
		leader.LearnerCounts(), "learners")
	assert.Equal(t, zab.LearnerCounts{}, e.nodes[1].LearnerCounts(), "learners of a follower")
}

func TestMemberWritesEtcdKeysOnlyIfAllServersCanApplyThem(t *testing.T) {
	for _, c := range []struct {
		name            string
		without, absent proto.ServerID
		etcdFlags       bool
		want            error
	}{
		{"all can", 0, 0, false, nil},
		{"an observer cannot", 4, 0, false, mvcc.ErrMixedEnsemble},
		{"an observer is unknown", 0, 4, false, mvcc.ErrMixedEnsemble},
		{"an unknown one has etcd's flags", 0, 4, true, nil},
		{"the leader cannot", 3, 0, false, mvcc.ErrMixedEnsemble},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := stoppedCluster(t, "vvvo", trioWithoutEtcd(c.without),
				func(o *nodeOptions) { o.replica.AllEtcd = c.etcdFlags })
			for id := range proto.ServerID(4) {
				if id+1 != c.absent {
					e.add(id + 1)
				}
			}
			e.pass(tickTime)
			e.nodes[1].wantAnswer(e.nodes[1].put(), c.want)
			if c.without != 3 {
				e.nodes[3].wantAnswer(e.nodes[3].put(), c.want)
			} else {
				assert.Zero(t, e.nodes[1].count(proto.PacketRequest, 3), "forwarded writes")
			}
		})
	}
}

func TestMemberRefusesLearnerWithoutKeysOnceThereAreSome(t *testing.T) {
	e := servingCluster(t, "vvvo")
	leader, observer := e.nodes[3], e.nodes[4]
	leader.wantAnswer(leader.put(), nil)
	observer.frozen = true
	leader.breakLink(4)
	leader.wantAnswer(leader.put(), nil)
	e.adjust = append(e.adjust, trioWithoutEtcd(4))
	e.add(4).DelayElection(tickTime)
	e.settle()
	leader.wantDrop(4, "it cannot apply transactions of the etcd API")
	leader.wantAnswer(leader.put(), nil)
}

// trioWithMaster returns an ensemble whose observer 4 learns from the follower 1.
func trioWithMaster(t *testing.T, adjust ...func(*nodeOptions)) *cluster {
	t.Helper()
	return servingCluster(t, "vvvo", append(adjust, func(o *nodeOptions) {
		if o.ID != 2 {
			o.ObserverCache = 1 << 20
		}
		if o.ID == 4 {
			o.master, o.replica.Etcd = 1, false
		}
	})...)
}

func TestMemberServesObserversAsFollower(t *testing.T) {
	e := trioWithMaster(t)
	master, observer := e.nodes[1], e.nodes[4]
	for id, n := range e.nodes {
		assert.Equal(t, id == 1, n.ServesObservers(), fmt.Sprint("ServesObservers of ", id))
	}
	assert.Equal(t, zab.LearnerCounts{Learners: 1, SyncedObservers: 1}, master.LearnerCounts(),
		"learners")

	c := observer.connect()
	for range 25 { // longer than the timeout of the session
		e.pass(tickTime)
		observer.do(func() { observer.r.Touch(c, e.now) })
	}
	assert.False(t, observer.hasClosed(c), "the observer's client is closed")
	assert.True(t, master.count(proto.PacketRenew, 4) > 0, "it gets leases")
	e.wantNoEnd(1, 2, 3, 4)

	observer.frozen = true
	e.wantAfter("drops a silent observer", 4*tickTime, 6*tickTime,
		func() bool { return len(master.drops) > 0 })
	assert.Equal(t, 0, master.LearnerCounts().Learners, "learners afterwards")
}

func TestMemberKeepsLinkOnWhichLargePacketArrives(t *testing.T) {
	e := servingCluster(t, "vvv", withoutHeartbeats(1, 2, 3))
	leader, follower := e.nodes[3], e.nodes[2]
	cutBetween(e.linkCut, 2, 3)
	for range 8 {
		e.pass(tickTime)
		leader.do(func() { leader.Receiving(2) })
		follower.do(func() { follower.Receiving(3) })
	}
	assert.Equal(t, "[]", fmt.Sprint(leader.drops), "closed links")
	e.wantNoEnd(2)
	for range 6 {
		e.pass(tickTime)
		follower.do(func() { follower.Receiving(1) })
	}
	assert.True(t, follower.hasEnded(), "leaves when only another server sends")
}

func TestMemberKeepsLogForLearnerThatFallsBehind(t *testing.T) {
	for name, link := range map[string]route{"leader": {3, 2}, "observer master": {1, 4}} {
		t.Run(name, func(t *testing.T) {
			e := trioWithMaster(t, func(o *nodeOptions) { o.SendWindow, o.LogSync = 1<<20, true })
			server := e.nodes[link.from]
			server.connect()
			_, needed := server.NeededLog()
			assert.False(t, needed, "needs the log while all keep up")
			assert.True(t, server.BytesInMemory() > 0, "has bytes in memory")
			assert.Zero(t, e.nodes[2].BytesInMemory(), "bytes without learners")

			cutBetween(e.linkCut, link.from, link.to)
			last := server.r.Applied()
			server.do(func() { server.Congested(link.to) })
			server.connect()
			if after, ok := server.NeededLog(); !ok || after > last {
				t.Errorf("got the needed log %v, %v; want that after %v", after, ok, last)
			}
		})
	}
}

// trioQuestions are the calls that the leader answers without a transaction.
var trioQuestions = []replica.CallKind{replica.ReadIndex, replica.Renew, replica.Remaining}

func TestMemberConfirmsItsLeadershipBeforeAnswers(t *testing.T) {
	for _, kind := range trioQuestions {
		for _, c := range []struct {
			kinds    string
			caller   proto.ServerID
			answered bool
		}{
			{"vvv", 1, true}, // the question shows that a quorum follows
			{"vvv", 3, false},
			{"vvvvv", 1, false},
			{"vvvo", 4, false},
		} {
			e := servingCluster(t, c.kinds)
			n := e.nodes[c.caller]
			n.wantAnswer(n.propose(&pb.LeaseGrantRequest{ID: 7, TTL: 60}), nil)
			e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
				return p.Type != proto.PacketPing
			}
			call := n.call(replica.Call{Kind: kind, Lease: 7})
			what := fmt.Sprintf("%s, call %d on %d: answered without pings", c.kinds, kind, n.id)
			assert.Equal(t, c.answered, slices.Contains(n.calls, call), what)
			if leader := e.nodes[n.Leader()]; !c.answered {
				leader.do(leader.ResignForDisk)
				n.wantAnswer(call, mvcc.ErrFenced)
			}
		}
	}
}

// spoil writes a key, of which the given servers get other values than the rest, each its own if
// apart is set.
func (e *cluster) spoil(apart bool, ids ...proto.ServerID) {
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		if value := "bad value"; slices.Contains(ids, to) {
			if apart {
				value = fmt.Sprint("value of", to)
			}
			p.Data = bytes.ReplaceAll(p.Data, []byte("the value"), []byte(value))
		}
		return true
	}
	e.nodes[e.nodes[1].Leader()].put()
	e.filter = nil
}

func (e *cluster) wantKeys(want replica.ComparisonResult, ids ...proto.ServerID) {
	e.t.Helper()
	for _, id := range ids {
		assert.Equal(e.t, want, e.nodes[id].KeyComparison(),
			fmt.Sprint("key comparison of server ", id))
	}
}

func TestMemberReplacesKeysThatNoQuorumShares(t *testing.T) {
	for name, c := range map[string]struct {
		spoiled []proto.ServerID
		wrong   proto.ServerID
	}{
		"a follower":  {[]proto.ServerID{1}, 1},
		"an observer": {[]proto.ServerID{4}, 4},
		"the leader":  {[]proto.ServerID{1, 2, 4}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			e := servingCluster(t, "vvvo")
			e.spoil(false, c.spoiled...)
			want := e.nodes[2].r.Etcd().Digest()
			e.wantAfter("the role ends", tickTime, tickTime, e.nodes[c.wrong].hasEnded)
			if c.wrong == 3 {
				e.pass(tickTime)
			}
			for id, n := range e.nodes {
				assert.Equal(t, want, n.r.Etcd().Digest(), fmt.Sprint("digest of server ", id))
			}
			e.wantKeys(replica.KeysEqual, 1, 2, 3, 4)
		})
	}
}

func TestMemberServesNoKeysWhileTheyAreDisputed(t *testing.T) {
	e := servingCluster(t, "vvvo")
	e.spoil(true, 1, 2)
	e.pass(tickTime)
	e.wantKeys(replica.KeysDisputed, 1, 2, 3, 4)
	e.wantNoEnd(1, 2, 3, 4)
	assert.Equal(t, 1, e.nodes[1].count(proto.PacketAvoidLeading, 3), "wishes not to lead")
	e.nodes[1].breakLink(3)
	const keyState = 68
	unchecked := proto.Ask{Kind: keyState, Value: int64(replica.KeysUnchecked)}
	p := proto.QuorumPacket{Type: proto.PacketAsk, Zxid: -1, Data: unchecked.Append(nil)}
	e.nodes[1].do(func() { e.nodes[1].Recv(3, p) }) // a new comparison does not end the doubt
	for _, n := range []*node{e.nodes[1], e.nodes[3]} {
		n.wantAnswer(n.put(), mvcc.ErrKeysDiffer)
		for _, kind := range trioQuestions {
			n.wantAnswer(n.call(replica.Call{Kind: kind}), mvcc.ErrKeysDiffer)
		}
		n.wantAnswer(n.call(replica.Call{Kind: replica.ClientURLs}), nil)
		n.wantAnswer(n.call(replica.Call{Kind: replica.ReadIndex, ForTree: true}), nil)
	}
	leader := e.nodes[3]
	leader.sent = nil
	leader.do(func() { leader.Recv(1, extension.AskPacket(proto.Ask{Kind: replica.Remaining, ID: 9})) })
	assert.Zero(t, leader.count(proto.PacketAsk, 1), "responses to a learner's call that has failed")

	e.nodes[4].frozen = true
	emptied := e.add(4)
	e.settle()
	assert.True(t, emptied.RefusesKeys(), "RefusesKeys")
	assert.Equal(t, fmt.Sprint([]error{replica.ErrUncheckedKeys}), fmt.Sprint(emptied.refusals),
		"refusals")
	e.wantAfter("asks again", 5*tickTime, 5*tickTime,
		func() bool { return len(emptied.refusals) > 1 })
}

func TestMemberHoldsCallsUntilItsKeysAreChecked(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	assert.Equal(t, replica.KeysEqual, n.KeyComparison(), "key comparison")
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		return to != 1 || p.Type != proto.PacketAsk
	}
	n.breakLink(3)
	e.wantKeys(replica.KeysUnchecked, 1)
	first := n.put()
	n.breakLink(3)
	n.wantAnswer(first, mvcc.ErrNoLeader)
	second := n.put()
	assert.False(t, slices.Contains(n.calls, second), "answered before the check")
	e.filter = nil
	e.pass(tickTime)
	n.wantAnswer(second, nil)
}

func TestMemberKeepsDoubtAboutKeysAcrossRestart(t *testing.T) {
	e := stoppedCluster(t, "vvv", func(o *nodeOptions) { o.disk.KeysDiffer = o.ID == 1 })
	n := e.add(1)
	e.wantKeys(replica.KeysDisputed, 1)
	n.wantAnswer(n.put(), mvcc.ErrKeysDiffer)
	e.add(2)
	e.add(3)
	e.pass(tickTime)
	e.wantKeys(replica.KeysEqual, 1, 2, 3)
}

func TestMemberIgnoresKeyReportsThatWereNotAskedFor(t *testing.T) {
	const otherDigest = 67
	report := proto.Ask{Kind: otherDigest, ID: int64(proto.MakeZxid(1, 0)), Value: 1}
	p := proto.QuorumPacket{Type: proto.PacketAsk, Zxid: -1, Data: report.Append(nil)}
	for _, without := range []proto.ServerID{1, 2} {
		e := servingCluster(t, "vv", trioWithoutEtcd(without))
		leader := e.nodes[2]
		leader.do(func() { leader.Recv(1, p) })
		e.pass(tickTime)
		e.wantKeys(replica.KeysEqual, 3-without)
		e.wantNoEnd(1, 2)
	}
}

func TestMemberExpiresNoLeaseWhileKeysAreDisputed(t *testing.T) {
	e := servingCluster(t, "vvv")
	leader := e.nodes[3]
	leader.wantAnswer(leader.propose(&pb.LeaseGrantRequest{ID: 7, TTL: 5}), nil)
	e.spoil(true, 1, 2)
	e.pass(5 * tickTime)
	assert.Equal(t, 1, leader.r.Etcd().NumLeases(), "leases")
}

func TestMemberDropsItsObserversBeforeEtcdTransaction(t *testing.T) {
	e := trioWithMaster(t, func(o *nodeOptions) { o.replica.AllEtcd = true })
	master := e.nodes[1]
	e.nodes[4].frozen = true
	master.sent = nil
	master.wantAnswer(master.put(), nil)
	master.wantDrop(4, "it cannot apply transactions of the etcd API")
	assert.Equal(t, 0, master.count(proto.PacketInform, 4), "transactions sent to it")
}

func TestMemberSendsObserversWithKeysToTheLeader(t *testing.T) {
	e := trioWithMaster(t)
	e.nodes[4].frozen = true
	e.adjust = append(e.adjust, trioWithoutEtcd())
	e.add(4).DelayElection(tickTime)
	e.settle()
	e.nodes[1].wantDrop(4, "etcd API")
}

func TestMemberPassesOnRenewalsOnlyOfItsObservers(t *testing.T) {
	e := trioWithMaster(t)
	master := e.nodes[1]
	for server, want := range map[proto.ServerID]int{4: 1, 5: 0} {
		renewal := proto.Renewal{Server: server, ID: 1}
		p := proto.QuorumPacket{Type: proto.PacketRenew, Zxid: -1, Data: renewal.Append(nil)}
		master.sent = nil
		master.do(func() { master.Recv(4, p) })
		assert.Equal(t, want, master.count(proto.PacketRenew, 3), "requests passed on")
		assert.Equal(t, want, master.count(proto.PacketRenew, server), "answers passed on")
	}
}

func TestMemberRefusesSnapshotThatLacksItsKeys(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	n.wantAnswer(n.put(), nil)
	n.do(func() {
		err := n.SnapshotLoaded(n.NewLoader(), n.r.Applied())
		if want := "has no etcd key space"; !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	})
}

func TestMemberRefusesSnapshotWithWrongDigest(t *testing.T) {
	e := servingCluster(t, "vvv", func(o *nodeOptions) { o.replica.StrictDigest = true })
	n, z := e.nodes[1], proto.MakeZxid(1, 5)
	loader := n.NewLoader()
	var tree bytes.Buffer
	require.NoError(e.t, storage.EncodeSnapshot(&tree, n.r.Image()))
	require.NoError(e.t, storage.DecodeSnapshot(&tree, loader))
	loader.SetDigest(z, proto.DigestVersion, 12345)
	n.do(func() {
		assert.True(t,
			n.SnapshotLoaded(loader, z) != nil,
			"refused")
	})
	e.wantNoEnd(1)
}

func TestMemberWaitsForSnapshotWhileItsDiskAdvances(t *testing.T) {
	for _, advances := range []bool{false, true} {
		e := stoppedCluster(t, "vvo", withoutHeartbeats(1, 2, 3), func(o *nodeOptions) {
			o.SnapSync, o.SendWindow = true, 1<<20
		})
		e.add(1)
		e.add(2)
		e.pass(tickTime)
		n := e.add(3)
		e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
			n.diskHangs = n.diskHangs || (to == 3 && p.Type == proto.PacketSnap)
			return true
		}
		for range 12 {
			e.pass(tickTime)
			if advances {
				n.do(n.DiskWriteAdvanced)
			}
		}
		assert.Equal(t, !advances, n.hasEnded(), "has given up")
	}
}

func TestMemberTakesCommittedKeysWhileItCatchesUp(t *testing.T) {
	e := servingCluster(t, "vvv")
	n, leader := e.nodes[1], e.nodes[3]
	leader.put()
	n.DelayElection(100)
	n.breakLink(3)
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		return p.Type != proto.PacketUpToDate
	}
	leader.put()
	e.pass(100)
	assert.False(t, n.Serving(), "Serving")
	assert.False(t, n.ReceiveBufferFull(), "Full")
	assert.Equal(t, leader.r.Etcd().Revision(), n.r.Etcd().Revision(), "revision")
}
