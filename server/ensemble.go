package server

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/election"
	"zebu/internal/data/datadir"
	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/status"
	"zebu/transport"
	"zebu/zab"
)

// roleState is the current role of this server in its ensemble. Other goroutines read it in
// Server.role.
type roleState struct {
	mode              status.Mode
	serving           bool
	leader            proto.ServerID
	vote              election.Vote
	accepted, current proto.Epoch
	config            *quorum.Config
	self              *quorum.Member
	state             proto.PeerState
	stage             status.Stage
	leaderSince       time.Time // when this server became the leader
	learners          zab.LearnerCounts
	master            proto.ServerID // the server from which an observer learns
	servesObservers   bool           // this follower serves observers
}

// ensemble is the part of the loop that only a member of an ensemble has. It drives the
// [replica.Member]: it writes to disk and sends to other servers what the member returns from
// Ready. Only the loop uses its fields.
type ensemble struct {
	l        *loop
	s        *Server
	m        *replica.Member
	security *linkSecurity
	files    *datadir.ConfigFiles
	mesh     *transport.Mesh
	self     *quorum.Member // from the last configuration that contained this server

	role      proto.PeerState // there are no links while it is Looking
	listener  *transport.Listener
	masters   masterSelector
	dialing   context.CancelFunc // cancels the connection to the leader
	links     map[proto.ServerID]*transport.Link
	peers     map[*transport.Link]proto.ServerID
	fromLinks *linkInbox
	dialed    chan dialResult
	loaded    chan loadedSnapshot
	answers   chan logAnswer
	views     []snapshotView    // for SNAP messages that are about to be sent
	shared    []*sharedKeySpace // opened in the current role
	// staged is the etcd key space that was received with a leader's snapshot. It is installed
	// together with the snapshot.
	staged *keySpace
	// keyState is the member's state of the key space keyStateOf, as last published.
	keyState    replica.KeyState
	keyStateOf  *keySpace
	refusesKeys bool
	// closing counts the links that are being closed, and the goroutines that send to the channels
	// above.
	closing sync.WaitGroup
	ports   sync.WaitGroup // listeners that are being closed

	// roomNeeded is how many bytes must be free for the leader's snapshot. It is 0 unless there was
	// too little room.
	roomNeeded int64
	roomRetry  time.Time // when to try again even if there is still too little

	open   bool // new connections are let through
	timer  *time.Timer
	wakeAt proto.Millis
	outbox map[proto.ServerID][]proto.QuorumPacket // messages that are being sent, by receiver
	// txns is the number of applied transactions when that was last checked. It shows when a
	// snapshot is due.
	txns   int64
	logged int64
	// markedLogged is false if the next write to the log may be the first; see markLogged.
	markedLogged bool

	oracle oracleReader
	voting votingState
	stats  *memberStats
}

// dialResult is the result of connecting to the leader.
type dialResult struct {
	leader proto.ServerID
	link   *transport.Link
	err    error
}

// loadedSnapshot is a snapshot that was received over a link.
type loadedSnapshot struct {
	link   *transport.Link
	zxid   proto.Zxid
	loader *replica.Loader
	space  *keySpace // the etcd key space that was received with it
	err    error
}

// logAnswer is the answer to a question about the log on disk.
type logAnswer struct {
	query  zab.LogQuery
	answer zab.LogAnswer
}

func newEnsemble(l *loop, disk replica.Disk) (*ensemble, error) {
	s := l.s
	q := &s.cfg.Quorum
	self := q.Config.Member(q.ServerID)
	if self == nil {
		return nil, fmt.Errorf("%s: myid is %d, but there is no server.%d line", s.cfg.File,
			q.ServerID, q.ServerID)
	}
	security, err := newLinkSecurity(s)
	if err != nil {
		return nil, err
	}
	files := datadir.NewConfigFiles(s.cfg, s.log)
	lastSeen, err := files.LastSeen(q)
	if err != nil {
		return nil, err
	}
	e := &ensemble{
		l: l, s: s, security: security, self: self, files: files, role: proto.Looking,
		links: map[proto.ServerID]*transport.Link{}, peers: map[*transport.Link]proto.ServerID{},
		dialed: make(chan dialResult), loaded: make(chan loadedSnapshot), answers: make(chan logAnswer),
		timer: time.NewTimer(time.Hour), outbox: map[proto.ServerID][]proto.QuorumPacket{}, stats: newMemberStats(s.metrics, q.ServerID),
	}
	e.fromLinks = newLinkInbox(l.in.wake, e.handleInline)
	e.voting.load(s, &disk)
	e.m = replica.NewMember(replica.MemberOptions{
		ID: q.ServerID, Committed: &q.Config, LastSeen: lastSeen, Reconfig: q.Reconfig, LogSync: q.SnapshotSizeFactor >= 0,
		ReadOnly: s.cfg.ReadOnlyMode, SnapSync: q.ForceSnapshotSync, Oracle: q.OraclePath != "", Rules: rules(q),
		Timing:          zab.Timing{Tick: s.cfg.TickTime, InitLimit: q.InitLimit, SyncLimit: q.SyncLimit},
		MinNotification: millis(q.MinNotification), MaxNotification: millis(q.MaxNotification),
		MaxSnapSyncs: q.MaxConcurrentSnapSyncs, MaxDiffSyncs: q.MaxConcurrentDiffSyncs,
		EpochWait: epochWait(q), ObserverCache: observerCache(q),
		MaxBuffer: maxBuffer(s.cfg.Limits.MaxBuffer),
	}, s.rep, disk)
	return e, nil
}

func millis(d time.Duration) proto.Millis { return proto.Millis(d.Milliseconds()) }

// serve takes part in the ensemble until ctx ends or an error occurs.
func (e *ensemble) serve(ctx context.Context) error {
	if err := e.start(ctx); ctx.Err() != nil && err != nil {
		return nil // the server was stopped while it was starting
	} else if err != nil {
		return err
	}
	defer e.stop()
	return e.run(ctx, e.l.ticks.C)
}

// start opens the election port and starts the first election.
func (e *ensemble) start(ctx context.Context) error {
	mesh, err := transport.StartMesh(ctx, e.meshOptions())
	if err != nil {
		return &PortError{sock.ListenError(err, e.serverLine())}
	}
	e.mesh = mesh
	e.s.rep.LendBuffer(e.l.out[:0])
	e.advance()
	e.stats.setRole(proto.Looking)
	e.m.Start()
	return e.runMember()
}

// stop closes all links and ports and waits until that is done.
func (e *ensemble) stop() {
	defer e.security.Close()
	e.closeLinks(errStopping)
	e.mesh.Close()
	drained := make(chan struct{})
	// The goroutines end only after the loop below has received what they send.
	go func() {
		e.ports.Wait()
		e.closing.Wait()
		close(drained)
	}()
	for {
		select {
		case <-e.fromLinks.events:
		case d := <-e.dialed:
			if d.link != nil {
				d.link.Close(errStopping) // e.close would race with closing.Wait
			}
		case ld := <-e.loaded:
			e.replaceStaged(nil, ld.space)
		case <-e.answers:
		case <-drained:
			return
		}
	}
}

// run is the main loop of a server in an ensemble.
func (e *ensemble) run(ctx context.Context, tick <-chan time.Time) error {
	l := e.l
	var drained <-chan struct{}
	if l.s.etcd != nil {
		drained = l.s.etcd.queue.drained
	}
	for {
		events, votes := e.fromLinks.events, e.mesh.Wake()
		if e.diskIsBehind() {
			events = nil
		}
		input := func() error { return nil }
		var stopped bool
		var fatal error
		e.fromLinks.release()
		select {
		case <-ctx.Done():
			stopped = true
		case fatal = <-l.s.fatal:
		case <-l.in.wake:
			// Under load, other connections have requests too. Let them add these, so that one
			// iteration handles all of them.
			runtime.Gosched()
		case job := <-l.fromLog:
			input = func() error { return e.handleLogJob(&job) }
		case input = <-l.calls:
		case <-tick:
			input = func() error { l.tick(e.expireSessions, e.m.Reap); return nil }
		case <-e.timer.C:
			input = func() error { e.wakeAt = 0; return nil }
		case <-votes:
		case <-drained: // events must be checked again
		case ev := <-events:
			input = func() error { e.fromLinks.drain(&ev, e.linkEvent); return nil }
		case d := <-e.dialed:
			input = func() error { e.handleDial(d); return nil }
		case ld := <-e.loaded:
			input = func() error { e.snapshotLoaded(ld); return nil }
		case a := <-e.answers:
			input = func() error { e.m.LogAnswer(a.query, a.answer); return nil }
		}
		if err := cmp.Or(e.fromLinks.acquire(), fatal); err != nil {
			return err
		}
		if stopped {
			return l.drain()
		}
		if err := e.handle(input); err != nil {
			return err
		}
	}
}

// diskIsBehind reports whether packets must wait, because they arrive faster than the disk writes.
func (e *ensemble) diskIsBehind() bool { return e.l.full() || e.s.etcd.isBacklogFull() }

// waitsForDisk reports whether an iteration does not count as progress, because of a disk. behind
// says that the iteration could take no inputs.
func (e *ensemble) waitsForDisk(behind bool) bool {
	now := e.stats.now.Mono
	if e.m.Serving() && behind {
		return true
	}
	writing := max(e.l.log.appending.elapsed(now), e.l.log.calling.elapsed(now))
	return writing > e.s.progress.limit && e.m.NeedsOwnDisk()
}

// catchUp begins an iteration of a loop that is late. The member must act on the time before it
// sees any request. For example, a leader that has been replaced must not renew a lease.
func (e *ensemble) catchUp(now proto.Millis) error {
	e.s.closeOverdue(now)
	patience := e.s.progress.limit
	if e.l.log.full() { // unlike the etcd key space, a busy log never pauses for long
		patience /= 2
	}
	if e.diskIsBehind() && e.s.progress.gap(now) > patience {
		e.m.ResignForDisk()
	}
	return e.runMember()
}

// handleInline runs an iteration in the reader of a link; see [linkInbox].
func (e *ensemble) handleInline(ev transport.LinkEvent) (bool, error) {
	if !e.m.Serving() || e.diskIsBehind() {
		return false, nil
	}
	return true, e.handle(func() error { e.linkEvent(&ev); return nil })
}

// handle is one iteration of the loop. It calls input, and handles everything that results from it.
func (e *ensemble) handle(input func() error) error {
	l := e.l
	l.s.rep.LendBuffer(l.out[:0])
	e.advance()
	if now := e.stats.now.Mono; e.s.progress.late(now) {
		if err := e.catchUp(now); err != nil {
			return err
		}
	}
	// A busy loop is behind after every iteration, so only the time before counts.
	behind := e.diskIsBehind()
	if err := input(); err != nil {
		return err
	}
	behind = behind && e.diskIsBehind()
	for _, ev := range e.mesh.Events() {
		e.meshEvent(ev)
	}
	if !l.full() {
		l.rejectClients = e.role == proto.Leading && !e.s.cfg.Quorum.LeaderServes
		l.plan(l.in.take(), e.m)
	}
	e.askOracle()
	if err := e.runMember(); err != nil {
		return err
	}
	l.answerReady()
	l.recordProgress(e.waitsForDisk(behind))
	l.finish()
	return nil
}

// expireSessions holds the state lock, because local sessions end without a transaction.
func (e *ensemble) expireSessions() {
	e.s.state.Lock()
	defer e.s.state.Unlock()
	e.m.Tick()
	e.l.deliver()
}

// handleLogJob handles a finished job of the log writer.
func (e *ensemble) handleLogJob(job *logJob) error {
	switch {
	case job.err != nil:
		return job.err
	case job.batch == nil:
		e.l.log.finishFunc()
		return job.done()
	case job.skipped:
		e.l.log.finishBatch(job.batch)
		return nil
	}
	e.m.Synced(job.batch.Last())
	e.markLogged()
	e.logged += int64(job.batch.Bytes())
	e.stats.wrote(job.batch, e.role)
	e.l.log.finishBatch(job.batch)
	return nil
}

// runMember lets the member run until only further input or time can change anything.
func (e *ensemble) runMember() error {
	wake, err := e.m.Run(memberIO{e})
	if err != nil {
		return err
	}
	e.setTimer(wake)
	e.publish()
	return nil
}

// deliver lets the member apply transactions. Between chunks it releases the state lock, so that
// readers can proceed.
func (e *ensemble) deliver() error {
	l := e.l
	start := time.Now()
	for more := true; more; {
		var err error
		l.s.state.Lock()
		more, err = e.m.Deliver(applyChunk)
		e.takeViews()
		l.deliver()
		l.s.state.Unlock()
		if err != nil {
			return err
		}
	}
	l.s.reportDigestMismatches()
	if n := l.s.rep.Counts().Transactions; n != e.txns && e.m.Serving() {
		e.stats.applied(n-e.txns, l.s.rep.Applied(), start, time.Now(), e.m.State())
		l.sinceSnap += int(n - e.txns)
		l.bytesSinceSnap += e.logged
		e.txns, e.logged = n, 0
		l.maybeSnapshot()
	}
	return nil
}

// setTimer sets the timer to the time at which the member has to act next.
func (e *ensemble) setTimer(at proto.Millis) {
	if at == e.wakeAt && at != 0 {
		return
	}
	e.wakeAt = at
	wait := time.Hour
	if at != 0 {
		wait = max(time.Millisecond, time.Duration(at-e.s.now())*time.Millisecond)
	}
	e.timer.Reset(wait)
}

// publish makes the current role available to the rest of the server.
func (e *ensemble) publish() {
	p := roleState{mode: mode(e.m.State()), serving: e.m.Serving(), leader: e.m.Leader(), vote: e.m.Vote(), config: e.m.Config()}
	p.accepted, p.current = e.m.Epochs()
	e.voting.update(e)
	e.describe(&p)
	e.updateMembers()
	e.updatePlainPeers()
	e.publishKeyState()
	if e.m.ReadOnly() {
		p.mode, p.serving = status.ReadOnly, true
	}
	e.acceptClients(p.serving)
	if old := e.s.role.Load(); old == nil || *old != p {
		now := p // the copy is allocated only if something has changed
		e.s.role.Store(&now)
		if p.serving {
			e.roomNeeded = 0
			e.s.problems.set(noRoom, "")
		}
		e.s.limitRequests(p.state, p.config.Voters().Len())
		if old == nil || old.mode != p.mode || old.serving != p.serving || old.leader != p.leader {
			e.s.log.Info("role", zap.String("state", e.m.State().String()), zap.Bool("serving", p.serving),
				zap.Int64("leader", max(-1, int64(p.leader))), // -1 during an election
				zap.Int64("epoch", int64(p.current)), zap.Stringer("zxid", e.s.rep.Applied()))
		}
	}
}

// acceptClients lets new connections through, or makes them wait.
func (e *ensemble) acceptClients(on bool) {
	if e.open != on {
		e.open = on
		e.s.service.set(on)
	}
}

func mode(s proto.PeerState) status.Mode {
	switch s {
	case proto.Leading:
		return status.Leader
	case proto.Following:
		return status.Follower
	case proto.Observing:
		return status.Observer
	}
	return ""
}

// write passes the member's writes to the log writer.
func (e *ensemble) write(writes []zab.Write) {
	if e.role == proto.Leading {
		e.stats.proposed(writes)
	}
	q := e.l.log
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
