package failover

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/election"
	"zebu/proto"
	"zebu/replica/internal/learners"
	"zebu/replica/internal/parttest"
	"zebu/replica/internal/phase"
)

// checkUntil checks the disk every 100 ms, and returns the first action and its time.
func checkUntil(w *DiskWatch, f DiskFacts, end proto.Millis) (DiskAction, proto.Millis) {
	for ; f.Now <= end; f.Now += checkInterval {
		if action := w.Check(f); action != Stay {
			return action, f.Now
		}
	}
	return Stay, 0
}

func TestActionsForADiskThatHangs(t *testing.T) {
	follower := DiskFacts{Phase: phase.Serving, ElectionKeepsClients: true}
	for name, tt := range map[string]struct {
		facts   DiskFacts
		logFull bool
		want    DiskAction
		at      proto.Millis
	}{
		"follower":        {follower, false, Leave, 1700},
		"costly election": {facts: DiskFacts{Phase: phase.Serving, Leads: true}},
		"clients wait":    {DiskFacts{Phase: phase.Serving, Leads: true}, true, HandOver, 700},
		"new leader":      {DiskFacts{Phase: phase.Syncing, Leads: true}, false, Resign, 700},
	} {
		w := DiskWatch{SyncTimeout: 2000, LogFull: tt.logFull}
		tt.facts.Now, tt.facts.Behind = 100, true
		action, at := checkUntil(&w, tt.facts, 9000)
		assert.Equal(t, []any{tt.want, tt.at}, []any{action, at}, name)
		tt.facts.Durable++
		assert.Equal(t, []any{Stay, false}, []any{w.Check(tt.facts), w.Hangs()},
			name+", after a write")
	}
}

func TestLimitsFollowTheSpeedOfTheDisk(t *testing.T) {
	type times []proto.Millis
	follower := DiskFacts{Phase: phase.Serving, ElectionKeepsClients: true}
	leader := DiskFacts{Phase: phase.Serving, ElectionKeepsClients: true, Leads: true}
	for name, tt := range map[string]struct {
		facts   DiskFacts
		logFull bool
		writes  times
		actsAt  proto.Millis
	}{
		"one slow write":             {leader, false, times{800}, 7300},
		"a slow disk":                {leader, false, times{800, 800}, 9700},
		"one faster write":           {leader, false, times{800, 800, 1}, 9100},
		"a disk that is fast again":  {leader, false, times{800, 800, 30: 0}, 7300},
		"clients wait":               {follower, true, times{800, 800}, 3100},
		"before the leader drops it": {follower, false, times{2000, 2000}, 6700},
		"a very slow disk":           {leader, false, times{2200, 2200}, 13_900},
		"the upper bound":            {leader, false, times{60_000, 60_000}, 28_300},
		"a new leader":               {DiskFacts{Phase: phase.Syncing}, false, times{600, 600}, 2500},
	} {
		w := DiskWatch{SyncTimeout: 7000, LogFull: tt.logFull}
		for _, took := range tt.writes {
			w.BeginWrite(0)
			w.EndWrite(took)
		}
		tt.facts.Now, tt.facts.Behind = 100, true
		_, at := checkUntil(&w, tt.facts, 30_000)
		assert.Equal(t, tt.actsAt, at, name)
	}
}

func TestOnlyANewReasonEndsThePause(t *testing.T) {
	var a Avoidance
	a.Set(DiskFull, true)
	a.RecordAttempt(10, true)
	a.Set(DiskFull, true)
	assert.Equal(t, 10+transferBackoff, a.NextAttempt(), "same reason")
	a.Set(Stopping, true)
	assert.Zero(t, a.NextAttempt(), "new reason")
}

func TestFollowerLeavesALeadershipThatAVoterHasEnded(t *testing.T) {
	config := parttest.Config(t, 1, 1, 2, 3)
	el := election.New(election.Options{ID: 1, Committed: config, Heartbeats: true})
	m := NewMonitor(1, el)
	s := Status{Phase: phase.Serving, Leader: 3, Epoch: 5}
	m.RecordPhase(s.Phase, s.Leader, s.Epoch)
	hear := func(from proto.ServerID, epoch proto.Epoch) error {
		var h proto.Heartbeat
		h.Ended = proto.Leadership{Leader: 3, Epoch: epoch}
		m.HandleHeartbeat(from, &h, s)
		return m.CheckLeader(s)
	}
	assert.NoError(t, hear(2, 4), "an earlier leadership")
	assert.NoError(t, hear(9, 5), "from a server that is no voter")
	assert.Equal(t, errLeaderGone, hear(2, 5), "from a voter")
}

// Server 2 has elected server 1, and has exited before it could follow. Server 3 is ZooKeeper.
func TestNewLeaderDoesNotWaitForADissentingZooKeeper(t *testing.T) {
	for name, c := range map[string]struct {
		dissents        []bool
		linked, resigns bool
	}{
		"no vote":            {},
		"another vote":       {dissents: []bool{true}, resigns: true},
		"a corrected vote":   {dissents: []bool{true, false}},
		"joins nevertheless": {dissents: []bool{true}, linked: true},
	} {
		config := parttest.Config(t, 1, 1, 2, 3)
		el := election.New(election.Options{ID: 1, Committed: config, Heartbeats: true})
		el.Peers().Announced(2, true)
		el.Peers().Announced(3, false)
		m, s := NewMonitor(1, el), Status{Phase: phase.Syncing, Leader: 1}
		m.RecordPhase(s.Phase, s.Leader, s.Epoch)
		for _, dissents := range c.dissents {
			m.RecordVote(3, dissents)
		}
		var links learners.Links
		if c.linked {
			links.Up(3)
		}
		var err error
		for ; s.Now <= 1000 && err == nil; s.Now += election.HeartbeatInterval {
			el.Tick(s.Now)
			_, err = m.CheckFollowers(s, Followers{Links: &links})
		}
		assert.Equal(t, c.resigns, err != nil, name)
	}
}
