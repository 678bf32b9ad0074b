package delay

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/monitor/journal"
)

func newTracker() (*Tracker, *journal.Journal) {
	c, j := &conf.Config{}, journal.NewJournal(zap.NewNop())
	c.Log.FsyncWarn = time.Second
	return NewTracker(c, j), j
}

func TestEachMomentCountsOnce(t *testing.T) {
	tr, _ := newTracker()
	tr.Add(LogDisk, 0, 1500)
	tr.Add(LogDisk, 1501, 2000)
	tr.Add(LogDisk, 2500, 2505) // too short
	tr.Add(Busy, 1000, 2200)
	tr.Begin(Election, 4000)
	stages := tr.Explain(nil, 500, 3000, Queue, Election, LogDisk, Busy)
	stages = tr.Explain(stages, 3000, 6000, tr.CommitStage(3000), Election, LogDisk, Busy)
	in := journal.Slow("x", "", stages)
	const want = "slow request: x took 5.5 s: 2.0 s waiting for a leader; 1.5 s waiting for " +
		"this server's transaction log disk; 1.0 s being logged and applied with other " +
		"writes; 800 ms queued behind other requests"
	assert.Equal(t, want, in.Text)
	assert.Equal(t, "election", in.Facts["stage"])
}

func TestPauseIsNoSlowDisk(t *testing.T) {
	tr, j := newTracker()
	tr.WatchForPauses(750, 0)
	tr.Begin(LogDisk, 100)
	tr.EndWrite(LogDisk, 5000, "the log", "dataLogDir")
	assert.Contains(t, tr.OwnFault(0, 5000), "was paused for about 5.0 s", "own fault")

	tr.Begin(LogDisk, 5000)
	tr.Running(5800)
	tr.Running(6600)
	tr.EndWrite(LogDisk, 7000, "the log", "dataLogDir")
	all := j.Latest(journal.Query{})
	require.Len(t, all, 2)
	assert.Equal(t, journal.Stall, all[0].Kind)
	assert.Equal(t, journal.SlowDisk, all[1].Kind)
	assert.EqualValues(t, 2000, all[1].Millis)
}

func TestMemberNamesDiskThatMakesRequestsSlow(t *testing.T) {
	c, j := conf.Default(), journal.NewJournal(zap.NewNop())
	c.Quorum.Standalone = false
	tr := NewTracker(c, j)
	for _, write := range []period{{0, 200}, {200, 500}, {500, 1200}, {1200, 3200}} {
		tr.Begin(LogDisk, write.from)
		tr.EndWrite(LogDisk, write.to, "the log", "dataLogDir")
	}
	all := j.Latest(journal.Query{})
	if len(all) != 2 || all[0].Millis != 300 || all[0].IsProblem() || !all[1].IsProblem() {
		t.Errorf("got %+v, want a routine write of 300 ms, and a problem", all)
	}
}
