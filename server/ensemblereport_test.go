package server

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"zebu/internal/monitor/metrics"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
	"zebu/test/harness/zoocfg"
)

// startMembers starts three participants and an observer and returns them by id.
func startMembers(t *testing.T) map[proto.ServerID]*Server {
	t.Helper()
	base := memnet.Ports(t, 12)
	base-- // the first id is 1
	lines := ""
	for id := 1; id <= 4; id++ {
		kind := "participant"
		if id == 4 {
			kind = "observer"
		}
		lines += fmt.Sprintf("server.%d=127.0.0.1:%d:%d:%s\n", id, base+id, base+4+id, kind)
	}
	members := map[proto.ServerID]*Server{}
	for id := 1; id <= 4; id++ {
		dir := t.TempDir()
		text := fmt.Sprintf(productionTimeouts+
			"dataDir=%s\nclientPort=%d\nclientPortAddress=127.0.0.1\n"+
			"maxSessionTimeout=120000\n4lw.commands.whitelist=*\nadmin.enableServer=false\n", dir, base+8+id) + lines
		if id == 4 {
			text += "peerType=observer\n"
		}
		cfg := zoocfg.LoadMember(t, dir, id, text)
		members[proto.ServerID(id)], _ = startWith(t, Options{Config: cfg, Log: zaptest.NewLogger(t).Named(fmt.Sprint(id))})
	}
	return members
}

func word(t *testing.T, s *Server, name string) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, s.Report().Run(&b, name))
	return b.String()
}

// TestMembersReport checks the reports of a leader, a follower and an observer.
func TestMembersReport(t *testing.T) {
	members := startMembers(t)
	byMode := map[status.Mode]*Server{}
	for id := proto.ServerID(1); id <= 4; id++ {
		c := dial(t, members[id])
		_, err := c.Create(fmt.Sprintf("/of-%d", id), nil, 0, open)
		require.NoError(t, err)
		byMode[members[id].Server().Mode] = members[id]
	}
	leader := byMode[status.Leader]
	for mode, s := range byMode {
		c := dial(t, s)
		_, err := c.Sync("/")
		require.NoError(t, err)
		srvr, mntr, config := word(t, s, "srvr"), word(t, s, "mntr"), word(t, s, "conf")
		assert.Contains(t, srvr, "Mode: "+string(mode)+"\n", "srvr")
		assert.Equal(t, mode == status.Leader, strings.Contains(srvr, "Proposal sizes"), "srvr")
		for text, of := range map[string]status.Mode{
			"zk_synced_followers\t2\n":               status.Leader,
			"zk_synced_observers\t1\n":               status.Leader,
			"zk_learners\t3\n":                       status.Leader,
			"zk_observer_master_id\t":                status.Observer,
			"zk_peer_state\tfollowing - broadcast\n": status.Follower,
			"zk_peer_state\tleading - broadcast\n":   status.Leader,
			"zk_peer_state\tobserving - broadcast\n": status.Observer,
		} {
			if strings.Contains(mntr, text) != (mode == of) {
				t.Errorf("mntr of the %s, %q: %v; want %v", mode, text, mode != of, mode == of)
			}
		}
		assert.Contains(t, mntr, "zk_quorum_size\t3\n")
		assert.Regexp(t, `:observer\nversion=0$`, config)
		if e := s.Ensemble(); members[e.Leader] != leader || e.Voting() != (mode != status.Observer) {
			t.Errorf("the %s reports %d as leader, "+
				"want the real one, and only an observer not to vote", mode, e.Leader)
		}
		if got, want := s.clients.RequestLimit(), map[bool]int64{false: 500, true: 1000}[mode == status.Observer]; got != want {
			t.Errorf("the %s's part of globalOutstandingLimit is %d, want %d", mode, got, want)
		}
	}
	checkLinks(t, byMode)
}

// checkLinks checks the counters that members keep for their links.
func checkLinks(t *testing.T, byMode map[status.Mode]*Server) {
	leader, follower, observer := byMode[status.Leader].env.Metrics, byMode[status.Follower].env.Metrics, byMode[status.Observer].env.Metrics
	// A server may update a metric after it has sent the reply.
	for name, count := range map[string]func() int64{
		"proposals":             leader.ProposalCount.Count,
		"commits":               leader.CommitCount.Count,
		"quorums":               leader.QuorumAckLatency.Count,
		"elections":             leader.ElectionTime.Count,
		"synchronisations":      follower.FollowerSyncTime.Count,
		"proposals received":    follower.LearnerProposalReceivedCount.Count,
		"commits received":      follower.LearnerCommitReceivedCount.Count,
		"requests forwarded":    follower.LearnerRequestProcessorQueueSize.Count,
		"informs":               observer.LearnerCommitReceivedCount.Count,
		"observer synchronised": observer.ObserverSyncTime.Count,
		"propagation":           observer.PropagationLatency.Count,
		"stage of the log":      follower.LogTime.Count,
		"stage of the quorum":   leader.QuorumTime.Count,
	} {
		wait.Until(t, name, func() bool { return count() > 0 })
	}
	assert.GreaterOrEqual(t, leader.DiffCount.Count()+leader.SnapCount.Count(), int64(3),
		"learners synchronised")
	wait.Until(t, "all voters acknowledge", func() bool {
		keys := ""
		leader.AckLatency.Each(func(key string, _ *metrics.Summary) { keys += key })
		return keys == "123"
	})
	s := byMode[status.Leader]
	links := s.Observers()
	if len(links) != 1 || links[0].ID != 4 || links[0].Sent == 0 || links[0].Requests == 0 || links[0].LastZxid == -1 {
		t.Errorf("observers: %+v, want observer 4 with traffic and a zxid", links)
	}
	s.ResetObservers()
	s.ResetServer()
	links = s.Observers()
	assert.Zero(t, links[0].Requests, "after a reset")
	assert.EqualValues(t, -1, s.Ensemble().Leading.Proposals.Last, "after a reset")
}

// TestStandaloneServerID checks that the conf command reports the id 0 for a standalone server, as
// in ZooKeeper, even if there is a file myid.
func TestStandaloneServerID(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.FourLetterWords = []string{"*"}
	cfg.Quorum.ServerID = 7
	s, stop := startServer(t, cfg)
	text := word(t, s, "conf")
	assert.Contains(t, text, "\nserverId=0\n")
	assert.NoError(t, stop())
}
