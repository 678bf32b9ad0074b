package server

import (
	"context"
	"time"

	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/clients"
	"zebu/server/internal/env"
	"zebu/server/internal/health"
	"zebu/server/internal/inbox"
	"zebu/server/internal/keyspace"
	"zebu/server/internal/state"
	"zebu/storage"
	"zebu/znode"
)

// applyChunk is the number of transactions that are applied before the state lock is released for
// readers.
const applyChunk = 256

// maxKeptOutput is the size up to which the loop reuses its buffer for replies.
const maxKeptOutput = 4 << 20

// loop is the only writer of the replica. It plans requests and adds them to log batches. It
// applies committed transactions and answers their requests. It is one goroutine, except as
// [links.Inbox] describes.
//
// This type has the steps that all servers share. [standalone] and [ensemble] call them.
type loop struct {
	*loopHandle
	env *env.Env
	// The loop may read the replica and plan without a lock. It locks state to change what other
	// goroutines can see.
	replica *replica.Replica
	state   *state.State

	log       *logQueue
	writer    *logWriter
	clients   *clients.Set
	audit     *clients.AuditLog
	keys      *keyspace.Service // nil if the etcd API is disabled
	treeWatch *TreeWatch        // nil if discovery is disabled
	snapshots *snapshotter
	progress  *health.Progress
	observer  KeysObserver // may be nil

	ticks         *ticks
	out           []byte // the buffer for replies
	rejectClients bool   // this server leads, and leaderServes is off
	mismatches    int64  // the number of digest mismatches that have been reported
}

// run lets the standalone server or the member serve, until ctx ends or until an error prevents it
// from continuing. Nothing is acknowledged after that.
func (l *loop) run(ctx context.Context, serve func(context.Context) error) error {
	defer close(l.ended)
	defer l.log.close()
	defer l.in.Close()
	l.ticks = newTicks(l.env.Config.TickTime)
	defer l.ticks.Stop()
	return serve(ctx)
}

// full reports whether the loop must take no more requests until a disk has caught up.
func (l *loop) full() bool { return l.log.full() || l.otherFilesAreBehind() }

// otherFilesAreBehind is the part of full that is not about the transaction log.
func (l *loop) otherFilesAreBehind() bool { return l.audit.Full() || l.snapshots.isBehind() }

// requestHandler is the [replica.Replica] of a standalone server, or a [replica.Member].
type requestHandler interface {
	Submit(*replica.Conn, *replica.Request)
	Call(*replica.Call)
}

// plan passes the items from the inbox to the handler. For a write, the handler makes a transaction
// or forwards the request to the leader.
func (l *loop) plan(items []inbox.Item, handler requestHandler) {
	met := l.env.Metrics
	clock := l.env.Clock()
	l.replica.Advance(clock)
	l.clients.TouchActive(l.replica, clock.Mono)
	if len(items) == 0 {
		return
	}
	l.progress.BeginWork(clock.Mono)
	start := time.Now()
	met.PrepProcessorQueued.Add(int64(len(items)))
	met.PrepProcessorQueueSize.Observe(int64(len(items)))
	for i := range items {
		if i%znode.PrefetchSize == 0 {
			l.prefetch(items[i:])
		}
		it := &items[i]
		switch it.Kind {
		case inbox.Request:
			if l.clients.IsStale(&it.Request) {
				it.Request.Refuse = proto.ErrThrottledOp
				met.ThrottledOps.Inc()
			}
			clients.Taken(it.Conn, &it.Request, clock.Mono)
			handler.Submit(it.Conn, &it.Request)
		case inbox.Connect:
			l.connect(it)
		case inbox.Closed:
			l.change(func() { l.replica.Disconnect(it.Conn) })
			clients.Forget(it.Conn)
		case inbox.Call:
			handler.Call(it.Call)
		}
	}
	took := time.Since(start)
	met.PrepProcessTime.Observe(took.Milliseconds())
	met.PlanTime.Observe(took.Microseconds())
}

// prefetch loads the nodes of the next items into the processor's cache.
func (l *loop) prefetch(items []inbox.Item) {
	l.replica.Tree().Prefetch(len(items), func(i int) (proto.OpCode, []byte) {
		return items[i].Request.Op, items[i].Request.Body
	})
}

// connect passes the ConnectRequest of a new connection to the replica. It closes the connection if
// it cannot decode the request.
func (l *loop) connect(it *inbox.Item) {
	var req proto.ConnectRequest
	d := proto.NewDecoder(it.Request.Body)
	req.Decode(&d)
	if d.Err() != nil || l.rejectClients {
		clients.Refuse(it.Conn)
		return
	}
	l.env.Metrics.ConnectionRequestCount.Inc()
	if req.SessionID != 0 {
		l.env.Metrics.ConnectionRevalidateCount.Inc()
	}
	l.change(func() { l.replica.Connect(it.Conn, &req, it.Request.At) })
}

// answerReady answers requests that need no transaction.
func (l *loop) answerReady() {
	if l.replica.HasReadyRequests() {
		l.change(l.replica.AnswerReadyRequests)
	}
}

// sweep removes some watches of closed connections, and lets another iteration follow if there are
// more.
func (l *loop) sweep() {
	if !l.replica.MustSweep() {
		return
	}
	l.state.Lock()
	l.replica.RemoveClosedWatches()
	l.state.Unlock()
	l.in.Wake()
}

// change runs f, which changes what readers see, under the state lock. It queues the outputs before
// it unlocks, so nobody can read a change before its events are queued.
func (l *loop) change(f func()) {
	l.state.Lock()
	defer l.state.Unlock()
	f()
	l.queueOutputs()
}

// queueOutputs passes on what the replica has produced: replies and events to the outboxes of the
// clients, and changes to the etcd key space, discovery and the audit log. The caller holds the
// state lock for writing.
func (l *loop) queueOutputs() {
	outs, buf := l.replica.Outputs()
	l.audit.AddEndedEphemerals(l.replica)
	l.clients.RecordEndings(l.replica)
	changes := l.replica.TakeTriggeredWatches()
	l.treeWatch.add(l.replica, changes)
	l.clients.CountChanges(changes)
	if ttl := l.replica.TakeTTLCounts(); ttl.Created+ttl.Deleted > 0 {
		l.env.Metrics.TTLNodeCreatedCount.Add(ttl.Created)
		l.env.Metrics.TTLNodeDeletedCount.Add(ttl.Deleted)
	}
	l.showKeys()
	l.keys.QueueChanges(l.replica)
	if len(outs) == 0 {
		return
	}
	l.clients.QueueOutputs(outs, buf)
	l.out = buf[:0]
	if cap(l.out) > maxKeptOutput {
		l.out = nil
	}
	l.replica.LendBuffer(l.out)
}

// showKeys passes the etcd keys to the observer.
func (l *loop) showKeys() {
	if l.observer == nil || l.replica.Etcd() == nil {
		return
	}
	if isDone := l.observer.Observe(l.replica.Etcd()); isDone {
		l.observer = nil
	}
}

// maybeSnapshot counts applied transactions and their size, and starts a snapshot if one is due.
func (l *loop) maybeSnapshot(txns int, bytes int64) {
	if img := l.snapshots.takeIfDue(l.replica, txns, bytes); img != nil {
		l.log.rollLog()
		l.snapshots.writeInBackground(img, l.in.Wake)
	}
}

func (l *loop) reportDigestMismatches() {
	l.mismatches = reportDigestMismatches(l.env, l.replica, l.mismatches)
}

// finish ends an iteration. It sends what queueOutputs has queued, and wakes the callers of the
// etcd API. blocked says that the loop waits for a disk, which is no progress.
func (l *loop) finish(blocked bool) {
	if !blocked {
		l.recordProgress()
	}
	l.progress.EndWork()
	l.localSessions.Store(int64(l.replica.LocalSessions()))
	l.clients.Flush()
	for _, ns := range l.replica.TakeOverQuota() {
		l.env.Metrics.QuotaExceededErrorPerNamespace.Add(ns, 1)
	}
	l.reportEphemerals()
	l.reportExhausted()
	l.reportUninherited()
	l.obeyLimits()
	l.proposed.Store(int64(l.replica.Proposed()))
	if counts := l.replica.LeaseCounts(); counts != *l.leases.Load() {
		changed := counts // the copy is allocated only if something has changed
		l.leases.Store(&changed)
	}
	for _, c := range l.replica.TakeCalls() {
		if c.Caller != nil {
			c.Caller.Answered()
		}
	}
	l.sweep()
}

func (l *loop) recordProgress() {
	now := l.env.Now()
	if l.progress.Gap(now) < env.Millis(minTick)/2 {
		return
	}
	// The watchdog has not seen the gap if the whole process was suspended. The connections must be
	// closed before their readers see the new time.
	l.clients.Resume(now)
	l.progress.Record(now)
}

// tick calls expire if sessions must be checked. Otherwise it calls reap, which only removes
// containers and TTL nodes.
func (l *loop) tick(expire, reap func()) {
	rep := l.replica
	rep.Advance(l.env.Clock())
	now := l.env.Now()
	// While the loop is late, signs of life may wait in its inputs. So nothing may expire.
	if !l.progress.Late(now) && l.ticks.expiryDue(now) {
		clients.TouchSessions(rep)
		before := rep.Counts().ExpiredSessions
		l.progress.BeginWork(now)
		expire()
		expired := rep.Counts().ExpiredSessions - before
		l.env.Metrics.StaleSessionsExpired.Add(expired)
		l.ticks.moreExpired = expired >= maxExpired
	} else {
		reap()
	}
	reportKeeperPath(l.env, rep)
	reportKeyRemoval(l.env, rep)
	reapAt, reaps := rep.ReapAt()
	l.ticks.schedule(now, reapAt, reaps)
}

// drain waits until the batch that is being written is on disk.
func (l *loop) drain() error {
	l.log.close()
	for job := range l.writer.finished {
		if job.err != nil {
			return job.err
		}
	}
	return nil
}

var (
	_ replica.Log     = (*storage.Batch)(nil)
	_ storage.Builder = (*replica.Loader)(nil)
	_ storage.Image   = (*replica.Image)(nil)
)
