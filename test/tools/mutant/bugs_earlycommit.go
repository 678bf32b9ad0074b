package mutant

const earlyCommit = "zab/earlycommit.go"

// The known bugs of early commit in package zab, in the order of the rules in zab/earlycommit.go.
func init() {
	Bugs = append(Bugs,
		bug("PrecommitBeforeLog", "a leader precommits a proposal that it has not logged",
			instead(earlyCommit, `limit := «l.logged»`, `l.lastSent`)),
		bug("EarlyCommitBeforeLog", "a follower applies a precommitted proposal before its fsync",
			instead(earlyCommit, `min(l.precommitted, l.logged)`, `l.precommitted`)))
	addBug("zab", "TestPrecommitNeedsAQuorumOfTwo", "PrecommitWithoutQuorum",
		"a follower commits early although it forms no quorum with the leader",
		always(earlyCommit, `v.HasQuorum(l.ackSet)`))
	addBug("zab", "TestPrecommitsStopAtAReconfiguration", "ReconfigPrecommitted",
		"a follower applies a reconfiguration without activating it",
		never("zab/broadcast.go", `p.NoPrecommit || «p.Config != nil»`))
	addBug("zab", "TestReplacedLeaderPrecommitsNothing", "ReplacedLeaderPrecommits",
		"a leader precommits after a reconfiguration has replaced it",
		never(earlyCommit, `l.commitsStopped`))
	addBug("zab", "TestFirstCommitOfAnEpochIsOrdinary", "FirstCommitEarly",
		"a write is acknowledged while the leader reports that nothing is committed",
		never(earlyCommit, `isEpochStart(l.applied)`))
	addBug("zab", "TestReconnectingFollowerKeepsWhatItMayHaveApplied", "EarlyCommitTruncated",
		"a follower that reconnects must truncate a write that it has acknowledged",
		never(earlyCommit, `l.applied < min(sent, last)`))
	addBug("zab", "TestSnapshotContainsWhatTheFollowerMayHaveApplied", "SnapshotLacksEarlyCommit",
		"a snapshot removes a write that the follower has acknowledged",
		never(earlyCommit, `last <= 0 && «p.hasData»`))
	addBug("replica", "TestWrongFollowerResyncsAlthoughNoOtherAcknowledges", "ResyncAwaitsCommit",
		"a follower cannot resync while the commit needs its acknowledgement",
		never("zab/learner.go", `l.o.Extensions&both == both`))
	addBug("zab", "TestPrecommitsStopAtEachBarrier", "OnlyLastBarrierCounts",
		"a precommit passes a barrier if another one is pending",
		instead(earlyCommit, `«s.barriers[0]»-1`, `s.barriers[len(s.barriers)-1]`))
	addBug("zab", "TestPrecommittedIsTheGreatestOfAllFollowers", "PrecommittedFalls",
		"a read index lacks what one follower has applied, because another got less",
		instead(earlyCommit, `max(s.last, z)`, `z`))
	addBug("zab", "TestFollowerGetsNoPrecommitBeforeItServes", "PrecommitDuringSync",
		"a follower gets a precommit before UPTODATE",
		never(earlyCommit, `!p.upToDate`))
	addBug("zab", "TestNoPrecommitOvertakesASync", "PrecommitOvertakesSync",
		"a follower applies a write before the response to an earlier sync",
		instead(earlyCommit, `l.beforeResponses(p.id, limit)`, `limit`))
	addBug("zab", "TestFollowerWithABacklogGetsNoPrecommit", "PrecommitOvertakesBacklog",
		"a follower gets a precommit before its backlog",
		never(earlyCommit, `p.backlog != nil`))
}

// The known bugs of early commit outside package zab.
func init() {
	const readIndex = "TestReadIndexIncludesEarlyCommits"
	const resumed = "TestResumedSessionSeesEarlyCommits"
	addBug("replica", readIndex, "LeaderReadMissesEarlyCommit",
		"a linearizable read at the leader misses a write that a follower has acknowledged",
		skip("replica/etcd.go", `c.SetMinReadIndex(e.leader.Precommitted())`))
	addBug("replica", readIndex, "FollowerReadMissesEarlyCommit",
		"a linearizable read at one follower misses a write that the other has acknowledged",
		instead("replica/ask.go", `l.Precommitted()`, `0`))
	addBug("server/gateway", "TestLeaseKeysAreReadAfterAReadIndex", "LeaseKeysWithoutReadIndex",
		"LeaseTimeToLive misses a key that another server has acknowledged",
		skip("server/gateway/lease.go",
			`«if err := s.readIndex(ctx); err != nil { return nil, err }»
			id := mvcc.LeaseID(r.ID) var left`))
	addBug("replica", resumed, "LeaderResumesBehindFollower",
		"a session that moves to the leader sees an older state",
		never("replica/connect.go", `x.followerMayBeAhead()`))
	addBug("replica", resumed, "RevalidationBeforeEarlyCommit",
		"a session that moves to another follower sees an older state",
		always(earlyCommit, `l.precommits.last <= l.applied`))
	addBug("replica", "TestLeaseTransactionsAreNotCommittedEarly", "LeaseCommittedEarly",
		"the leader renews a lease whose revocation a follower has acknowledged",
		never("replica/member.go", `needsOrdinaryCommit(&m.r.planning.request)`))
	addBug("replica", "TestDigestsAreComparedWhileAFollowerIsAhead", "DigestBehindFollower",
		"a follower that is always ahead never compares its state",
		never("replica/compare.go", `c.r.followerMayBeAhead()`))
	addBug("replica", "TestDigestsAreComparedWhileAFollowerIsAhead", "DigestStarves",
		"a busy leader never sends its digest",
		skip("replica/compare.go", `l.PausePrecommits(true)`))
	addBug("replica", "TestObserverMasterDoesNotCommitEarly", "MasterCommitsEarly",
		"observers get ahead of the leader",
		never("replica/earlycommit.go", `m.o.ObserverCache > 0`))
	addBug("replica", "TestSyncNeedsAQuorumButNoTransaction",
		"AnyLearnerConfirmsSync", "a sync trusts a learner that completes no quorum",
		always("zab/syncrequest.go", `l.ConfirmedBy(id)`))
}

// The known bugs in the wiring of early commit.
func init() {
	const used = "TestEarlyCommitIsUsedAsTheLeaderLogs"
	const backup = "TestBackupOfTheLeaderHasAllEarlyCommits"
	const choice = "server/internal/links/earlycommit.go"
	addBug("server", used, "AutoMeansOff", "early commit is off by default",
		instead("server/ensemblestart.go", `q.EarlyCommit != "false"`, `q.EarlyCommit == "true"`))
	addBug("server", "TestDefaultLeavesNoObserverBehind", "ObserverLeftBehind",
		"auto commits early beside an observer",
		never("server/ensemblestart.go", `q.EarlyCommit != "true"`))
	addBug("server", used, "NearLinkCommitsEarly", "auto ignores the round trip",
		skip(choice, `s.member.DisableEarlyCommit(id)`))
	addBug("server", used, "TrueNeedsDistance", "true means the same as auto",
		always(choice, `s.env.Config.Quorum.EarlyCommit != "true"`))
	addBug("server", backup, "BackupMissesEarlyCommit",
		"a backup of the leader lacks a write that a follower has acknowledged",
		always("server/api_backup.go", `s.replica.Applied() >= goal`))
	addBug("server", backup, "LogBackupMissesEarlyCommit",
		"an incremental backup of the leader lacks a write that a follower has acknowledged",
		skip("server/api_backup.go",
			`«if err := a.awaitEarlyCommits(ctx); err != nil { return err }» first, err :=`))
	addBug("server", backup, "BackupChasesPrecommits", "a backup of a busy leader never begins",
		instead("server/api_backup.go", `min(goal, m.Precommitted())`, `m.Precommitted()`))
	addBug("replica", "TestReadIndexIncludesEarlyCommits", "MinReadIndexIgnored",
		"a confirmed read index lacks what was precommitted when the read began",
		instead("replica/internal/etcdcalls/ask.go", `max(committed, c.zxid)`, `committed`))
}
