package sim

import (
	"errors"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage/voting"
)

// This file has the steps of a server's loop (server/ensemble.go). It must be no kinder to the
// member than that loop: it calls nothing more often, and takes outputs only where a server does.

// input calls do, which passes an input to the member, and schedules runMember.
func (h *Host) input(do func()) {
	if h.paused {
		h.onResume = append(h.onResume, func() { h.input(do) })
	} else if h.advanceClock() {
		do()
		h.scheduleRun()
	}
}

// advanceClock passes the time to the member. It reports whether the process accepts an input now.
// The caller must have checked that it is not paused, and must call [Host.scheduleRun] after the
// input.
func (h *Host) advanceClock() bool {
	if !h.up || h.m == nil {
		return false
	}
	h.m.Advance(h.clock())
	return true
}

// scheduleRun schedules a call of runMember.
func (h *Host) scheduleRun() {
	h.checkNoOutputs()
	if !h.runScheduled {
		h.runScheduled = true
		h.w.after(Time(h.w.intn(int(h.w.o.Turn)+1)), h.scheduledRun)
	}
}

// runMember carries out the member's outputs until there are no more.
func (h *Host) runMember() {
	h.runScheduled = false
	h.m.Advance(h.clock())
	if h.w.o.SlowFailover&(1<<h.id) == 0 && h.mono() >= h.touchedAt+replica.TouchInterval {
		h.touchSessions()
	}
	h.askOracle()
	h.checkNoOutputs()
	h.inputConfig = h.m.Config()
	wake, err := h.m.Run(memberIO{h})
	if err == nil {
		err = h.m.CheckInvariants()
	}
	switch {
	case errors.Is(err, errHostEnded), h.w.failure != "":
		return
	case err != nil:
		h.w.recordFailure("server %d: %v", h.id, err)
		return
	}
	if h.m.KeyComparison().Differs() && !h.w.keysMayDiffer {
		h.w.recordFailure("server %d has found that its etcd keys differ", h.id)
	}
	if h.m.TreeComparison().Differs() && !h.w.treesMayDiffer {
		h.w.recordFailure("server %d has found that its tree differs", h.id)
	}
	h.wake(wake)
	if h.rep.HasReadyRequests() {
		h.withOutputs(h.rep.AnswerReadyRequests)
	}
	h.answerEtcd()
	h.checkNothingIsOwed()
	if h.rep.MustSweep() {
		h.rep.RemoveClosedWatches()
		h.scheduleRun()
	}
	if v := h.m.VotingRecord(); v != h.voting {
		h.voting = v
		if !h.handleDiskError(voting.Save(h.store, v)) {
			return
		}
	}
	h.write()
	h.w.check.checkLooking(h)
	h.w.check.checkProposedConfig(h)
}

// deliver lets the member apply transactions one at a time, so that the checkers see each state.
func (h *Host) deliver() {
	for more := true; more; {
		before, early := h.rep.Applied(), h.rep.Counts().EarlyCommits
		var err error
		h.checkNoOutputs()
		more, err = h.m.Deliver(1)
		if err != nil {
			h.w.recordFailure("server %d: deliver: %v", h.id, err)
			return
		}
		if h.rep.Applied() != before {
			h.w.check.checkApplied(h, before)
			h.w.etcd.checkState(h)
		}
		if h.rep.Counts().EarlyCommits > early {
			h.w.check.checkAppliedEarly(h)
		}
		h.storeEtcd()
		h.flush()
	}
	if h.w.oracleGrantedTo != 0 {
		h.w.resetOracleIfBothServe()
	}
	h.w.check.checkServing(h)
	h.recordService()
	if h.m.Serving() && !h.isForeign() {
		h.lost, h.keysChanged = false, false
	}
	h.snapshot()
}

// wake schedules the member's next tick.
func (h *Host) wake(at proto.Millis) {
	h.wakeAt = at
	if at != 0 && (h.alarm == 0 || at < h.alarm) {
		h.setAlarm()
	}
}

// setAlarm schedules a check of wakeAt. If wakeAt is later by then, it schedules another check. So
// many changes of wakeAt need only one event.
func (h *Host) setAlarm() {
	at := h.wakeAt
	h.alarm = at
	h.later(h.until(at), func() {
		switch {
		case h.alarm != at: // an earlier check was scheduled since
		case h.wakeAt == 0:
			h.alarm = 0
		case h.mono() < h.wakeAt:
			h.setAlarm()
		default:
			h.alarm = 0
			h.input(func() {})
		}
	})
}

// flush sends the replica's replies and events to clients.
func (h *Host) flush() {
	outs, buf := h.rep.Outputs()
	sendOutputs(outs, buf)
	overwrite(buf)
	h.rep.LendBuffer(buf[:0])
	h.sendEtcdEvents()
}

// withOutputs runs a step for which a server holds the state lock, and sends its outputs.
func (h *Host) withOutputs(step func()) {
	h.checkNoOutputs()
	step()
	h.flush()
}

// checkNoOutputs fails if a step has made outputs that a server does not take. The next iteration
// of its loop would drop them.
func (h *Host) checkNoOutputs() {
	if !h.up {
		return
	}
	if outs, _ := h.rep.Outputs(); len(outs) > 0 {
		h.w.recordFailure("server %d has made an output where a server takes none: %+v",
			h.id, outs[0])
	}
}

// scheduleTick lets the member check its sessions and leases at each tick of the loop.
func (h *Host) scheduleTick() {
	h.later(Time(replica.TickInterval(h.w.o.Tick))*Millisecond, func() {
		h.input(func() {
			h.touchSessions()
			h.withOutputs(h.m.Tick)
		})
		h.scheduleTick()
	})
}
