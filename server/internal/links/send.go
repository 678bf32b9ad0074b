package links

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/storage"
	"zebu/zab"
)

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
			link.Stream(logStream{s.history.Store, m.LogAfter, m.LogThrough})
			continue
		}
		// Only zebu servers send their jute.maxbuffer. They also read the size.
		if m.Packet.Type == proto.PacketSnap && s.member.MaxBuffer(m.To) != 0 {
			m.Packet.Data = s.stateSize(m.To).appendTo(nil)
		}
		s.outbox[m.To] = append(s.outbox[m.To], m.Packet)
		s.logSync(m.To, &m.Packet)
		switch m.Packet.Type {
		case proto.PacketUpToDate: // learners send neither this nor SNAP
			link.SetTimeout(s.ticks(s.env.Config.Quorum.SyncLimit))
		case proto.PacketSnap:
			s.flush(m.To)
			link.Stream(newestSnapshot(snapshots, m.To))
		}
	}
	for id := range s.outbox {
		s.flush(id)
	}
}

// logSync logs how a learner is synchronised. Both the leader and the learner log it.
func (s *Set) logSync(peer proto.ServerID, p *proto.QuorumPacket) {
	switch p.Type {
	case proto.PacketDiff, proto.PacketTrunc, proto.PacketSnap:
		s.env.Log.Info("synchronisation", zap.Stringer("by", p.Type), zap.Stringer("zxid", p.Zxid),
			zap.Int64("server", int64(peer)))
	}
}

func (s *Set) flush(id proto.ServerID) {
	packets := s.outbox[id]
	if len(packets) == 0 {
		return
	}
	if link := s.links[id]; link != nil {
		s.stats.sent(id, packets, link, id != s.member.Leader())
		link.Send(packets...)
	}
	clear(packets)
	s.outbox[id] = packets[:0]
}

// logStream writes transactions from the log, each as a PROPOSAL and a COMMIT.
type logStream struct {
	store          *storage.Store
	after, through proto.Zxid
}

// WriteTo implements [io.WriterTo].
func (l logStream) WriteTo(w io.Writer) (int64, error) {
	c := countingWriter{w: bufio.NewWriterSize(w, 256<<10)}
	var buf []byte
	last := l.after
	err := l.store.Logged(l.after, l.through, func(z proto.Zxid, txn []byte) error {
		proposal := proto.QuorumPacket{Type: proto.PacketProposal, Zxid: z, Data: txn}
		commit := proto.QuorumPacket{Type: proto.PacketCommit, Zxid: z}
		buf = commit.Append(proposal.Append(buf[:0]))
		last = z
		_, err := c.Write(buf)
		return err
	})
	if err == nil && last != l.through {
		err = fmt.Errorf("the log ends at %v instead of %v", last, l.through)
	}
	return c.n, errors.Join(err, c.w.Flush())
}

type countingWriter struct {
	w *bufio.Writer
	n int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}

// QueryLog answers a question of the member about the log on disk.
func (s *Set) QueryLog(q zab.LogQuery) {
	limit := int64(0)
	if snap, ok := s.history.Store.LastSnapshot(); ok {
		limit = int64(float64(snap.Size) * s.env.Config.Quorum.SnapshotSizeFactor)
	}
	s.closing.Go(func() {
		span, err := s.history.Store.SpanAround(q.Last, q.Max, limit)
		if err != nil {
			s.env.Log.Warn("cannot read old logs for a learner", zap.Int64("server", int64(q.ID)),
				zap.Error(err))
			span = storage.Span{}
		}
		s.results <- Result{Handle: func() { s.member.LogAnswer(q, zab.LogAnswer(span)) }}
	})
}
