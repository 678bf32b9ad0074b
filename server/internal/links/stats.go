package links

import (
	"encoding/binary"
	"strconv"
	"sync/atomic"
	"time"

	"zebu/internal/monitor/metrics"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/server/etcdmetrics"
	"zebu/storage"
	"zebu/transport"
	"zebu/zab"
)

// maxBatchTimings is the number of batches whose times are stored. If a server is further behind,
// its delay is measured from the oldest of them.
const maxBatchTimings = 1024

// batchTiming describes the transactions that the loop handled in one iteration.
type batchTiming struct {
	zxid    proto.Zxid   // identifies the last transaction
	at      time.Time    // when it was proposed here or received from the leader
	created proto.Millis // the time on the leader's clock
}

// batchTimings contains the last batches. For each server, a cursor says how many batches it has
// logged since the current role began.
type batchTimings struct {
	ring [maxBatchTimings]batchTiming
	n    uint64 // number of batches since the role began
}

func (t *batchTimings) add(timing batchTiming) {
	t.ring[t.n%maxBatchTimings] = timing
	t.n++
}

// pass advances a cursor over all batches up to z and calls yield for each.
func (t *batchTimings) pass(cursor *uint64, z proto.Zxid, yield func(*batchTiming)) {
	if t.n > maxBatchTimings {
		*cursor = max(*cursor, t.n-maxBatchTimings)
	}
	for ; *cursor < t.n && t.ring[*cursor%maxBatchTimings].zxid <= z; *cursor++ {
		yield(&t.ring[*cursor%maxBatchTimings])
	}
}

// linkStats contains the statistics of one quorum link.
type linkStats struct {
	key                      string // the id of the other server
	established              time.Time
	observer, synced         bool
	extensions               proto.Extensions // that a learner has announced
	received, sent, requests int64            // packets since the learner has been synchronised
	lastZxid                 proto.Zxid
	acked                    uint64 // cursor in timings
	// whether it gets a snapshot, and whether synchronisation is in progress
	snapshot, syncing bool
	pings             pingTimer
	etcd              *etcdmetrics.Link // nil unless the other server is a member
	roundTrip         time.Duration     // by which early commit was chosen
	commitReason      string            // why early commit is on or off, as last logged
}

// Stats updates the metrics of a member of an ensemble. They have ZooKeeper's names. They are
// updated once for each batch, so that they do not slow down single writes. Only the loop uses the
// fields, except proposals.
type Stats struct {
	metrics  *metrics.Server
	serverID string       // the id of this server
	now      proto.Millis // the time of the current iteration

	// When these phases began; 0 if the server is not in that phase.
	looking, unavailable, syncStart proto.Millis
	stage                           status.Stage
	leads                           time.Time // when this server became the leader
	links                           map[proto.ServerID]*linkStats
	unreachableAt                   proto.Millis // when the members without a link were last counted

	timings           batchTimings
	logged, committed uint64 // cursors in timings
	proposals         proposalSizes
}

// proposalSizes contains the sizes of proposals in bytes. The loop updates them. Status reports
// read and reset them.
type proposalSizes struct{ last, min, max atomic.Int64 }

func (s *proposalSizes) reset() {
	s.last.Store(-1)
	s.min.Store(-1)
	s.max.Store(-1)
}

func (s *proposalSizes) observe(n int64) {
	s.last.Store(n)
	if least := s.min.Load(); least < 0 || n < least {
		s.min.Store(n)
	}
	if n > s.max.Load() {
		s.max.Store(n)
	}
}

func (s *proposalSizes) load() status.Sizes {
	return status.Sizes{Last: s.last.Load(), Min: s.min.Load(), Max: s.max.Load()}
}

func newStats(metrics *metrics.Server, id proto.ServerID) *Stats {
	st := &Stats{metrics: metrics, serverID: serverKey(id), links: map[proto.ServerID]*linkStats{}}
	st.proposals.reset()
	return st
}

func serverKey(id proto.ServerID) string { return strconv.FormatInt(int64(id), 10) }

// SetRole records the beginning of a role or of an election.
func (st *Stats) SetRole(s proto.PeerState) {
	for _, l := range st.links {
		l.etcd.Close()
	}
	clear(st.links)
	st.timings.n, st.logged, st.committed = 0, 0, 0
	now := max(1, st.now)
	switch {
	case s == proto.Looking:
		st.metrics.LookingCount.Inc()
		st.looking = now
		if st.unavailable == 0 {
			st.unavailable = now
		}
	case st.looking != 0:
		if s != proto.Observing {
			st.metrics.ElectionTime.Observe(int64(now - st.looking))
		}
		st.looking = 0
	}
}

// SetStage records that the role has reached a stage.
func (st *Stats) SetStage(stage status.Stage, s proto.PeerState) {
	if stage == st.stage {
		return
	}
	st.stage = stage
	now := max(1, st.now)
	switch stage {
	case status.Synchronization:
		st.syncStart = now
	case status.Broadcast:
		st.begin(now, s)
	}
}

// begin records that the server starts to serve clients.
func (st *Stats) begin(now proto.Millis, s proto.PeerState) {
	took := int64(0)
	if st.syncStart != 0 {
		took = int64(now - st.syncStart)
	}
	switch s {
	case proto.Leading:
		st.leads = time.Now()
		st.proposals.reset()
	case proto.Following:
		st.metrics.FollowerSyncTime.Observe(took)
	case proto.Observing:
		st.metrics.ObserverSyncTime.Observe(took)
	}
	if st.unavailable != 0 {
		took = int64(now - st.unavailable)
		st.metrics.UnavailableTime.Observe(took)
		if s == proto.Leading {
			st.metrics.LeaderUnavailableTime.Observe(took)
		}
	}
	st.unavailable, st.syncStart = 0, 0
}

// recordLink records a new link to a learner or to the leader.
func (st *Stats) recordLink(id proto.ServerID, observer bool) {
	st.removeLink(id)
	st.links[id] = &linkStats{
		key:         serverKey(id),
		established: time.Now(),
		observer:    observer,
		lastZxid:    -1,
	}
}

// removeLink records that a link has ended.
func (st *Stats) removeLink(id proto.ServerID) {
	if l := st.links[id]; l != nil {
		delete(st.links, id)
		l.etcd.Close()
		if l.syncing {
			st.inflight(l.snapshot)
		}
	}
}

// inflight records how many learners are being synchronised with a snapshot, or without one.
func (st *Stats) inflight(snapshot bool) {
	n := int64(0)
	for _, l := range st.links {
		if l.syncing && l.snapshot == snapshot {
			n++
		}
	}
	if snapshot {
		st.metrics.InflightSnapCount.Observe(n)
	} else {
		st.metrics.InflightDiffCount.Observe(n)
	}
}

// sent records packets that are being added to the queue of a link.
func (st *Stats) sent(
	id proto.ServerID, packets []proto.QuorumPacket, link *transport.Link, leading bool,
) {
	l := st.links[id]
	if l == nil {
		return
	}
	if !leading {
		requests := int64(0)
		for i := range packets {
			if packets[i].Type == proto.PacketRequest {
				requests++
			}
		}
		if requests > 0 {
			st.metrics.LearnerRequestProcessorQueueSize.Observe(requests)
		}
		return
	}
	waiting, _ := link.Queued()
	st.metrics.LearnerHandlerQpSize.Observe(l.key, int64(waiting))
	if l.synced {
		l.sent += int64(len(packets))
		if z := packets[len(packets)-1].Zxid; z > 0 {
			l.lastZxid = z
		}
	}
	for i := range packets {
		switch t := packets[i].Type; {
		case !l.synced:
			st.recordSync(l, t)
		case t == proto.PacketPing:
			l.pings.send()
		}
	}
}

// recordSync records how a learner is synchronised, and when that is done.
func (st *Stats) recordSync(l *linkStats, t proto.PacketType) {
	l.etcd.Observe(t, true)
	switch t {
	case proto.PacketSnap:
		st.metrics.SnapCount.Inc()
		l.syncing, l.snapshot = true, true
		st.inflight(true)
	case proto.PacketDiff, proto.PacketTrunc:
		st.metrics.DiffCount.Inc()
		l.syncing, l.snapshot = true, false
		st.inflight(false)
	case proto.PacketUpToDate:
		l.syncing, l.synced, l.acked = false, true, st.timings.n
		st.inflight(l.snapshot)
	}
}

// received records packets that were received over a link.
func (st *Stats) received(id proto.ServerID, packets []proto.QuorumPacket, leading bool) {
	if leading {
		st.fromLearner(st.links[id], packets)
		return
	}
	var proposals, commits int64
	var last *proto.QuorumPacket // the last transaction
	for i := range packets {
		switch p := &packets[i]; p.Type {
		case proto.PacketProposal:
			proposals++
			last = p
		case proto.PacketCommit, proto.PacketCommitAndActivate:
			commits++
		case proto.PacketInform:
			commits++
			last = p
		case proto.PacketSnap, proto.PacketUpToDate:
			st.etcdLink(id).Observe(p.Type, false)
		}
	}
	st.metrics.LearnerProposalReceivedCount.Add(proposals)
	st.metrics.LearnerCommitReceivedCount.Add(commits)
	if last == nil || st.stage != status.Broadcast {
		return // during synchronisation, transactions may be years old
	}
	timing := batchTiming{zxid: last.Zxid, at: time.Now(), created: txnTime(last.Data)}
	st.timings.add(timing)
	if proposals > 0 {
		observeAge(st.metrics.ProposalLatency, timing.at, timing.created)
	} else {
		observeAge(st.metrics.CommitPropagationLatency, timing.at, timing.created)
	}
}

func (st *Stats) fromLearner(l *linkStats, packets []proto.QuorumPacket) {
	if l == nil {
		return
	}
	var ack proto.Zxid
	var requests, revalidations int64
	for i := range packets {
		switch p := &packets[i]; p.Type {
		case proto.PacketAck:
			ack = max(ack, p.Zxid)
		case proto.PacketRequest:
			requests++
		case proto.PacketRevalidate:
			revalidations++
		case proto.PacketPing:
			l.pings.answer()
		}
	}
	st.metrics.RevalidateCount.Add(revalidations)
	l.requests += requests
	if l.synced {
		l.received += int64(len(packets))
	}
	if ack != 0 {
		st.ack(l.key, &l.acked, ack)
	}
}

// ack records that a server has logged all transactions up to z.
func (st *Stats) ack(key string, cursor *uint64, z proto.Zxid) {
	now := time.Now()
	st.timings.pass(cursor, z, func(timing *batchTiming) {
		st.metrics.AckLatency.Observe(key, now.Sub(timing.at).Milliseconds())
	})
}

// txnTime returns when a transaction was created, by the clock of the leader that created it.
func txnTime(txn []byte) proto.Millis {
	const at = 8 + 4 + 8 // offset in the header, after the session, the cxid and the zxid
	if len(txn) < at+8 {
		return 0
	}
	return proto.Millis(binary.BigEndian.Uint64(txn[at:]))
}

// observeAge records the age of a transaction. If the clocks of the servers differ, the age may be
// negative. Then it is not recorded.
func observeAge(s *metrics.Summary, now time.Time, created proto.Millis) {
	if age := now.UnixMilli() - int64(created); age >= 0 {
		s.Observe(age)
	}
}

// Proposed records transactions that this leader writes to its log and sends to the learners.
func (st *Stats) Proposed(writes []zab.Write) {
	var last *zab.Txn
	n := int64(0)
	for i := range writes {
		if writes[i].Kind == zab.AppendTxn {
			last = &writes[i].Txn
			st.proposals.observe(int64(len(last.Data)))
			n++
		}
	}
	if n == 0 {
		return
	}
	st.metrics.ProposalCount.Add(n)
	st.timings.add(batchTiming{zxid: last.Zxid, at: time.Now(), created: txnTime(last.Data)})
}

// Wrote records that a batch is durable.
func (st *Stats) Wrote(b *storage.Batch, s proto.PeerState) {
	now := time.Now()
	st.timings.pass(&st.logged, b.Last(), func(timing *batchTiming) {
		took := now.Sub(timing.at).Milliseconds()
		st.metrics.SyncProcessorQueueAndFlushTime.Observe(took)
		if s != proto.Observing {
			observeAge(st.metrics.ProposalAckCreationLatency, now, timing.created)
		}
		if s == proto.Leading {
			st.metrics.AckLatency.Observe(st.serverID, took)
		}
	})
}

// Applied records n committed transactions, the last of which is z. They were applied between start
// and end.
func (st *Stats) Applied(n int64, z proto.Zxid, start, end time.Time, s proto.PeerState) {
	metrics := st.metrics
	metrics.CommitsQueued.Add(n)
	metrics.CommitsQueuedInCommitProcessor.Observe(n)
	metrics.WritesIssuedInCommitProc.Observe(n)
	metrics.CommitProcessTime.Observe(end.Sub(start).Milliseconds())
	metrics.WriteBatchTimeInCommitProcessor.Observe(end.Sub(start).Milliseconds())
	metrics.ApplyTime.Observe(end.Sub(start).Microseconds())
	if s == proto.Leading {
		metrics.CommitCount.Add(n)
	}
	st.timings.pass(&st.committed, z, func(timing *batchTiming) {
		observeAge(metrics.PropagationLatency, end, timing.created)
		waited := start.Sub(timing.at)
		metrics.WriteCommitprocTime.Observe(waited.Milliseconds())
		switch s {
		case proto.Leading:
			metrics.QuorumAckLatency.Observe(waited.Milliseconds())
			metrics.QuorumTime.Observe(waited.Microseconds())
		case proto.Following:
			observeAge(metrics.CommitPropagationLatency, start, timing.created)
		}
	})
}

// Advance sets the time at the beginning of an iteration.
func (st *Stats) Advance(now proto.Millis) { st.now = now }

// LeaderSince returns when this server last became the leader.
func (st *Stats) LeaderSince() time.Time { return st.leads }
