package search

import (
	"zebu/proto"
	"zebu/replica"
	"zebu/zab"
)

// The first states. Writes are named a, b, c and so on.

// serving: 3 leads the others, and all have a.
func serving(s *Script) {
	s.Establish(3, 1, 2)
	s.Write(3, 1, 2)
}

// leaderDown: 3 has crashed while c is on its way to 1. b is committed, and 2 lacks it. 2 has
// restarted, so its next round is older than that of 1.
func leaderDown(s *Script) {
	serving(s)
	s.Write(3, 1)
	s.Write(3)
	s.Stop(3)
	s.Restart(2)
}

// unequal: all have restarted. All have a, 1 and 3 have b, and only 1 has c.
func unequal(s *Script) {
	s.Establish(1, 2, 3)
	s.Write(1, 2, 3)
	s.Write(1, 3)
	s.Write(1)
	s.Restart(1, 2, 3)
}

// forked: 2 leads 1 in epoch 2 with a. 3 has restarted with b, which the others have never had.
func forked(s *Script) {
	serving(s)
	s.Write(3)
	s.Restart(1, 2, 3)
	s.Establish(2, 1)
}

// overtaken: all have restarted. 1 and 2 have a write of epoch 2, and 3 has one of epoch 1.
func overtaken(s *Script) {
	forked(s)
	s.Write(2, 1)
	s.Restart(1, 2)
}

// halfBegun: all have restarted. Only 3 has b. Only 2 has entered epoch 2, which lacks b.
func halfBegun(s *Script) {
	serving(s)
	s.Write(3)
	s.Restart(1, 2, 3)
	s.Interrupt(2, 1, zab.EnterEpoch)
}

// laterEpoch: 2 leads 1 in epoch 2. 3 has accepted epoch 3, which has never begun.
func laterEpoch(s *Script) {
	serving(s)
	s.Restart(1, 2, 3)
	s.Interrupt(3, 1, zab.AcceptEpoch)
	s.Interrupt(3, 1, zab.AcceptEpoch)
	s.Establish(2, 1)
}

// laggardAlone: 3 leads 1, and both have b. 2 lacks it, and has restarted as the only voter.
func laggardAlone(s *Script) {
	serving(s)
	s.Write(3, 1)
	s.EditLines(2, 2)
}

// halfShrunk: all have a, and have restarted. Now 1 has the voters 1 and 3, and 2 only itself.
func halfShrunk(s *Script) {
	serving(s)
	s.Restart(3)
	s.EditLines(1, 1, 3)
	s.EditLines(2, 2)
}

// halfLost: all are stopped. 3 has half of the weight, and was lost with a. 1 has been recovered,
// and has written b. 2 has been wiped.
func halfLost(s *Script) {
	s.Stop(1, 2, 3)
	s.Weigh(3)
	s.Start(1, 2, 3)
	s.Write(3, 1, 2)
	s.Store(3)
	s.Stop(1, 2, 3)
	s.Recover(1)
	s.Write(1)
	s.Stop(1)
	s.Wipe(2)
}

// growing: 1 has written a as a standalone server, and has been elected by 2. 3 has never run.
func growing(s *Script) {
	s.Stop(1, 2, 3)
	s.RunStandalone(1)
	s.take(step{kind: stepStart, node: nodeOf(1)})
	s.take(step{kind: stepStart, node: nodeOf(2)})
	s.assign(1, []proto.ServerID{2})
}

// halfGrown: all are stopped. Of these, only 2 has entered the first epoch.
func halfGrown(s *Script) {
	growing(s)
	for s.err == nil && s.world.server(&s.state, nodeOf(2)).disk.current == 0 {
		st, _ := s.next(1, 2)
		s.take(st)
	}
	s.Stop(1, 2)
}

// named is a search with a name, and the known bugs that it must find.
type named struct {
	Search
	name  string
	finds []string
}

func search(name string, order Order, prepare func(*Script), b Bounds, finds ...string) named {
	return named{Search{Order: order, Bounds: b, Prepare: prepare}, name, finds}
}

// twoZxids gives each epoch only two zxids.
func twoZxids(n named) named {
	n.Options = replica.MemberOptions{LastCounter: 2}
	return n
}

// noWindow makes each transaction during a synchronisation a part of the learner's backlog.
func noWindow(n named) named {
	n.Options = replica.MemberOptions{SendWindow: 1}
	return n
}

// early turns on early commit.
func early(n named) named {
	n.Options.EarlyCommit = true
	return n
}

// oneAway: 3 leads 1. 2 has restarted.
func oneAway(s *Script) {
	serving(s)
	s.Restart(2)
}

// reconfigurable lets clients ask for the given changes, or for any if none is given.
func reconfigurable(n named, changes ...Change) named {
	n.Options.Reconfig, n.Changes = true, changes
	return n
}

// snapshotsOnly makes leaders synchronise each learner with a snapshot.
func snapshotsOnly(n named) named {
	n.Options.SnapSync = true
	return n
}

// readOnlyMode lets servers serve reads while they have no leader.
func readOnlyMode(n named) named {
	n.Options.ReadOnly = true
	return n
}

// observing: 3 leads 2. 1 is an observer, and has restarted.
func observing(s *Script) {
	serving(s)
	s.Reconfigure(Change{1, Observer}, 3, 1, 2)
	s.Restart(1)
}

// changeLogged: all have restarted. Only 3 has logged the removal of 1.
func changeLogged(s *Script) {
	serving(s)
	s.Reconfigure(Change{1, Removed}, 3)
	s.Restart(1, 2, 3)
}

// changeFailed: 2 leads 1 in epoch 2, which lacks the change that 3 has logged.
func changeFailed(s *Script) {
	changeLogged(s)
	s.Establish(2, 1)
}

// lateReader: 3 leads 2 in epoch 2, which has committed the removal of 1. 1 has logged that change
// in epoch 1, and has served reads without a leader since. It has just connected.
func lateReader(s *Script) {
	serving(s)
	s.Reconfigure(Change{1, Removed}, 3, 1)
	s.Restart(1, 2, 3)
	s.AwaitReadOnly(1)
	s.EstablishAhead(3, 2, 1)
}

// small are the searches of all levels. lab/sim/README.md has their numbers of states.
var small = []named{
	search("first-epoch", AnyLeader, nil, Bounds{Leaders: 1, Followers: 2},
		"LeaderEpochNotStored"),
	twoZxids(search("writes", AnyLeader, serving, Bounds{Writes: 1, Forwarded: 1},
		"AckBeforeSync", "CommitWithMinority", "CommitBeforeLog", "ZxidOverflowIgnored",
		"VoteWithoutLogTail", "RoleEndsBeforeWrites")),
	search("break", AnyLeader, serving, Bounds{Followers: 1, Writes: 1, Breaks: 1},
		"LeaderSyncNotCounted", "CommitBeforeUpToDate", "ZxidReused", "PromiseCountsTwice",
		"TruncIgnored", "CommitLogNotTruncated", "OutstandingLeftOut"),
	noWindow(search("backlog", AnyLeader, oneAway, Bounds{Followers: 1, Writes: 1},
		"BacklogWithoutProposals")),
	search("timeout", AnyLeader, serving, Bounds{Writes: 1, Timeouts: 1},
		"LeadsWithoutQuorum"),
	search("damage", AnyLeader, serving, Bounds{Followers: 1, Writes: 1, Damages: 1},
		"EpochBeforeHistory", "LostDiskVotes", "EarlyAckCounts"),
	search("synchronise", AnyLeader, unequal, Bounds{Leaders: 1, Followers: 2, Breaks: 1},
		"AckBeforeHistory", "EstablishWithoutQuorum", "AheadFollowerElects", "CommittedLeftOut",
		"NewLeaderFirst", "MemoryAheadOfLog"),
	search("truncate", AnyLeader, forked, Bounds{Leaders: 1, Followers: 2, Breaks: 1},
		"LeaderEpochReused", "OldEpochAccepted"),
	search("overtaken", AnyLeader, overtaken, Bounds{Leaders: 1, Followers: 1}),
	search("restart", AnyLeader, serving, Bounds{Leaders: 1, Followers: 1, Writes: 1, Crashes: 1},
		"PromisesNeedNoQuorum"),
	search("half-begun", AnyLeader, halfBegun, Bounds{Leaders: 1, Followers: 2},
		"ServesDuringRecovery"),
	search("elect", VotesOnly, leaderDown, Bounds{Leaders: 1, Followers: 1},
		"VoteIgnoresZxid", "LaterRoundIgnored"),
	search("rejoin", VotesOnly, laterEpoch, Bounds{Followers: 1, Timeouts: 1},
		"LaterEpochIgnored", "VoteIgnoresEpoch", "ElectedByMinority"),
	search("edited-laggard", AnyLeader, laggardAlone, Bounds{Leaders: 1, Followers: 1, Writes: 1},
		"ConsentIgnored"),
	search("edited-lines", VotesOnly, halfShrunk, Bounds{Leaders: 2, Followers: 1},
		"ConsentIgnored"),
	search("half-returns", VotesOnly, halfLost,
		Bounds{Leaders: 1, Followers: 1, Writes: 1, Timeouts: 1},
		"WipedVoterRevivesHalf"),
	search("half-grown", VotesOnly, halfGrown, Bounds{Leaders: 1, Followers: 1},
		"StandaloneHasNoConsent"),
	search("unused-pair", Everything, unusedPair, Bounds{Followers: 1}),

	early(search("early-break", AnyLeader, serving, Bounds{Followers: 1, Forwarded: 1, Breaks: 1},
		"PrecommitBeforeLog", "EarlyCommitBeforeLog")),
	early(search("early-damage", AnyLeader, serving, Bounds{Followers: 1, Writes: 1, Damages: 1})),

	reconfigurable(search("change", AnyLeader, serving,
		Bounds{Leaders: 1, Followers: 2, Reconfigs: 1},
		"OneQuorumDecides"), Change{1, Observer}, Change{3, Removed}),
	reconfigurable(search("join-changes", AnyLeader, oneAway, Bounds{Followers: 1, Reconfigs: 2},
		"OlderConfigActivated", "ConfigSkipped", "ProposedConfigActivated"),
		Change{2, Removed}, Change{2, Voter}),
	reconfigurable(search("change-crash", AnyLeader, serving, Bounds{Reconfigs: 1, Crashes: 1},
		"UnloggedProposalKept"), Change{1, Removed}),
	snapshotsOnly(reconfigurable(search("failed-change", AnyLeader, changeFailed,
		Bounds{Followers: 1, Crashes: 1},
		"FailedProposalKept", "ProposalErasedEarly"))),
	readOnlyMode(reconfigurable(search("read-only", AnyLeader, lateReader,
		Bounds{Writes: 1, Breaks: 1},
		"ReadOnlyHidesProposal"))),
	reconfigurable(search("observer", AnyLeader, observing, Bounds{Followers: 1, Writes: 2},
		"InformOutOfOrder")),
	reconfigurable(search("elect-change", VotesOnly, changeLogged,
		Bounds{Leaders: 1, Followers: 1})),
}

// large are the searches of the level long.
var large = []named{
	search("three-writes", AnyLeader, serving, Bounds{Writes: 2, Forwarded: 1}),
	noWindow(search("backlog-break", AnyLeader, oneAway,
		Bounds{Followers: 2, Writes: 2, Breaks: 1})),
	search("crash", AnyLeader, serving, Bounds{Leaders: 1, Followers: 2, Writes: 2, Crashes: 1}),
	search("two-crashes", AnyLeader, serving,
		Bounds{Leaders: 2, Followers: 2, Writes: 1, Crashes: 2}),
	search("crash-break", AnyLeader, serving,
		Bounds{Leaders: 1, Followers: 2, Writes: 1, Breaks: 1, Crashes: 1}),
	search("crash-damage", AnyLeader, serving,
		Bounds{Leaders: 1, Followers: 2, Writes: 1, Crashes: 1, Damages: 1}),
	search("timeouts", AnyLeader, serving,
		Bounds{Leaders: 1, Followers: 2, Forwarded: 1, Timeouts: 2}),
	search("two-leaders", AnyLeader, unequal,
		Bounds{Leaders: 2, Followers: 3, Writes: 1, Crashes: 1}),
	search("fork-crash", AnyLeader, forked,
		Bounds{Leaders: 1, Followers: 2, Writes: 1, Breaks: 1, Crashes: 1}),
	search("half-begun-crash", AnyLeader, halfBegun,
		Bounds{Leaders: 2, Followers: 3, Crashes: 1}),
	search("first-election", VotesOnly, nil, Bounds{Leaders: 1, Followers: 2, Timeouts: 1}),
	search("failover", VotesOnly, serving,
		Bounds{Leaders: 1, Followers: 2, Timeouts: 1, Crashes: 1}),
	search("failover-damage", VotesOnly, serving,
		Bounds{Leaders: 1, Followers: 2, Breaks: 1, Damages: 1}),
	search("wipe", VotesOnly, stored, Bounds{Leaders: 1, Followers: 2, Wipes: 1}),
	search("wipe-lagging", VotesOnly, lagging, Bounds{Leaders: 1, Followers: 1, Wipes: 1}),
	search("wipe-write", Everything, stored, Bounds{Followers: 1, Writes: 1, Wipes: 1}),
	search("wipe-pair", VotesOnly, pair, Bounds{Leaders: 1, Followers: 1, Wipes: 1}),
	search("damage-pair", VotesOnly, pair, Bounds{Leaders: 1, Followers: 1, Damages: 1}),
	search("added", VotesOnly, grownFromTwo, Bounds{Leaders: 1, Followers: 2}),
	search("growing", AnyLeader, growing, Bounds{Leaders: 1, Followers: 2, Crashes: 1}),
	search("whole-restart", Everything, unequal, Bounds{Leaders: 1, Followers: 2}),
	search("whole-failover", Everything, serving,
		Bounds{Leaders: 1, Followers: 1, Writes: 1, Crashes: 1}),

	reconfigurable(search("any-change", AnyLeader, serving,
		Bounds{Leaders: 1, Followers: 2, Reconfigs: 1, Crashes: 1})),
	reconfigurable(search("two-changes", VotesOnly, serving,
		Bounds{Leaders: 1, Followers: 1, Reconfigs: 2, Crashes: 1})),
}
