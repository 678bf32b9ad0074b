package server

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
)

// writeFault interrupts writes in flight.
type writeFault struct {
	name   string
	closes bool // ZooKeeper clients may lose their connections
	happen func(r *writeRun)
}

var writeFaults = []writeFault{
	{"the same leader has committed them", true, func(r *writeRun) {
		r.commitUnseen()(loseLinkTo(r.leader))
	}},
	{"an earlier leader has committed them", false, func(r *writeRun) {
		resumeFollower := r.commitUnseen()
		r.leader.loop.do(resignRole)
		resumeFollower(loseLinkTo(r.leader))
	}},
	{"the same leader has not committed them yet", true, func(r *writeRun) {
		defer r.proposeOnly()()
		r.follower.loop.do(loseLinkTo(r.leader))
		r.findRoles()
	}},
	{"the same leader has not got them", true, func(r *writeRun) {
		r.forwardOnly()(loseLinkTo(r.follower))
	}},
	{"the same leader gets them late", true, func(r *writeRun) {
		resume := r.forwardOnly()
		r.follower.loop.do(loseLinkTo(r.leader))
		resume()
	}},
	{"an earlier leader has not got them", false, func(r *writeRun) {
		r.forwardOnly()(resignRole)
	}},
	{"only their own leader has logged them", false, func(r *writeRun) {
		r.replaceLeader(func() { r.write(r.leader) })
	}},
	{"the next leader has missed their proposals", false, func(r *writeRun) {
		r.write(r.third)
		r.write(r.follower)
		r.replaceLeader(func() { memnet.Sleep(memnet.Latency) })
	}},
	{"the next leader has them in flight", false, func(r *writeRun) {
		resume := r.forwardOnly()
		r.write(r.third)
		r.follower.loop.do(loseLinkTo(r.leader))
		r.third.loop.do(loseLinkTo(r.leader))
		r.stepUntil("another leader", r.hasOtherLeader)
		resume()
	}},
	{"the next leader has missed their commits", false, func(r *writeRun) {
		r.write(r.follower)
		r.write(r.leader)
		memnet.Sleep(memnet.Latency)
		r.replaceLeader(func() { memnet.Sleep(memnet.Latency) })
	}},
	{"the leader hands over", false, func(r *writeRun) {
		resumeFollower, resumeThird := r.follower.pauseLoop(r.t), r.third.pauseLoop(r.t)
		r.write(r.leader)
		transfer := &replica.Call{Transfer: &replica.Transfer{To: r.third.id()}}
		r.leader.loop.do(func(l loopState) { l.member.Call(transfer) })
		r.write(r.leader)
		r.write(r.third)
		resumeFollower()
		resumeThird()
		r.stepUntil("another leader", r.hasOtherLeader)
	}},
	{"their clients reconnect before an election", true, func(r *writeRun) {
		release := r.proposeOnly()
		resume := r.leader.pauseLoop(r.t)
		r.moveSessions(r.follower, r.follower)
		release()
		resume(resignRole)
	}},
	{"their clients move before an election", true, func(r *writeRun) {
		resumeLeader := r.forwardOnly()
		resumeFollower := r.follower.pauseLoop(r.t)
		resumeLeader(loseLinkTo(r.follower))
		r.moveSessions(r.follower, r.third)
		r.leader.loop.do(resignRole)
		resumeFollower()
	}},
}

// forwardOnly lets the follower send writes to a paused leader. That also gets the retries of
// earlier writes.
func (r *writeRun) forwardOnly() (resumeLeader func(...func(loopState))) {
	resumeLeader = r.leader.pauseLoop(r.t)
	r.write(r.follower)
	memnet.Sleep(retryPause)
	return resumeLeader
}

// proposeOnly lets the leader propose writes of the follower, which no other disk stores.
func (r *writeRun) proposeOnly() (releaseDisks func()) {
	leader, third := r.all[r.leader.id()-1], r.all[r.third.id()-1]
	releaseLeader, releaseThird := leader.logSyncs.Close(r.t), third.logSyncs.Close(r.t)
	goal := r.leader.Status().Proposed + writesInFlight
	r.forwardOnly()()
	r.stepUntil("the proposals", func() bool { return r.leader.Status().Proposed >= goal })
	memnet.Sleep(memnet.Latency)
	return func() { releaseLeader(); releaseThird() }
}

// commitUnseen lets the leader commit writes of the follower, whose loop is paused meanwhile.
func (r *writeRun) commitUnseen() (resumeFollower func(...func(loopState))) {
	goal := r.leader.Status().Revision + writesInFlight
	resumeLeader := r.forwardOnly()
	resumeFollower = r.follower.pauseLoop(r.t)
	resumeLeader()
	r.stepUntil("the commit", func() bool { return r.leader.Status().Revision >= goal })
	return resumeFollower
}

// replaceLeader makes the followers miss what the leader sends during unseen, and elect another.
func (r *writeRun) replaceLeader(unseen func()) {
	resumeFollower, resumeThird := r.follower.pauseLoop(r.t), r.third.pauseLoop(r.t)
	unseen()
	resumeLeader := r.leader.pauseLoop(r.t)
	resumeFollower(loseLinkTo(r.leader))
	resumeThird(loseLinkTo(r.leader))
	r.stepUntil("another leader", r.hasOtherLeader)
	resumeLeader()
}

func (r *writeRun) hasOtherLeader() bool {
	_, id := r.follower.Term()
	return id != proto.NoServer && id != r.leader.id()
}

// moveSessions lets the clients of one member connect to another, and write there.
func (r *writeRun) moveSessions(from, to *Server) {
	for _, c := range r.sessions {
		if c.server == from {
			c.moveTo(to)
		}
	}
	r.write(to)
	memnet.Sleep(20 * memnet.Latency)
}

// Each fault happens twice in a row.
func TestWritesThroughFaultsAreExecutedOnce(t *testing.T) {
	t.Parallel()
	for _, mode := range []ensembleMode{defaultMode, localMode, snapshotMode} {
		faults := writeFaults
		if mode == snapshotMode && level.Short() {
			faults = faults[1:2]
		}
		memnet.Run(t, mode.name, func(t *testing.T) {
			r := startWriteRun(t, mode)
			for _, f := range faults {
				r.try(f)
				r.try(f)
			}
		})
	}
}

// The second fault comes right after an election or a reconnection, and hits the retries.
func TestWritesThroughPairsOfFaultsAreExecutedOnce(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	for _, mode := range level.Cases([]ensembleMode{defaultMode, localMode, snapshotMode}, 1) {
		for _, first := range writeFaults {
			memnet.Run(t, mode.name+"/"+first.name, func(t *testing.T) {
				r := startWriteRun(t, mode)
				for _, second := range writeFaults {
					r.try(first, second)
				}
			})
		}
	}
}

// All quorum links break after each number of messages of the recovery from a fault.
func TestWritesThroughInterruptedRecoveryAreExecutedOnce(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	for _, mode := range level.Cases([]ensembleMode{localMode, defaultMode, snapshotMode}, 0) {
		for _, f := range writeFaults {
			memnet.Run(t, mode.name+"/"+f.name, func(t *testing.T) {
				r := startWriteRun(t, mode)
				for delay := time.Duration(0); delay < 20*memnet.Latency; delay += memnet.Latency {
					name := fmt.Sprint("links break after ", delay)
					r.try(writeFault{name, true, func(r *writeRun) {
						f.happen(r)
						memnet.Sleep(delay)
						for _, s := range r.all {
							memnet.Reset(s.env.Config.Quorum.Self().Addrs[0].Quorum)
						}
					}})
				}
			})
		}
	}
}

// renewalTime is how long a member may take to report a client's request to the leader. If an
// election comes first, the next leader renews the session.
const renewalTime = 150 * time.Millisecond

// idleLockHolders returns a session at each member. They have been silent since before an
// election, for most of their timeout, so all members know them as idle.
func (r *writeRun) idleLockHolders() (holders []*faultSession) {
	holders, r.bystanders = r.bystanders, nil
	memnet.Sleep(renewalTime)
	r.leader.loop.do(resignRole)
	r.findRoles()
	memnet.Sleep(shortSession * time.Millisecond * 3 / 4)
	return holders
}

// expectExpiry checks that silent sessions last for their timeout, but not much longer.
func (r *writeRun) expectExpiry(holders []*faultSession) {
	for _, c := range holders {
		timeout := time.Duration(c.session.Timeout) * time.Millisecond
		memnet.Sleep(time.Until(c.heardAt.Add(timeout)))
		assert.True(r.t, r.leader.exists(c.lock), "the session at %d has expired early",
			c.server.id())
	}
	memnet.Sleep(4 * time.Second) // the fault, the margin of a session lease, and a tick
	for _, c := range holders {
		assert.False(r.t, r.leader.exists(c.lock), "the session at %d is still alive",
			c.server.id())
	}
}

func TestSessionsLastForTheirTimeoutThroughFaults(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	for _, mode := range level.Cases([]ensembleMode{localMode, defaultMode, snapshotMode}, 0) {
		for _, f := range writeFaults {
			memnet.Run(t, mode.name+"/"+f.name, func(t *testing.T) {
				r := startWriteRun(t, mode)
				holders := r.idleLockHolders()
				for _, c := range holders {
					c.finish(proto.OpPing)
				}
				memnet.Sleep(renewalTime)
				r.try(f)
				r.expectExpiry(holders)
			})
		}
	}
}

// One member of the next quorum still takes the sessions to be idle.
func TestSessionsSurviveAMissedRenewal(t *testing.T) {
	t.Parallel()
	for _, leads := range []bool{true, false} {
		memnet.Run(t, fmt.Sprint("that member leads ", leads), func(t *testing.T) {
			r := startWriteRun(t, defaultMode)
			holders := r.idleLockHolders()
			if !leads { // the greater id wins
				r.follower, r.third = r.third, r.follower
			}
			unaware := r.third
			holders = slices.DeleteFunc(holders, func(c *faultSession) bool {
				return c.server == unaware
			})
			resumeUnaware := unaware.pauseLoop(t)
			for _, c := range holders {
				c.finish(proto.OpPing)
			}
			memnet.Sleep(renewalTime)
			r.leader.pauseLoop(t)
			resumeUnaware(loseLinkTo(r.leader))
			r.follower.loop.do(loseLinkTo(r.leader))
			r.leader = awaitLeaderAmong(t, r.all[unaware.id()-1], r.all[r.follower.id()-1]).Server
			require.Equal(t, leads, r.leader == unaware)
			r.expectExpiry(holders)
		})
	}
}

// Each leader is replaced long before the timeout has passed.
func TestOnlySilentSessionsExpireDuringFrequentElections(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		r := startWriteRun(t, defaultMode)
		silent := r.openLockHolder(r.follower)
		for second := 1; second <= 6; second++ {
			r.leader.loop.do(resignRole)
			r.findRoles()
			memnet.Sleep(time.Until(silent.heardAt.Add(time.Duration(second) * time.Second)))
			if second != 5 {
				assert.Equal(t, second <= 4, r.leader.exists(silent.lock), "alive after %d s",
					second)
			}
			for _, c := range r.bystanders {
				c.finish(proto.OpPing)
			}
		}
	})
}
