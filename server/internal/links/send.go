package links

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"math"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/server/internal/env"
	"zebu/storage"
	"zebu/transport"
	"zebu/zab"
)

const (
	// unlimited is the limit of a link's queue: a full queue never closes a link. What a learner
	// sends is limited by the turns of its clients. What it is sent is limited by congestedBytes.
	unlimited = math.MaxInt
	// congestedBytes is the size of a link's queue from which the learner gets further transactions
	// from the log on disk, if memory is ample.
	congestedBytes = 32 << 20
)

// ReportCongestion tells the member about the links for which much waits. It must not be called
// while the member runs.
func (s *Set) ReportCongestion() {
	for _, id := range s.congested {
		if link := s.links[id]; link != nil && s.isCongested(link) {
			s.member.Congested(id)
		}
	}
	s.congested = s.congested[:0]
}

func (s *Set) isCongested(link *transport.Link) bool {
	_, bytes := link.Queued()
	return int64(bytes) >= s.env.Memory.ForQueue(congestedBytes)
}

// Send sends messages over their links, in order.
func (s *Set) Send(messages []zab.Message) {
	snapshots := s.snapshots // they all belong to the SNAP packets among these messages
	s.snapshots = nil
	s.closeUnsent(snapshots, messages)
	if len(messages) == 0 {
		return
	}
	for i := range messages {
		m := &messages[i]
		link := s.links[m.To]
		if link == nil {
			continue
		}
		if m.LogThrough != 0 {
			s.env.Log.Info("sending transactions from the log on disk to a learner",
				zap.Int64("server", int64(m.To)), zap.Stringer("after", m.LogAfter),
				zap.Stringer("through", m.LogThrough))
			s.flush(m.To)
			s.stream(link, logStream{s.history.Store, *m})
			continue
		}
		if beginsSync(&m.Packet) && s.syncGate.isShut() {
			s.flush(m.To)
			s.stream(link, s.syncGate)
		}
		// Only zebu servers send their jute.maxbuffer. They also read the size.
		if m.Packet.Type == proto.PacketSnap && s.member.MaxBuffer(m.To) != 0 {
			m.Packet.Data = s.stateSize(m.To).appendTo(nil)
		}
		out := s.outboxFor(m.To)
		*out = append(*out, m.Packet)
		s.logSync(m.To, &m.Packet)
		s.recordUnlisted(m.To, &m.Packet)
		switch m.Packet.Type {
		case proto.PacketUpToDate: // learners send neither this nor SNAP
			link.SetTimeout(s.env.WorkLimit()) // the member applies syncLimit by its own clock
		case proto.PacketSnap:
			s.flush(m.To)
			s.stream(link, newestSnapshot(snapshots, m.To))
		}
		if m.EndsBatch {
			s.streamOutbox(m.To, link)
		}
	}
	for id := range s.outbox {
		s.flush(id)
	}
}

// SyncStart returns when the current role first began to synchronise a learner, or 0.
func (s *Set) SyncStart() proto.Millis { return s.timeline.syncStart }

// logSync logs how a learner is synchronised. Both the leader and the learner log it.
func (s *Set) logSync(peer proto.ServerID, p *proto.QuorumPacket) {
	if beginsSync(p) {
		s.timeline.syncStart = cmp.Or(s.timeline.syncStart, s.env.Now(), 1)
		s.env.Log.Info("syncing with a peer",
			zap.Stringer("by", p.Type), zap.Stringer("zxid", p.Zxid),
			zap.Int64("server", int64(peer)))
	}
}

func beginsSync(p *proto.QuorumPacket) bool {
	return p.Type == proto.PacketDiff || p.Type == proto.PacketTrunc || p.Type == proto.PacketSnap
}

// DelaySyncs makes each synchronisation that begins from now on wait until open is closed.
func (s *Set) DelaySyncs(open <-chan struct{}) { s.syncGate = gate{open, s.stopped} }

// gate is an empty stream that holds back the rest of a link's queue. The zero value is open.
type gate struct{ open, stopped <-chan struct{} }

func (g gate) isShut() bool {
	select {
	case <-g.open:
		return false
	default:
		return g.open != nil
	}
}

// WriteTo implements [io.WriterTo].
func (g gate) WriteTo(io.Writer) (int64, error) {
	select {
	case <-g.open:
		return 0, nil
	case <-g.stopped:
		return 0, env.ErrStopping
	}
}

// outboxFor returns the packets that wait for flush. A pointer saves a write to the map for each.
func (s *Set) outboxFor(id proto.ServerID) *packetStream {
	out := s.outbox[id]
	if out == nil {
		out = new(packetStream)
		s.outbox[id] = out
	}
	return out
}

func (s *Set) flush(id proto.ServerID) {
	out := s.outboxFor(id)
	packets := *out
	if len(packets) == 0 {
		return
	}
	if link := s.links[id]; link != nil {
		s.stats.sent(id, packets, link, id != s.member.Leader())
		link.Send(packets...)
		if s.isCongested(link) {
			s.congested = append(s.congested, id)
		}
	}
	clear(packets)
	*out = packets[:0]
}

// stream adds a stream to the queue of a link. The member learns when all streams have been sent.
func (s *Set) stream(link *transport.Link, src io.WriterTo) {
	s.progressOf(link).streams++
	link.Stream(src)
}

// streamOutbox is flush for a batch of any size. It does not count for the limit of the link's
// queue, because the transactions are not copied.
func (s *Set) streamOutbox(id proto.ServerID, link *transport.Link) {
	packets := *s.outboxFor(id)
	s.stats.sent(id, packets, link, true)
	s.stream(link, packets)
	delete(s.outbox, id)
}

// packetStream writes packets.
type packetStream []proto.QuorumPacket

// WriteTo implements [io.WriterTo].
func (packets packetStream) WriteTo(w io.Writer) (int64, error) {
	c := countingWriter{w: bufio.NewWriterSize(w, 64<<10)}
	err := c.writePackets(packets)
	return c.n, errors.Join(err, c.w.Flush())
}

// logStream writes the transactions that a message requests from the log. It must leave out none,
// because ZooKeeper's learner accepts a gap.
type logStream struct {
	store *storage.Store
	m     zab.Message
}

// WriteTo implements [io.WriterTo].
func (l logStream) WriteTo(w io.Writer) (int64, error) {
	c := countingWriter{w: bufio.NewWriterSize(w, 256<<10)}
	var packets []proto.QuorumPacket
	after, through := l.m.LogAfter, l.m.LogThrough
	err := l.store.LoggedWithoutGap(after, through, func(z proto.Zxid, txn []byte) error {
		packets = l.m.AppendLogged(packets[:0], zab.Txn{Zxid: z, Data: txn})
		return c.writePackets(packets)
	})
	return c.n, errors.Join(err, c.w.Flush())
}

type countingWriter struct {
	w *bufio.Writer
	n int64
}

func (c *countingWriter) writePackets(packets []proto.QuorumPacket) error {
	for i := range packets {
		if _, err := c.Write(packets[i].Append(c.w.AvailableBuffer())); err != nil {
			return err
		}
	}
	return nil
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}

// minDiffAfterElection is the size up to which a learner that comes from an election is sent
// transactions, however small a snapshot would be. A snapshot would disconnect its clients.
const minDiffAfterElection = 32 << 20

// lacksKeys reports whether this server waits for the etcd keys of a leader.
func (s *Set) lacksKeys() bool { return s.keys != nil && s.replica.Etcd() == nil }

// diffLimit returns how many bytes of transactions a learner may get instead of a snapshot. last is
// its last zxid.
func (s *Set) diffLimit(last proto.Zxid) int64 {
	q := &s.env.Config.Quorum
	limit := int64(float64(s.snapshotBytes()) * q.SnapshotSizeFactor)
	if epoch, _ := s.member.Epochs(); q.FastFailover && last.Epoch() < epoch {
		return max(limit, minDiffAfterElection)
	}
	return limit
}

// QueryLog answers a question of the member about the log on disk.
func (s *Set) QueryLog(q zab.LogQuery) {
	limit := s.diffLimit(q.Last) - s.member.BytesInMemory()
	lacksKeys := s.lacksKeys()
	epoch, _ := s.member.Epochs()
	budget := s.env.Memory.ForResponses() // the learner probably has as much memory
	mayExceed := limit > budget && s.keys != nil && !lacksKeys && q.Last.Epoch() < epoch
	s.keepLog()
	s.closing.Go(func() {
		span, err := s.history.SpanFor(q, limit, lacksKeys)
		if mayExceed && span.Next != 0 && s.heldEtcdBytes(span, epoch) > budget {
			span = storage.Span{}
		}
		if err != nil {
			s.env.Log.Warn("cannot read old logs for a learner", zap.Int64("server", int64(q.ID)),
				zap.Error(err))
			span = storage.Span{}
		}
		s.results <- Result{Handle: func() { s.member.LogQueryResult(q, zab.LogAnswer(span)) }}
	})
}

// heldEtcdBytes returns the size of a span's etcd transactions from before an epoch. A learner holds
// them in memory, because it cannot tell yet whether they are committed.
func (s *Set) heldEtcdBytes(span storage.Span, epoch proto.Epoch) (n int64) {
	// If the log cannot be read, sending it fails too.
	_ = s.history.Store.Logged(span.Prev, span.Through, func(z proto.Zxid, txn []byte) error {
		var hdr proto.TxnHeader
		d := proto.NewDecoder(txn)
		hdr.Decode(&d)
		if hdr.Type == proto.OpEtcd && z.Epoch() < epoch {
			n += int64(len(txn))
		}
		return nil
	})
	return n
}
