package mutant

// This file has bugs for the tests of periodic tasks and queue limits (see ARCHITECTURE.md). Most
// take effect only the second time that a task runs or a limit is reached.

// addBug adds a bug that a test must find. dir is the test's package, from the root of the module.
func addBug(dir, test, name, description string, edits ...Edit) {
	Bugs = append(Bugs, bug(name, description, edits...))
	ServerTests[name] = ServerTest{"zebu/" + dir, test}
}

// task adds a bug with which a periodic task is not repeated.
func task(dir, test, name string, edits ...Edit) {
	addBug(dir, test, name, "a periodic task is not repeated", edits...)
}

// limit adds a bug in the limit of a queue.
func limit(dir, test, name string, edits ...Edit) {
	addBug(dir, test, name, "a queue ignores its limit, or does not recover from it", edits...)
}

// oneTick stops a ticker at its first tick.
func oneTick(file, ticker string) Edit { return after(file, "<-"+ticker+".C:", ticker+".Stop()") }

const (
	clients   = "server/internal/clients"
	keyspace  = "server/internal/keyspace"
	links     = "server/internal/links"
	process   = "cmd/zebu/internal/process"
	admission = "server/admission"
)

// The tasks of package server.
func init() {
	const alone = "TestStandaloneServerRepeatsItsTasks"
	const members = "TestMembersRepeatTheirTasksInEachRole"
	task("server", alone, "StandaloneTicksOnce", oneTick("server/standalone.go", "l.ticks"))
	task("server", "TestMarkIsSyncedAtIntervals", "MarkSyncedOnce",
		oneTick("server/logwriter.go", "t"))
	task("server", alone, "PurgesOnce", oneTick("server/snapshot.go", "t"))
	task("server", alone, "TrafficTicksOnce",
		oneTick("internal/monitor/traffic/recorder.go", "ticker"))
	task("server", alone, "ProgressNotifiedOnce", oneTick(keyspace+"/catchup.go", "tick"))
	task("server", alone, "CatchesUpOnce",
		after(keyspace+"/catchup.go", `s.committer.fail(err) return }`, `s.catchUp = nil`))
	task("server", alone, "CompactsOnce",
		always(keyspace+"/compaction.go",
			`s.finishCompaction(context.Background(), compactionPause) != nil`))
	task("server", alone, "SnapshotsOnce",
		after("server/snapshot.go", `s.logLimit = free.logLimit()`,
			`defer func() { s.trigger.txns = 1 << 30 }()`))
	task("server", alone, "VerifiesOnce",
		after("server/verify.go", `wait = min(wait, verifyAgain) }`, `return`))
	task("server", alone, "AuditsOnce", after(clients+"/auditlog.go", `<-a.wake:`, `ended = true`))
	task("server", alone, "JournalWrittenOnce",
		after("internal/monitor/journal/file.go", `<-time.After(pause):`, `stopping = true`))
	task("server", members, "MemberTicksOnce", oneTick("server/ensemble.go", "e.ticks"))
	task("server", members, "LinksPolledOnce",
		skip(links+"/progress.go", `s.progress.polling = false`))
	task("server", "TestKeysAreStoredAfterEachPause", "CommitterPausesOnce",
		after(keyspace+"/queue.go", `collect() q.mu.Lock()`, `q.paused = true`))
	task("server", "TestWatchdogNoticesEachStall", "WatchdogWakesOnce",
		after("server/watchdog.go", `w.watchLateLoop()`, `return`))
	task("server", "TestPingsKeepAnIdleRole", "PingsOnce",
		after("zab/leader.go", `l.nextPing += l.o.Timing.pingInterval()`, `l.nextPing += 1 << 30`))
	task("server", "TestTimerWakesAMemberWithoutTicks", "TimerFiresOnce",
		after("server/ensemble.go", `<-e.timer.C:`, `e.timer = time.AfterFunc(0, func() {})`))
	task("server", "TestServerThatRefusesPutsWritesSnapshots", "WritesForSnapshotOnce",
		after("server/snapshotspace.go", `needsWrite()`, `needsWrite = func() {}`))
	task("server", "TestIdleServerMeasuresItsSpace", "SpaceMeasuredOnce",
		oneTick("server/snapshotspace.go", "t"))
	task("server", "TestVerifierLooksAgainSoon", "DamageConfirmedLate",
		skip("server/verify.go", `wait = min(wait, verifyAgain)`))
}

// The tasks of other packages.
func init() {
	task(keyspace, "TestKeptKeysAreReportedUntilTheyAreRemoved", "KeptKeysCheckedOnce",
		skip(keyspace+"/compare.go", `again = time.After(time.Second)`))
	task(keyspace, "TestFreedSpaceIsNoticedWithoutABatch", "LowSpaceCheckedOnce",
		after(keyspace+"/diskspace.go", `case <-check:`, `c.stillLow(); continue`))
	task(keyspace, "TestChangesWaitForSpaceEachTime", "BatchRetriedOnce",
		after(keyspace+"/diskspace.go", `err = c.commit(j)`, `break`))
	task("transport", "TestFailedAcceptIsRetriedAtIntervals", "AcceptNotRetried",
		always("transport/accept.go", `!sleep.For(a.ctx, acceptDelay)`))
	task("server/gateway", "TestEachAbsenceOfALeaderEndsStreams", "StreamsEndedOnce",
		after("server/gateway/leader.go", `s.streams.end(s.noLeaderError(), true)`, `return`))
	task("server/gateway", "TestEachSlowClientIsClosed", "SlowClientClosedOnce",
		after("server/gateway/internal/budget/limit.go", `l.closeUnread(c, held)`, `return`))
	task("server/gateway", "TestHealthOfStalledNode", "HealthUpdatedOnce",
		oneTick("server/gateway/stalled.go", "ticker"))
	task("transport", "TestDialsBeginAtIntervalsWhileAllHang", "RedialsOnce",
		oneTick("transport/heartbeat.go", "ticker"))
	task("storage/backend", "TestIdleBackendRemovesObsoleteFiles", "ObsoleteRemovedOnce",
		oneTick("storage/backend/background.go", "tick"))
	task("storage/backend", "TestMemoryIsReleasedAfterEachUse", "MemoryReleasedOnce",
		always("storage/backend/background.go", `!b.pause(releasePause)`))
	task("storage/backend", "TestDamageIsFoundByALaterPass", "ValuesVerifiedOnce",
		after("storage/backend/verify.go", `err = b.verifyLarge()`, `break`))
	task("storage/backend", "TestSpaceLevelsOff", "ValuesMovedOnce",
		after("storage/backend/move.go", `case <-b.deleted:`, `if due { return }`))
	task("storage/backend", "TestCacheExpiry", "CacheExpiresOnce",
		before("storage/backend/cache.go", `c.expiry.Reset(`, `return`))
	task("server/daemon", "TestIdleServerReloadsCertificates", "CertificatesPolledOnce",
		oneTick("internal/security/certs/links.go", "ticker"))
	task("server/daemon", "TestStopEndsWhenTheServerHangsLater", "HangCheckedOnce",
		oneTick("server/daemon/daemon.go", "check"))
	task("server/daemon", "TestEtcdMembersFollowTheirCluster", "RemovalCheckedOnce",
		after("server/daemon/member.go", `= self.Observer, time.Now()`, `<-ctx.Done()`))
	task("server/daemon", "TestEtcdMembersFollowTheirCluster", "MembersAskedOnce",
		always("server/daemon/member.go", `!sleep.For(ctx, interval)`))
	task("server/daemon", "TestSocketWaitsForItsNameAndFollowsItsPort", "SocketsUpdatedOnce",
		after("server/daemon/sockets.go", `socketInterval) { s.update()`, `<-ctx.Done()`))
	task("internal/monitor/journal", "TestEachFloodGetsItsSummary", "FloodSummarizedOnce",
		skip("internal/monitor/journal/journal.go", `s.omitted = 0`))
	task("internal/sys/sock", "TestUnusedNameIsLookedUpAtIntervals", "NameNotRefreshed",
		after("internal/sys/sock/resolver.go", `<-time.After(refreshInterval):`, `continue`))
	task(process, "TestMemoryLimitFollowsTheContainer", "MemoryLimitReadOnce",
		after(process+"/memory.go", `30*time.Second) { LimitMemory()`, `break`))
}

// The queues of package server.
func init() {
	const alone = "TestFullBacklogStopsAStandaloneServer"
	const follower = "TestFullBacklogStopsAFollower"
	limit("server", alone, "LogBatchUnlimited", never("server/loop.go", `l.log.full()`))
	limit("server", alone, "AuditUnlimited", never("server/loop.go", `l.audit.Full()`))
	limit("server", alone, "LogsOutrunSnapshot", never("server/loop.go", `l.snapshots.isBehind()`))
	limit("server", follower, "MemberPlansPastLog", always("server/ensemble.go", `!logFull`))
	limit("server", follower, "LinksReadPastLog", never("server/ensemble.go", `!e.leadsPastLog()`))
	limit("server", follower, "LinksReadPastKeys",
		never("server/ensemble.go", `e.keys.IsBacklogFull()`))
	limit("server", "TestEtcdWritesWaitForFewBatches", "BatchesUnlimited",
		always(keyspace+"/limits.go", `s.queue.isShort()`))
	limit("server", "TestQueuesOfALearnerThatWritesItsHistory", "HeldPacketsUnlimited",
		never("server/ensemble.go", `e.member.ReceiveBufferFull()`))
	limit("server", "TestQueuesOfALearnerThatWritesItsHistory", "NoSendWindow",
		instead("replica/role.go", `m.o.SendWindow`, `1 << 30`))
	limit("server", "TestLeaderReadsPastItsLogUpToALimit", "LeaderBatchUnlimited",
		never("server/owndisk.go", `e.log.exceeds(limit)`))
	limit("server", "TestFollowerIsFedFromTheLogEachTimeItFallsBehind", "CongestionIgnored",
		skip(links+"/send.go", `s.member.Congested(id)`))
	limit("server", "TestMembersShareTheLimitOfRequestsInFlight", "RequestLimitNotShared",
		never(clients+"/capacity.go", `voters > 2`))
	limit("server", "TestEtcdWritesWaitForAdmissionWithinLimits", "WaitingWritesLeak",
		skip(admission+"/writes.go", `g.addWaiting(c, -cost)`))
}

// The queues of other packages.
func init() {
	limit("server/internal/inbox", "TestReadersWaitWhileTheInboxIsFull", "InboxBytesUnlimited",
		never("server/internal/inbox/inbox.go", `len(in.arena) > maxBytes`))
	limit(clients, "TestRequestsInFlightAreBounded", "RequestsUnlimited",
		never(clients+"/capacity.go", `all > global`))
	limit(clients, "TestBacklogIsLimitedAndReturned", "InputBacklogsUnlimited",
		instead(clients+"/backlog.go", `ForQueue(maxBacklogs)-«others»`, `0*others`))
	limit(clients, "TestBacklogFillsAndDrainsEachTime", "InputBacklogStaysFull",
		instead(clients+"/backlog.go", `b.isFull = nil, «false»`, `b.isFull`))
	limit("server", "TestGuardsSpareHealthyClients", "CongestedReaderReceivesNothing",
		always(clients+"/backlog.go", `room == 0 || !canReceive`))
	limit("server", "TestGuardsSpareHealthyClients", "BacklogRenewsNoSession",
		skip(clients+"/backlog.go", `c.readAhead(minBacklog)
			«c.recordActivity(c.env.Now())»`))
	limit("server", "TestGuardsSpareHealthyClients", "ClosedBacklogLeaks",
		skip(clients+"/conn.go", `c.set.backlogBytes.Add(-int64(c.backlog.counted))`))
	limit(clients, "TestReadsBehindAWriteAreLimited", "QueuedReadBytesLeak",
		skip(clients+"/request.go", `c.batch.replyBytes = 0`))
	limit(clients, "TestSlowReaderIsThrottled", "RepliesUnlimited",
		never(clients+"/outbox.go", `o.pendingBytes > readHighWater`))
	limit(clients, "TestAWatcherThatDoesNotReadIsDisconnected", "EventsUnlimited",
		never(clients+"/events.go", `c.eventBytes+size > eventHighWater`))
	limit(clients, "TestEventBudgetClosesTheLargestFrozenWatchers", "EventBudgetIgnored",
		skip(clients+"/output.go", `s.enforceEventBudget()`))
	limit(clients, "TestEventBudgetClosesTheLargestFrozenWatchers", "ClosedEventsLeak",
		skip(clients+"/sections.go", `o.sender.events.count(s.events, -1)`))
	limit(clients, "TestFullAuditLogWakesTheLoopWhenItIsWritten", "AuditWakesNoLoop",
		instead(clients+"/auditlog.go", `left+written`, `left`))
	limit("replica/internal/conns", "TestOnlyHeldEventsAreLimited", "HeldEventsUnlimited",
		never("replica/internal/conns/hold.go", `c.heldOutput.eventBytes > maxHeldBytes`))
	limit("replica/internal/conns", "TestHeldEventsCountOnce", "ReleasedEventsLeak",
		skip("replica/internal/conns/hold.go", `x.countHeld(o.Events, -1)`))
	limit(links, "TestReaderOfALinkWaitsForTheLoop", "LinkBytesLeak",
		skip(links+"/inbox.go", `size += sizeOf(ev)`))
	limit(keyspace, "TestWritesWaitForTheCommitterSevenSecondsAtMost", "CommitterWakesNoWriter",
		skip(keyspace+"/queue.go", `q.writing = false «q.work.Broadcast()»`))
	limit(keyspace, "TestLoopIsWokenEachTimeTheBacklogHasRoom", "CommitterWakesNoLoop",
		instead(keyspace+"/queue.go", `left <= q.limit`, `left < q.limit`))
	limit(keyspace, "TestWatchCatchesUpWithAnyBacklog", "StreamBytesLeak",
		instead(keyspace+"/watch.go", `w.given[:0], «0»`, `w.bytes`))
	limit("server/gateway", "TestConnectionIsNotReadWhileManyOfItsWritesWait",
		"WaitingWritesStillRead",
		skip("server/gateway/internal/budget/conn.go", `c.Admission.AwaitFewWaiting()`))
	limit("server/gateway", "TestOnlyCostlyReadsWaitForAProcessor", "CostlyReadsNeverWait",
		always("server/gateway/admission.go", `«isCheap» ||`))
	limit("server/gateway", "TestUnreadAnswers", "UnreadBytesLeak",
		skip("server/gateway/internal/budget/reservation.go", `delete(c.unsent, r) «r.lower(0)»`))
	limit("server/gateway", "TestFailedLargeRange", "FailedRangeKeepsBudget",
		skip("server/gateway/intercept.go", `reserved.Done()`))
	limit("server/gateway", "TestFailedLargeRange", "FailedRangeKeepsSlot",
		skip("server/gateway/admission.go", `«w.reading.Pause()» w.turns.Served`))
	limit("server/gateway", "TestLargeEventCountsUntilTheClientHasReadIt", "UnreadEventsUncounted",
		always("server/gateway/watch.go", `«ws.client == nil» ||`))
	limit(keyspace, "TestClosedStreamHoldsNothing", "ClosedWatchKeepsEvents",
		skip(keyspace+"/watch.go", `w.release(math.MaxInt)`))
	limit(admission, "TestBytesInFlightAreLimited", "AllowanceLeaks",
		skip(admission+"/writes.go", `g.express -= w.cost`))
	limit(admission, "TestWindowDoesNotGrowWithoutEnd", "WindowUnlimited",
		instead(admission+"/window.go", `(b))*factor), «maxWindow»)`, `int64(1 << 40)`))
	limit(admission, "TestCostlyReadsThatRunAreLimited", "RunningReadsLeak",
		skip(admission+"/reads.go", `g.running--`))
	limit("internal/monitor/journal", "TestFileStaysSmall", "IncidentsUnlimited",
		instead("internal/monitor/journal/journal.go", `kinds[in.Kind].keep`, `1 << 30`))
	limit("server/daemon", "TestUnreadEtcdRepliesGetAQuarterOfTheMemoryLimit", "UnreadLimitFixed",
		instead("server/daemon/etcd.go", `memory.Current()`, `memory.Limit(1 << 30)`))
	limit(process, "TestLogThatIsNotReadDropsAllButAuditLines", "LogLinesUnlimited",
		never("internal/monitor/logspool/spool.go", `len(w.next.lines)+len(line) > maxBytes`))
}
