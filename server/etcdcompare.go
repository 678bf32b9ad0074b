package server

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"zebu/mvcc"
	"zebu/replica"
	"zebu/status"
)

// The member compares its etcd keys with the others (replica/keycheck.go). This file carries out
// the result: it stops serving keys, records that on disk, and tells the operator.

// Keys in [problems].
const (
	keysDiffer  = "etcd keys differ"
	keysKept    = "etcd keys kept"
	keysRefused = "etcd keys refused"
)

var errKeysDiffer = errors.New(status.KeysDiffer + " between the members, so this server gives " +
	"no backup: see 'zebu status'")

// publishKeyState acts on a change of the member's key state.
func (e *ensemble) publishKeyState() {
	k, state := e.s.etcd, e.m.KeyState()
	if refuses := e.m.RefusesKeys(); refuses != e.refusesKeys {
		e.refusesKeys = refuses
		k.reportRefusal(refuses)
	}
	if k == nil || k.space == nil {
		return
	}
	if state == e.keyState && k.space == e.keyStateOf {
		return
	}
	space, replaced := k.space, e.keyStateOf != nil && k.space != e.keyStateOf
	e.keyState, e.keyStateOf = state, space
	differs := state.Differs()
	differed := k.differs.Swap(differs)
	if differs != differed && !replaced {
		// The log writer does this before it installs a snapshot that comes later.
		mark := func() error { return k.keys.SetDiffers(space.KeySpace, differs) }
		e.l.log.enqueueFunc(mark, func() error { return nil })
	}
	switch {
	case differs:
		k.endStreams(mvcc.ErrKeysDiffer)
		problem := k.differProblem(state, space.store)
		e.s.problems.set(keysDiffer, problem)
		e.s.log.Error("this server does not serve etcd keys", zap.String("problem", problem))
	case differed:
		e.s.problems.set(keysDiffer, "")
		e.s.log.Info("the etcd keys of this server are no longer known to differ",
			zap.Bool("replaced", replaced))
		signal(k.findKept)
	}
}

// differProblem describes a member that does not serve its keys.
func (e *etcd) differProblem(state replica.KeyState, store *mvcc.Store) string {
	own := fmt.Sprintf("(it has revision %d, digest %016x)", store.Revision(), store.Digest())
	if state == replica.KeysWrong {
		return status.KeysDiffer + " between this server and a quorum " + own + ". It does not " +
			"serve them, does not lead, and gets the quorum's keys. It keeps its own files."
	}
	return status.KeysDiffer + " between the members " + own + ", and no quorum of voters is " +
		"known to share one state. It does not serve or replace them. " + e.chooseAdvice()
}

func (e *etcd) chooseAdvice() string {
	return fmt.Sprintf("Start the missing voters that still have their data, and upgrade those "+
		"that are too old to compare. If that is not enough, choose one member: stop all, and on "+
		"each other one move %[1]s/etcd away and copy etcd and keysSynced from the chosen one into "+
		"%[1]s. See docs/recovery.md.", e.keys.Dir)
}

// reportRefusal reports whether this server refuses its leader's snapshot. e may be nil.
func (e *etcd) reportRefusal(refuses bool) {
	if e == nil {
		return
	}
	problem := ""
	if refuses {
		problem = "it cannot join, because it needs a snapshot: " +
			replica.ErrUncheckedKeys.Error() + ". " + e.chooseAdvice()
		e.s.log.Error("this server refuses the leader's snapshot", zap.String("problem", problem))
	}
	e.s.problems.set(keysRefused, problem)
}

// reportKeptLoop reports key spaces that differed and were replaced, until the operator has removed
// them. The repair itself is over too soon for anyone to notice it.
func (e *etcd) reportKeptLoop() {
	for {
		var again <-chan time.Time
		problem := ""
		// A member without usable keys reports that already.
		if kept, _ := e.keys.Kept(); len(kept) > 0 {
			problem = "its etcd keys differed from those of a quorum, and were replaced. Clients " +
				"may have read wrong values. The old keys are in " + strings.Join(kept, " and ") +
				": examine them as docs/recovery.md says, then remove that directory."
			again = time.After(time.Second)
		}
		if e.s.problems.set(keysKept, problem) && problem != "" {
			e.s.log.Warn("this server has kept old etcd keys", zap.String("problem", problem))
		}
		select {
		case <-again:
		case <-e.findKept:
		case <-e.s.stopped:
			return
		}
	}
}

// keysDiffer reports whether this server must not serve its etcd keys.
func (s *Server) keysDiffer() bool { return s.etcd != nil && s.etcd.differs.Load() }
