package server

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"go.uber.org/zap"

	"zebu/internal/data/datadir"
	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/znode"
)

// applyChunk is the number of transactions that are applied before the state lock is released for
// readers.
const applyChunk = 256

// maxBatchBytes limits the size of the batch that is planned while the log writer is busy. Above
// it, requests stay in the inbox, and readers wait when that is full.
const maxBatchBytes = 8 << 20

// loop is the only writer of the replica. It plans requests and adds them to log batches. It
// applies durable batches and answers their requests. It is one goroutine, except as [linkInbox]
// describes.
//
// This type has the steps that all servers share. [standalone] and [ensemble] call them.
type loop struct {
	s   *Server
	in  *inbox
	log *logQueue
	// fromLog returns finished jobs to the loop. It has room for all batches, so that the log
	// writer need not wait for the loop.
	fromLog chan logJob
	audits  *auditQueue
	calls   chan func() error
	ended   chan struct{} // closed when run returns

	out         []byte
	toFlush     flushLists
	auditEvents []audit.Event // of the current iteration

	ticks *ticks

	rejectClients bool // this server leads, and leaderServes is off

	sinceSnap      int   // transactions since the last snapshot
	bytesSinceSnap int64 // their size in the log
	snapAt         snapTrigger
}

func newLoop(s *Server) *loop {
	l := &loop{
		s: s, in: newInbox(), log: newLogQueue(), fromLog: make(chan logJob, numBatches),
		calls: make(chan func() error), ended: make(chan struct{}), audits: newAuditQueue(),
	}
	l.snapAt, l.bytesSinceSnap = s.nextSnapTrigger(), s.replayBytes
	return l
}

// runLog is the log writer. It handles jobs until the queue is closed or a job fails.
func (l *loop) runLog() {
	defer close(l.fromLog)
	for {
		job, ok := l.log.next()
		if !ok {
			return
		}
		switch {
		case job.run != nil:
			l.log.calling.start(l.s.now())
			job.err = job.run()
			l.log.calling.stop()
		case l.log.skipBatches:
			job.skipped = true
		default:
			job.err = l.append(&job)
		}
		l.fromLog <- job
		if job.err != nil {
			return
		}
	}
}

// append writes a batch to the log and makes it durable. The log writer calls it. So does the loop
// of a standalone server, while the log writer is idle.
func (l *loop) append(job *logJob) error {
	log, met := l.s.store.Log(), l.s.metrics
	l.log.appending.start(l.s.now())
	defer l.log.appending.stop()
	if job.roll {
		log.Roll()
	}
	start := time.Now()
	met.BatchSize.Observe(int64(job.batch.Len()))
	met.SyncProcessorQueueSize.Observe(int64(job.batch.Len()))
	met.SyncProcessorQueued.Add(int64(job.batch.Len()))
	if err := log.Append(job.batch); err != nil {
		return logError(err)
	}
	took := time.Since(start)
	met.SyncProcessTime.Observe(took.Milliseconds())
	met.SyncProcessorFlushTime.Observe(took.Milliseconds())
	met.LogTime.Observe(took.Microseconds())
	return nil
}

// logError adds to an error of the log how to continue. No request in the failed batch has been
// acknowledged.
func logError(err error) error {
	hint := "check the disk of dataLogDir"
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		hint = "free some space in dataLogDir"
	}
	return fmt.Errorf("transaction log: %w (%s, then start the server again. No acknowledged "+
		"write is lost)", err, hint)
}

// run lets the standalone server or the member serve, until ctx ends or until an error prevents it
// from continuing. Nothing is acknowledged after that.
func (l *loop) run(ctx context.Context, serve func(context.Context) error) error {
	defer close(l.ended)
	defer l.log.close()
	defer l.in.close()
	l.ticks = newTicks(l.s.cfg.TickTime)
	defer l.ticks.Stop()
	return serve(ctx)
}

// full reports whether the loop must take no more requests until a disk has caught up.
func (l *loop) full() bool { return l.log.full() || l.audits.full() }

// requestHandler is the [replica.Replica] of a standalone server, or a [replica.Member].
type requestHandler interface {
	Submit(*replica.Conn, *replica.Request)
	Call(*replica.Call)
}

// plan passes the items from the inbox to the handler.
func (l *loop) plan(items []item, handler requestHandler) {
	rep, met := l.s.rep, l.s.metrics
	rep.Advance(l.s.clock())
	if len(items) == 0 {
		return
	}
	start := time.Now()
	defer func() {
		took := time.Since(start)
		met.PrepProcessTime.Observe(took.Milliseconds())
		met.PlanTime.Observe(took.Microseconds())
	}()
	met.PrepProcessorQueued.Add(int64(len(items)))
	met.PrepProcessorQueueSize.Observe(int64(len(items)))
	for i := range items {
		if next := items[i:]; i%znode.PrefetchSize == 0 {
			rep.Tree().Prefetch(len(next), func(i int) (proto.OpCode, []byte) {
				return next[i].req.Op, next[i].req.Body
			})
		}
		it := &items[i]
		switch it.kind {
		case itemRequest:
			if l.s.stale(&it.req) {
				it.req.Refuse = proto.ErrThrottledOp
				l.s.metrics.ThrottledOps.Inc()
			}
			handler.Submit(&it.c.rc, &it.req)
		case itemConnect:
			l.connect(it)
		case itemClosed:
			l.s.state.Lock()
			rep.Disconnect(&it.c.rc)
			l.s.state.Unlock()
			it.c.releaseInFlight()
		case itemCall:
			handler.Call(&it.call.Call)
		}
	}
}

// connect passes the ConnectRequest of a new connection to the replica. It closes the connection if
// it cannot decode the request.
func (l *loop) connect(it *item) {
	var req proto.ConnectRequest
	d := proto.NewDecoder(it.req.Body)
	req.Decode(&d)
	if d.Err() != nil || l.rejectClients {
		it.c.abort()
		it.c.connected <- false
		return
	}
	l.s.metrics.ConnectionRequestCount.Inc()
	if req.SessionID != 0 {
		l.s.metrics.ConnectionRevalidateCount.Inc()
	}
	l.s.state.Lock()
	l.s.rep.Connect(&it.c.rc, &req, it.req.At)
	l.deliver()
	l.s.state.Unlock()
}

// answerReady answers requests that need no transaction.
func (l *loop) answerReady() {
	if !l.s.rep.HasReadyRequests() {
		return
	}
	l.s.state.Lock()
	l.s.rep.AnswerReadyRequests()
	l.deliver()
	l.s.state.Unlock()
}

// deliver adds the output of the replica to the outboxes of the connections. The caller holds the
// state lock. That guarantees that a client receives the reply to a read before the events of the
// watch that it sets, and an event before newer data.
func (l *loop) deliver() {
	outs, buf := l.s.rep.Outputs()
	l.s.auditEnded()
	l.s.countTriggered()
	if e := l.s.etcd; e != nil && e.space != nil {
		if out := l.s.rep.TakeEtcdDeliveries(); len(out) > 0 {
			e.deliver(l.s.rep.EtcdHub(), out)
		}
		e.queueChanges()
	}
	if len(outs) == 0 {
		return
	}
	l.toFlush.addOutputs(outs, buf, l.s.now())
	l.out = buf[:0]
	if cap(l.out) > 4<<20 {
		l.out = nil
	}
	l.s.rep.LendBuffer(l.out)
}

// finish writes the outboxes that deliver has filled to the sockets. If a socket is full, another
// goroutine continues.
func (l *loop) finish() {
	if !l.toFlush.empty() {
		start := time.Now()
		l.toFlush.flush(&l.s.tasks)
		l.s.metrics.ReplyTime.Observe(time.Since(start).Microseconds())
	}
	l.audits.push(l.auditEvents)
	clear(l.auditEvents)
	l.auditEvents = l.auditEvents[:0]
	for _, ns := range l.s.rep.TakeOverQuota() {
		l.s.metrics.QuotaExceededErrorPerNamespace.Add(ns, 1)
	}
	l.s.proposed.Store(int64(l.s.rep.Proposed()))
	l.s.answerCalls()
	l.s.signalRoom()
}

// tick calls expire if sessions must be checked. Otherwise it calls reap, which only removes
// containers and TTL nodes.
func (l *loop) tick(expire, reap func()) {
	rep := l.s.rep
	rep.Advance(l.s.clock())
	now := l.s.now()
	// While the loop is late, signs of life may wait in its inputs. So nothing may expire.
	if !l.s.progress.late(now) && l.ticks.expiryDue(now) {
		l.touchSessions()
		before := rep.Counts().ExpiredSessions
		expire()
		expired := rep.Counts().ExpiredSessions - before
		l.s.metrics.StaleSessionsExpired.Add(expired)
		l.ticks.moreExpired = expired >= datadir.MaxExpired
	} else {
		reap()
	}
	reapAt, reaps := rep.ReapAt()
	l.ticks.schedule(now, reapAt, reaps)
}

// touchSessions reports the activity of the clients to the session tracker.
func (l *loop) touchSessions() {
	for rc := range l.s.rep.Conns {
		c := rc.Handle.(*conn)
		if seen := c.lastActivity(); seen != c.lastTouch {
			c.lastTouch = seen
			l.s.rep.Touch(rc, proto.Millis(seen))
		}
	}
}

// drain waits until the batch that is being written is on disk.
func (l *loop) drain() error {
	l.log.close()
	for job := range l.fromLog {
		if job.err != nil {
			return job.err
		}
	}
	return nil
}

// do calls f in the loop's goroutine and waits for it. It returns false if the loop has ended. If f
// returns an error, the server stops.
func (l *loop) do(f func() error) bool {
	done, called := make(chan struct{}), false
	select {
	case l.calls <- func() error { defer close(done); called = true; return f() }:
	case <-l.s.stopped:
		return false
	}
	// The loop does not call f if it finds that an earlier iteration has failed.
	select {
	case <-done:
	case <-l.ended:
	}
	return called
}

// maybeSnapshot starts a snapshot if enough transactions have been written since the last one.
func (l *loop) maybeSnapshot() {
	if !l.snapAt.due(l.sinceSnap, l.bytesSinceSnap, treeBytes(l.s.rep.Tree())) {
		return
	}
	if !l.s.snapshotMu.TryLock() {
		return
	}
	img := l.s.rep.Image()
	l.log.rollLog()
	l.sinceSnap, l.bytesSinceSnap = 0, 0
	l.snapAt = l.s.nextSnapTrigger()
	l.s.tasks.Go(func() {
		defer l.s.snapshotMu.Unlock()
		lowerPriority()
		if _, err := l.s.writeSnapshot(img); err != nil {
			l.s.log.Error("cannot write a snapshot; keeping the previous one",
				zap.Stringer("zxid", img.Zxid()), zap.Error(err))
		}
	})
}

var (
	_ replica.Log        = (*storage.Batch)(nil)
	_ storage.Prefetcher = (*replica.Loader)(nil)
)
