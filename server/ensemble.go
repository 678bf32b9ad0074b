package server

import (
	"cmp"
	"context"
	"runtime"
	"time"

	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/delay"
	"zebu/server/internal/health"
	"zebu/server/internal/links"
	"zebu/storage/datadir"
	"zebu/storage/replicastore"
	"zebu/zab"
)

// ensemble is the loop of a member of an ensemble. It drives the [replica.Member]: it passes inputs
// to it, and does what the member asks for through [memberIO].
//
// An iteration ([ensemble.handle]) has these steps:
//
//  1. Wait for an input: requests, packets, votes, a finished job of the log writer, or a timer.
//  2. Tell the member the time. If the loop is late, let the member act on that first.
//  3. Pass the input to the member.
//  4. Plan: a leader proposes the writes in the inbox, and a learner forwards them to its leader.
//  5. Run the member until it has nothing left to do. It queues writes for the log writer, sends
//     packets, and delivers committed transactions ([ensemble.deliver]).
//  6. Answer the requests that need no transaction, record the progress, and flush the outboxes.
//
// The invariants are:
//
//   - The loop writes no file, and waits for no client and no other server, because it must keep
//     time. If a disk falls behind, it takes no more packets or requests. It does open ports for a
//     new role or configuration, and an etcd transaction may read an old value from disk. It
//     waits for the key space only if transactions have copied more values than memory may hold.
//   - The log writer does all writes of the member in one queue, in the member's order. The member
//     learns of a write only when it is durable, and only then acknowledges it.
//   - A role ends only after its writes have been reported. So memory has what a restart would
//     read.
//   - After an error of the log or of the member the loop ends, and acknowledges nothing more.
type ensemble struct {
	*loop
	member    *replica.Member
	links     *links.Set
	fromLinks *links.Inbox
	history   *replicastore.History
	files     *datadir.ConfigFiles
	service   *health.Service

	now    proto.Millis // when the current iteration began
	timer  *time.Timer
	wakeAt proto.Millis // when the timer fires; 0 if it is not set
	open   bool         // new connections are let through
	// ignoresLinks says that the loop waits for a disk, and not for packets.
	ignoresLinks bool

	// txns is the number of applied transactions when that was last checked, and logged the bytes
	// written since then. They show when a snapshot is due.
	txns   int64
	logged int64

	oracle  oracleReader
	voting  votingState
	remains publishedRemains
	tree    treeReport
	remote  remoteWrites
}

// serve takes part in the ensemble until ctx ends or an error occurs.
func (e *ensemble) serve(ctx context.Context) error {
	if err := e.start(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // the server was stopped while it was starting
		}
		return err
	}
	var err error
	for stopped := false; !stopped && err == nil; {
		stopped, err = e.iterate(ctx)
	}
	e.links.Stop() // the others must not wait for this server's disk
	if err != nil {
		return err
	}
	return e.drain()
}

// start opens the election port and starts the first election.
func (e *ensemble) start(ctx context.Context) error {
	if err := e.links.OpenElectionPort(ctx); err != nil {
		return asPortError(err)
	}
	// The client ports were opened as zoo.cfg says. A configuration from the data directory may
	// have others.
	q := &e.env.Config.Quorum
	e.clients.MovePorts(q.Self(), e.links.Self())
	e.replica.LendBuffer(e.out[:0])
	e.advance()
	e.links.Stats().SetRole(proto.Looking)
	e.member.Start()
	return e.runMember()
}

// iterate waits for an input and handles it, unless ctx ends. While it waits, other goroutines
// may run iterations; see [links.Inbox].
func (e *ensemble) iterate(ctx context.Context) (stopped bool, err error) {
	events, votes := e.fromLinks.Events(), e.links.ElectionWoken()
	e.ignoresLinks = e.diskIsBehind()
	if e.ignoresLinks {
		events = nil
	}
	input := func() error { return nil } // every iteration takes the requests and the votes
	e.fromLinks.Release()
	select {
	case <-ctx.Done():
		stopped = true
	case err = <-e.keys.Failed():
	case <-e.in.Woken():
		// Under load, other connections have requests too. Let them add these, so that one
		// iteration handles all of them.
		runtime.Gosched()
	case <-votes:
	case <-e.keys.Drained(): // events must be checked again
	case job := <-e.writer.finished:
		input = func() error { return e.handleLogJob(&job) }
	case ev := <-events:
		input = func() error { e.fromLinks.Drain(&ev, e.links.Receive); return nil }
	case result := <-e.links.Results():
		input = func() error { result.Handle(); return nil }
	case f := <-e.calls:
		input = func() error {
			return f(loopState{replica: e.replica, member: e.member, links: e.links, loop: e.loop})
		}
	case <-e.ticks.C:
		input = func() error {
			e.checkKeysDisk()
			e.tick(e.expireSessions, e.member.Reap)
			return nil
		}
	case <-e.timer.C:
		input = func() error { e.wakeAt = 0; return nil }
	}
	inlineErr := e.fromLinks.Acquire()
	if err := cmp.Or(inlineErr, err); err != nil || stopped {
		return stopped, err
	}
	return false, e.handle(input)
}

// handle is one iteration of the loop. It calls input, and handles everything that results from it.
func (e *ensemble) handle(input func() error) error {
	e.replica.LendBuffer(e.out[:0])
	before := e.now
	e.advance()
	e.noteMissedTimer(before)
	if e.progress.Late(e.now) {
		if err := e.catchUp(); err != nil {
			return err
		}
	}
	e.links.ReportCongestion()
	// A busy loop is behind after every iteration, so only the time before counts.
	behind := e.diskIsBehind()
	if err := input(); err != nil {
		return err
	}
	behind = behind && e.diskIsBehind()
	e.links.ReceiveNotifications()
	logFull := e.log.full()
	e.member.SetLogFull(logFull)
	if e.writer.advanced.Swap(false) {
		e.member.DiskAdvanced()
	}
	if !logFull && !e.otherFilesAreBehind() {
		onlyLeads := e.links.Role() == proto.Leading && !e.env.Config.Quorum.LeaderServes
		e.rejectClients = onlyLeads || e.member.DiskHangs()
		e.plan(e.in.Take(), e.member)
	}
	e.askOracle()
	if err := e.runMember(); err != nil {
		return err
	}
	e.remote.update(e.turns, e.replica.Counts().RemoteWrites, e.now)
	e.answerReady()
	e.finish(e.waitsForDisk(behind))
	return nil
}

// runMember lets the member run until only further input or time can change anything.
func (e *ensemble) runMember() error {
	wake, err := e.member.Run(memberIO{e})
	if err != nil {
		return err
	}
	e.setTimer(wake)
	e.publishDisk()
	e.publish()
	if e.snapshots.extra.wanted {
		e.snapshots.continueExtra(e.replica, e.member.Intact(), e.in.Wake)
	}
	return nil
}

// write passes the member's writes to the log writer.
func (e *ensemble) write(writes []zab.Write) {
	if e.links.Role() == proto.Leading {
		e.links.Stats().Proposed(writes)
	}
	q := e.log
	for i := 0; i < len(writes); {
		if writes[i].Kind != zab.AppendTxn {
			e.writeOther(&writes[i])
			i++
			continue
		}
		q.mu.Lock()
		for ; i < len(writes) && writes[i].Kind == zab.AppendTxn; i++ {
			q.current.Add(writes[i].Txn.Zxid, writes[i].Txn.Data)
		}
		q.mu.Unlock()
		q.wake()
	}
}

// handleLogJob handles a finished job of the log writer.
func (e *ensemble) handleLogJob(job *logJob) error {
	switch {
	case job.err != nil:
		return job.err
	case job.batch == nil:
		e.log.finishFunc()
		return job.done()
	case job.skipped:
		e.log.finishBatch(job.batch)
		return nil
	}
	e.member.Synced(job.batch.Last())
	e.logged += int64(job.batch.Bytes())
	e.links.Stats().Wrote(job.batch, e.links.Role())
	e.log.finishBatch(job.batch)
	return nil
}

// deliver lets the member apply committed transactions. Between chunks it releases the state lock,
// so that readers can proceed.
func (e *ensemble) deliver() error {
	start, early := time.Now(), e.replica.Counts().EarlyCommits
	for more := true; more; {
		var err error
		e.change(func() {
			e.progress.BeginWork(e.now)
			more, err = e.member.Deliver(applyChunk)
			e.links.PrepareSnapshots()
		})
		if err != nil {
			return err
		}
		e.keys.AwaitRoom()
	}
	e.recordDigestMismatches()
	if n := e.replica.Counts().EarlyCommits - early; n > 0 {
		e.env.Metrics.EarlyCommits.Add(n)
	}
	applied := e.replica.Counts().Transactions - e.txns
	if applied != 0 && e.member.Serving() {
		e.links.Stats().Applied(applied, e.replica.Applied(), start, time.Now(), e.member.State())
		e.env.Etcd.AddApplied(applied, start)
		e.maybeSnapshot(int(applied), e.logged)
		e.txns += applied
		e.logged = 0
	}
	return nil
}

// advance sets the clocks at the beginning of an iteration.
func (e *ensemble) advance() {
	clock := e.env.Clock()
	e.now = clock.Mono
	e.links.Stats().Advance(e.now)
	e.member.Advance(clock)
}

// noteMissedTimer notes that an iteration begins long after the member had to act. The others leave
// a silent leader sooner than its watchdog wakes up. before is the time of the last iteration.
func (e *ensemble) noteMissedTimer(before proto.Millis) {
	if due := max(before, e.wakeAt); e.wakeAt != 0 && e.now-due > tooLate {
		e.env.Delays.Add(delay.Busy, due, e.now)
	}
}

// tooLate is how long after its timer an iteration must begin to count as a delay.
const tooLate proto.Millis = 250

// setTimer sets the timer to the time at which the member has to act next.
func (e *ensemble) setTimer(at proto.Millis) {
	if at == e.wakeAt && at != 0 {
		return
	}
	e.wakeAt = at
	wait := time.Hour
	if at != 0 {
		wait = max(time.Millisecond, time.Duration(at-e.env.Now())*time.Millisecond)
	}
	e.timer.Reset(wait)
}

// expireSessions holds the state lock, because local sessions end without a transaction.
func (e *ensemble) expireSessions() { e.change(e.member.Tick) }

// diskIsBehind reports whether the quorum links need backpressure, because their packets arrive
// faster than the disk writes.
func (e *ensemble) diskIsBehind() bool {
	logIsBehind := e.log.full() && !e.leadsPastLog()
	return logIsBehind || e.otherFilesAreBehind() || e.keys.IsBacklogFull() ||
		e.member.ReceiveBufferFull()
}

// waitsForDisk reports whether an iteration does not count as progress, because of a disk. behind
// says that the iteration could take no inputs.
func (e *ensemble) waitsForDisk(behind bool) bool {
	if e.member.Serving() && behind {
		return true
	}
	return e.log.writing(e.now) > e.progress.Limit && e.member.NeedsOwnDisk()
}

// catchUp begins an iteration of a loop that is late. The member must act on the time before it
// sees any request. For example, a leader that has been replaced must not renew a lease.
func (e *ensemble) catchUp() error {
	e.clients.Resume(e.now)
	patience := e.progress.Limit
	if e.log.full() { // unlike the etcd key space, a busy log never pauses for long
		patience /= 2
	}
	if e.diskIsBehind() && e.progress.Gap(e.now) > patience {
		e.member.ResignForDisk()
	}
	return e.runMember()
}
