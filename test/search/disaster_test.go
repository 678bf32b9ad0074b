package search

import (
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/replica"
	"zebu/test/harness/level"
)

// stored: all serve a, which has written to the tree.
func stored(s *Script) {
	serving(s)
	s.Store(3)
}

// lagging: all are stopped. 1 lacks b. The copies have only a.
func lagging(s *Script) {
	stored(s)
	s.Copy()
	s.Stop(1)
	s.Write(3, 2)
	s.Stop(2, 3)
}

// leftOutside: 1 and 2 have been restored, and serve c. 3 stays outside with b.
func leftOutside(s *Script) {
	stored(s)
	s.Copy()
	for range 3 {
		s.Restart(1, 2, 3)
		s.Establish(3, 1, 2)
	}
	s.Write(3, 1, 2)
	s.Stop(1, 2, 3)
	s.Restore(1, 2)
	s.Start(1, 2)
	s.Write(2, 1)
	s.Start(3)
}

// lossAccepted: 1 and 2 serve c after an accepted loss. 3 is stopped, and has b.
func lossAccepted(s *Script) {
	lagging(s)
	s.Wipe(2)
	s.Start(1, 2)
	s.FollowAdvice()
	s.Write(1, 2)
}

// unusedPair: 1 and 2 have been wiped, and wait. 3 is stopped, and has a.
func unusedPair(s *Script) {
	stored(s)
	s.Stop(1, 2, 3)
	s.ExceedModel()
	s.Wipe(1, 2)
	s.Start(1, 2)
}

// grownFromOne: all are stopped. 1 has written a alone, and the others have been added since.
func grownFromOne(s *Script) {
	s.Stop(1, 2, 3)
	s.Configure(1)
	s.Start(1)
	s.Write(1)
	s.Store(1)
	s.Stop(1)
	s.ExceedModel()
	s.Configure(1, 2, 3)
}

// pair: the voters 1 and 2 serve a. The observer 3 has never run.
func pair(s *Script) {
	s.Stop(1, 2, 3)
	s.Configure(1, 2)
	s.Start(1, 2)
	s.Write(2, 1)
	s.Store(2)
}

// grownFromTwo: all are stopped. 3 has been added to that pair.
func grownFromTwo(s *Script) {
	pair(s)
	s.Stop(1, 2)
	s.Configure(1, 2, 3)
}

// laterDamage: 2 and 3 are empty, and wait. 1 is stopped and damaged, and 1,000 epochs ahead.
func laterDamage(s *Script) {
	lossAccepted(s)
	s.state.record.committed = 0
	s.take(step{kind: stepDamage, node: nodeOf(1)})
	s.Wipe(2, 3)
	s.Start(2, 3)
}

func TestDisasters(t *testing.T) {
	events := 1
	if level.Long() {
		events = 3
	}
	for name, prepare := range map[string]func(*Script){
		"lagging":       lagging,
		"lagging-up":    func(s *Script) { lagging(s); s.Start(1) },
		"left-outside":  leftOutside,
		"loss-accepted": lossAccepted,
		"unused-pair":   unusedPair,
		"later-damage":  laterDamage,
		"grown":         grownFromOne,
		"pair":          pair,
	} {
		t.Run(name, func(t *testing.T) {
			states, err := Disaster{events, prepare}.Run()
			require.NoError(t, err)
			t.Logf("%d states", states)
		})
	}
}

// unusedSnapshot: 1 and 2 have never had data, and 2 leads with an empty snapshot. 3 is stopped,
// and has been given a directory with a.
func unusedSnapshot(s *Script) {
	stored(s)
	s.Copy()
	s.Stop(1, 2, 3)
	s.ExceedModel()
	s.state.record.committed = 0
	s.Wipe(1, 2, 3)
	s.Start(1, 3, 2)
	s.Stop(1, 2, 3)
	s.Start(1, 2)
	s.Restore(3)
}

func TestDataReturnsToService(t *testing.T) {
	for name, prepare := range map[string]func(*Script){
		"unused pair, and data without a voters file": func(s *Script) {
			unusedPair(s)
			d := s.world.server(&s.state, nodeOf(3)).disk
			d.voting = replica.VotingRecord{Missing: true}
			s.world.setDisk(&s.state, nodeOf(3), d)
			s.Start(3)
		},
		"unused leader with a snapshot": func(s *Script) {
			unusedSnapshot(s)
			s.Start(3)
			s.FollowAdvice()
		},
		"one of two is corrupt": func(s *Script) {
			pair(s)
			s.take(step{kind: stepDamage, node: nodeOf(2)})
			s.Start(2)
			s.FollowAdvice()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, s, err := Search{Order: VotesOnly, Prepare: prepare}.prepare()
			require.NoError(t, err)
			require.NoError(t, w.checkOneHistory(&s, s.record.acknowledged), w.describe(&s))
		})
	}
}
