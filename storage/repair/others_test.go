package repair

import (
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
	"zebu/replica"
	"zebu/storage/replicastore"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/transport"
)

// firstOfThree returns the configuration of server 1. Server n uses the port first+n-1.
func firstOfThree(t *testing.T, first int) *conf.Config {
	text := "version=500000000\n"
	for i := range 3 {
		text += fmt.Sprintf("server.%d=127.0.0.1:%d:%d\n", i+1, first+i, first+3+i)
	}
	cfg := conf.Default()
	cfg.Quorum.ServerID, cfg.Quorum.Config = 1, *must.Get(quorum.ParseConfig(text))(t)
	return cfg
}

// answerAs runs the election port of a member. Its last answer is repeated.
func answerAs(t *testing.T, cfg *conf.Config, id proto.ServerID, answers ...proto.Notification) {
	peers := transport.ElectionPeers(&cfg.Quorum.Config)
	mesh := must.Get(transport.StartMesh(t.Context(), transport.MeshOptions{
		ID:               id,
		Addrs:            peers[id-1].Addrs,
		BindTries:        1,
		HandshakeTimeout: time.Minute,
		ConnectTimeout:   time.Minute,
		Peers:            peers,
	}))(t)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		defer mesh.Close()
		for sent := 0; t.Context().Err() == nil; {
			select {
			case <-mesh.Wake():
			case <-t.Context().Done():
			}
			for _, event := range mesh.Events() {
				if question, ok := event.(transport.Received); ok {
					assert.Contains(t, question.Notification.Config, "version=0", "none adopts it")
					mesh.Send(question.From, &answers[min(sent, len(answers)-1)])
					sent++
				}
			}
		}
	})
}

// A member that is overlooked loses its later writes, or goes on to serve beside the new ensemble.
func TestRunningMembersAreFound(t *testing.T) {
	looks := proto.Notification{State: proto.Looking, Leader: 2, Zxid: oldZxid, Version: 2}
	leads := looks
	leads.State = proto.Leading
	memnet.Run(t, "by their latest answer", func(t *testing.T) {
		cfg := firstOfThree(t, memnet.Ports(t, 6))
		assert.Empty(t, must.Get(AskByElection(t.Context(), cfg))(t))
		looks.Config, leads.Config = cfg.Quorum.Config.String(), cfg.Quorum.Config.String()
		answerAs(t, cfg, 2, looks, looks, leads)
		answers := must.Get(AskByElection(t.Context(), cfg))(t)
		require.Len(t, answers, 1)
		assert.True(t, answers[0].Serves)
		ensemble := must.Get(FindByElection(t.Context(), cfg))(t)
		assert.Equal(t, []proto.ServerID{2}, ensemble.Serving.IDs())
	})
	memnet.Run(t, "or the question fails", func(t *testing.T) {
		cfg := firstOfThree(t, memnet.Ports(t, 6))
		answerAs(t, cfg, 1, proto.Notification{})
		_, err := AskByElection(t.Context(), cfg)
		assert.ErrorContains(t, err, "election port")
	})
	t.Run("by their peer URL", func(t *testing.T) {
		first := memnet.Ports(t, 6)
		for _, port := range []int{first, first + 2} {
			defer must.Get(net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)))(t).Close()
		}
		answers := must.Get(AskByConnecting(t.Context(), firstOfThree(t, first)))(t)
		assert.Equal(t, []recovery.Report{{ID: 3}}, answers)
	})
}

func TestWhichMembersServe(t *testing.T) {
	current, waits := proto.SenderRecovery{Exists: true}, proto.SenderHistory{Exists: true}
	serving := proto.SenderHistory{Exists: true, Serving: true}
	for _, c := range []struct {
		proto.Notification
		serves bool
	}{
		{proto.Notification{State: proto.Following, History: serving, Recovery: current}, true},
		{proto.Notification{State: proto.Leading, Recovery: current}, true},
		{proto.Notification{State: proto.Leading, History: waits, Recovery: current}, false},
		{proto.Notification{State: proto.Following, Recovery: current}, false},
		{proto.Notification{State: proto.Leading, History: waits}, true},
		{proto.Notification{State: proto.Following}, true},
		{proto.Notification{State: proto.Observing, History: serving}, true},
		{proto.Notification{State: proto.Looking}, false},
	} {
		assert.Equal(t, c.serves, reportFrom(2, &c.Notification).Serves, "%+v", c)
	}
}

// Zxids are compared only within a history, so a member in the wrong one cannot stop a recovery.
func TestReportHasTheMembersPosition(t *testing.T) {
	own := proto.Position{Origin: 7, Zxid: oldZxid}
	report := func(change func(*proto.Notification)) recovery.Report {
		n := proto.Notification{State: proto.Observing, Leader: proto.NoServer, Config: members}
		n.History = proto.SenderHistory{Exists: true, Origin: 9}
		n.Recovery = proto.SenderRecovery{Exists: true, Own: own, Epoch: 5}
		change(&n)
		return reportFrom(2, &n)
	}
	outside := report(func(*proto.Notification) {})
	assert.Equal(t, recovery.Branch(5), outside.Has.Origin)
	require.NotNil(t, outside.Quorum)
	assert.Equal(t, []proto.ServerID{2, 3}, outside.Quorum.Voters().IDs())
	for i, c := range []struct {
		want   recovery.Standing
		change func(*proto.Notification)
	}{
		{recovery.Damaged, func(n *proto.Notification) { n.State = proto.Looking }},
		{recovery.Damaged, func(n *proto.Notification) { n.Leader = 3 }},
		{recovery.Damaged, func(n *proto.Notification) { n.History.Exists = false }},
		{recovery.Intact, func(n *proto.Notification) { n.Recovery.Intact = true }},
		{recovery.BadKeys, func(n *proto.Notification) { n.Recovery.Standing = "badKeys" }},
	} {
		got := report(c.change)
		assert.Equal(t, c.want, got.Standing, i)
		assert.Equal(t, own, got.Has, i)
	}
	for _, text := range []string{"", "server.1"} {
		assert.Nil(t, report(func(n *proto.Notification) { n.Config = text }).Quorum, text)
	}
	wiped := report(func(n *proto.Notification) { n.Recovery.Own.Zxid = 0 })
	assert.Equal(t, recovery.Empty, wiped.Standing)
}

// stateAt returns the state of an intact server 1 that has accepted epoch 6.
func stateAt(t *testing.T, z proto.Zxid) *oldState {
	rep := replica.New(replica.Options{})
	if z > 0 {
		hdr := proto.TxnHeader{ClientID: 7, Zxid: z, Type: proto.OpCreateSession}
		require.NoError(t, rep.Replay(&hdr, proto.AppendInt32(nil, 1000)))
	}
	recovered := &replicastore.Recovered{Replica: rep, Disk: replica.Disk{AcceptedEpoch: 6}}
	return &oldState{Recovered: recovered, cfg: firstOfThree(t, 1)}
}

func TestOwnReport(t *testing.T) {
	type position = proto.Position
	const start = 6 << 32 // of an epoch
	basis := position{Origin: 3, Zxid: oldZxid - 1}
	recovered := func(s *oldState) {
		s.Replica.Tree().SetOrigin(start + 9)
		s.Replica.Tree().SetBasis(basis)
	}
	keysAt := func(revision int64) func(*oldState) {
		return func(s *oldState) { s.Keys = &replicastore.OpenKeys{Store: storeAt(t, revision)} }
	}
	for i, c := range []struct {
		applied proto.Zxid
		change  func(*oldState)
		want    recovery.Standing
		has     position
	}{
		{oldZxid, func(*oldState) {}, recovery.Intact, position{Zxid: oldZxid}},
		{0, func(*oldState) {}, recovery.Empty, position{}},
		{oldZxid, func(s *oldState) { s.Disk.VotingRecord.AwaitsHistory = true },
			recovery.Empty, position{Zxid: oldZxid}},
		{oldZxid, func(s *oldState) { s.Disk.KeysDiffer = true },
			recovery.BadKeys, position{Zxid: oldZxid}},
		{oldZxid, func(s *oldState) { s.BadKeys = &replicastore.KeysError{} },
			recovery.BadKeys, position{Zxid: oldZxid}},
		{oldZxid, func(s *oldState) {
			s.Damage, s.remains = "cut", &replicastore.Remains{Basis: position{Zxid: 8, LostKeys: true}}
		}, recovery.Damaged, position{Zxid: 8}},
		{oldZxid, func(s *oldState) { s.Disk.VotingRecord.OutsideIn = 5 },
			recovery.Outside, position{Origin: recovery.Branch(5), Zxid: oldZxid}},
		{start + 9, recovered, recovery.Recovered, basis},
		{start + 9, func(s *oldState) { recovered(s); s.Disk.VotingRecord.OutsideIn = 6 },
			recovery.Outside, basis},
		{start + 9, func(s *oldState) { recovered(s); s.Disk.AcceptedEpoch++ },
			recovery.Intact, position{Origin: start + 9, Zxid: start + 9}},
		{start, func(s *oldState) { s.Replica.Tree().SetOrigin(start) },
			recovery.Intact, position{Origin: start, Zxid: start}},
		{start, keysAt(1), recovery.New, position{}},
		{start, keysAt(2), recovery.Intact, position{Zxid: start}},
	} {
		s := stateAt(t, c.applied)
		c.change(s)
		assert.Equal(t, c.want, s.report().Standing, i)
		assert.Equal(t, c.has, s.report().Has, i)
	}

	s, create := stateAt(t, 0), proto.CreateTxn{Path: "/a", ACL: []proto.ACL{}, ParentCVersion: 1}
	hdr := proto.TxnHeader{Zxid: start, Type: proto.OpCreate}
	require.NoError(t, s.Replica.Replay(&hdr, create.Append(nil)))
	assert.Equal(t, recovery.Intact, s.report().Standing, "with a znode")
}

func storeAt(t *testing.T, revision int64) *mvcc.Store {
	store := must.Get(mvcc.Open(&mvcc.Memory{}, mvcc.Options{}))(t)
	for store.Revision() < revision {
		must.Get(store.Apply(store.Applied()+1, record(t, put("a", 0))))(t)
	}
	return store
}

func TestLossOfAuthenticationNeedsItsOwnConsent(t *testing.T) {
	for _, c := range []struct {
		remains                        replicastore.Remains
		othersHave, consent, isRefused bool
	}{
		{replicastore.Remains{}, false, false, false},
		{replicastore.Remains{}, true, false, true},
		{replicastore.Remains{HasAuth: true}, true, false, false},
		{replicastore.Remains{OpensAccess: true}, false, false, true},
		{replicastore.Remains{OpensAccess: true}, true, true, false},
	} {
		old := stateAt(t, oldZxid)
		old.Damage, old.remains = "cut", &c.remains
		j := job{Options: Options{AcceptLoss: true, AcceptAuthLoss: c.consent}, cfg: old.cfg}
		other := recovery.Report{ID: 2, Standing: recovery.Damaged, HasAuth: c.othersHave}
		if err := j.check(old, []recovery.Report{other}); c.isRefused {
			assert.ErrorContains(t, err, "--accept-auth-loss", "%+v", c)
		} else {
			assert.NoError(t, err, "%+v", c)
		}
	}
}

// 'zebu rejoin' wipes a member if the servers that are counted here form a quorum.
func TestOnlyTheLatestLeaderAndItsLearnersServe(t *testing.T) {
	vote := func(state proto.PeerState, leader proto.ServerID, e proto.Epoch) proto.Notification {
		return proto.Notification{State: state, Leader: leader, PeerEpoch: e, Config: members}
	}
	latest, unreadable := vote(proto.Leading, 3, 6), vote(proto.Leading, 8, 9)
	latest.History, unreadable.Config = proto.SenderHistory{Exists: true, Serving: true}, "server.1"
	answers := map[proto.ServerID]proto.Notification{
		2: vote(proto.Leading, 2, 5),
		3: latest,
		4: vote(proto.Following, 3, 6),
		5: vote(proto.Following, 2, 5),
		6: vote(proto.Looking, 6, 7),
		7: vote(proto.Leading, 9, 8),
		8: unreadable,
	}
	for range 100 { // a map has no order
		require.Equal(t, []proto.ServerID{3, 4}, servingEnsemble(answers).Serving.IDs())
	}
}
