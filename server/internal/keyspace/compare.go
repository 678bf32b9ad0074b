package keyspace

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"zebu/internal/monitor/status"
	"zebu/mvcc"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/storage/datadir"
	"zebu/storage/replicastore"
)

// The member compares its etcd keys with the others (package keycheck). This file carries out
// the result: it stops serving keys, records that on disk, and tells the operator.

// Keys in [env.Problems].
const (
	keysDiffer  = "etcd keys differ"
	keysKept    = "etcd keys kept"
	keysRefused = "etcd keys refused"
)

// ErrNoBackup is the answer to a backup of keys that differ.
var ErrNoBackup = errors.New(status.KeysDiffer + " between the members, so this server refuses " +
	"backups: see 'zebu status'")

// comparison is what the member last said about its keys. Only the loop uses it.
type comparison struct {
	state   replica.ComparisonResult
	of      *replicastore.OpenKeys
	refuses bool // the member refuses its leader's snapshot
}

// Differs reports whether this server must not serve its keys. s may be nil.
func (s *Service) Differs() bool { return s != nil && s.differs.Load() }

// SetKeyState acts on the result of the member's comparison. Only the loop calls it. If it returns
// a function, the log writer must call that before it installs a later snapshot. s may be nil.
func (s *Service) SetKeyState(state replica.ComparisonResult, refuses bool) (save func() error) {
	if s == nil {
		return nil
	}
	last, current := &s.compared, s.current
	if refuses != last.refuses {
		last.refuses = refuses
		s.reportRefusal(refuses)
	}
	if current == nil || (state == last.state && current == last.of) {
		return nil
	}
	replaced := last.of != nil && current != last.of
	last.state, last.of = state, current
	differs := state.Differs()
	differed := s.differs.Swap(differs)
	if differs != differed && !replaced {
		save = func() error { return s.keys.SetDiffers(current, differs) }
	}
	switch {
	case differs:
		s.EndStreams(mvcc.ErrKeysDiffer)
		problem := s.differProblem(state, current.Store)
		s.env.Problems.Set(keysDiffer, problem)
		s.env.Log.Error("this server does not serve etcd keys", zap.String("problem", problem))
	case differed:
		s.env.Problems.Set(keysDiffer, "")
		s.env.Log.Info("etcd key mismatch cleared",
			zap.Bool("replaced", replaced))
		env.Signal(s.findKept)
	}
	return save
}

// differProblem describes a member that does not serve its keys.
func (s *Service) differProblem(state replica.ComparisonResult, store *mvcc.Store) string {
	own := fmt.Sprintf("(it has revision %d, digest %016x)", store.Revision(), store.Digest())
	if state == replica.KeysWrong {
		return status.KeysDiffer + " between this server and a quorum " + own + ". It will not " +
			"serve them or lead until it has resynced from the quorum. Its old files are retained."
	}
	return status.KeysDiffer + " between the members " + own + ", and no quorum of voters is " +
		"known to share one state. It does not serve or replace them. " + chooseAdvice
}

const chooseAdvice = "Start the missing voters that still have their data, and upgrade those " +
	"that are too old to compare. If that is not enough, choose one member: stop all members, " +
	"run 'zebu recover --accept-loss' on the chosen one, start that one first, and then the " +
	"others one by one. See docs/recovery.md."

// reportRefusal reports whether this server refuses its leader's snapshot.
func (s *Service) reportRefusal(refuses bool) {
	problem := ""
	if refuses {
		problem = "it cannot join, because it needs a snapshot: " +
			replica.ErrUncheckedKeys.Error() + ". " + chooseAdvice
		s.env.Log.Error("this server refuses the leader's snapshot", zap.String("problem", problem))
	}
	s.env.Problems.Set(keysRefused, problem)
}

// reportKeptLoop reports key spaces that differed and were replaced, until the operator has removed
// them. The repair itself is over too soon for anyone to notice it.
func (s *Service) reportKeptLoop() {
	for {
		var again <-chan time.Time
		problem := ""
		// A member without usable keys reports that already.
		if kept, _ := s.keys.ReplacedDirs(); len(kept) > 0 {
			problem = "its etcd keys differed from those of a quorum or of the member that " +
				"accepted data loss, and were replaced. The old keys are in " +
				strings.Join(kept, " and ") + ". If data loss was accepted, they may contain " +
				"the only copy of some writes. Otherwise clients may have read wrong values. " +
				"When you no longer need them, run: " + datadir.PurgeKeptCommand(s.env.Config)
			again = time.After(time.Second)
		}
		changed := s.env.Problems.Set(keysKept, problem)
		if changed && problem != "" {
			s.env.Log.Warn("this server retains old etcd keys", zap.String("problem", problem))
		}
		select {
		case <-again:
		case <-s.findKept:
		case <-s.env.Stopped():
			return
		}
	}
}
