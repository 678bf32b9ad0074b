package zab

import (
	"errors"
	"fmt"
	"slices"

	"zebu/proto"
)

// A server whose etcd keys are damaged still has its whole history, so it votes, and its ACKEPOCH
// counts. It announces [proto.ExtLacksKeys], and its leader sends it a snapshot with good keys.
//
// Such a server wins the election if its history is the newest. It can neither serve nor send a
// snapshot, so it only passes its history on:
//
//  1. A quorum accepts its epoch as usual. So its history contains all committed transactions.
//  2. It synchronises the voters that have keys from its log. It does not enter the epoch itself.
//  3. Its role ends when one of them has acknowledged NEWLEADER. That voter now has a later
//     currentEpoch than all servers without keys, so it wins against them in the next election.
//
// This needs no further argument for safety. The others see a leader that has crashed before its
// own currentEpoch was durable, which can happen to any leader.

// Reasons why the role of a leader without keys ends.
var (
	errHistoryPassedOn = fmt.Errorf("%w: this server has no etcd keys, and has passed its "+
		"history to one that has them", ErrResigned)
	errNobodyWithKeys = errors.New("zab: this server has no etcd keys, and no voter that has them " +
		"can be synchronised from its logs")
)

func (l *Leader) lacksKeys() bool { return l.o.Extensions&proto.ExtLacksKeys != 0 }

// passHistoryOn is syncLearner for a leader without keys. Learners that could not lead get nothing.
// They stay connected, because the leader needs a quorum of followers until it has finished.
func (l *Leader) passHistoryOn(p *peer) {
	if !p.hasKeys || p.observer || !l.isCandidate(p) {
		return
	}
	if p.hasHistoryAt(l.o.Last) && !p.needsSnapshot {
		sendHistory(l, p, syncPlan{proto.PacketDiff, p.last}, l.o.Last)
		return
	}
	syncLearner(l, p)
}

// hasHistoryAt reports whether a learner's history equals the leader's at z. The leader must have
// no transaction after z up to the learner's last zxid.
//
// The two zxids can differ, because a snapshot from the start of an epoch is named after the epoch,
// and not after its last transaction. Only an established leader sends such a snapshot. So what it
// contains is committed, and every server has it that has entered this epoch or a later one.
func (p *peer) hasHistoryAt(z proto.Zxid) bool {
	if p.last < z {
		return isEpochStart(z) && p.currentEpoch >= z.Epoch()
	}
	return p.last == z || isEpochStart(p.last)
}

// isAtEpochStartOf reports whether a learner has entered the epoch that begins with the
// transaction first, and has logged nothing in it. It then has exactly the history before first.
func (p *peer) isAtEpochStartOf(first proto.Zxid) bool {
	hasEntered := p.currentEpoch > 0 && p.currentEpoch == first.Epoch()
	return hasEntered && isEpochStart(p.last) && first.Counter() == 1
}

// cannotPassHistoryOn reports whether a leader without keys has had a tick to find a voter that it
// can synchronise, and has none.
func (l *Leader) cannotPassHistoryOn() bool {
	if !l.lacksKeys() || l.phase != syncing || l.now < l.phaseSince+l.o.Timing.Tick {
		return false
	}
	mayTakeOver := func(p *peer) bool { return p.hasKeys && p.phase != epochAcked }
	return !slices.ContainsFunc(l.peers, mayTakeOver)
}
