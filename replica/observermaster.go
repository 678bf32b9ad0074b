package replica

import (
	"slices"

	"zebu/proto"
	"zebu/zab"
)

// serveObservers starts the observer master, if it is configured, on a follower that begins to
// serve.
func (m *Member) serveObservers() {
	if m.o.ObserverCache <= 0 || m.el.State() != proto.Following {
		return
	}
	extensions := m.progressExtension()
	if m.leaderGrantsLeases() {
		extensions |= proto.ExtRenew
	}
	m.master = zab.NewObserverMaster(zab.ObserverMasterOptions{
		ID:           m.o.ID,
		Leader:       m.leaderID,
		Epoch:        m.learner.Epoch(),
		Applied:      m.r.applied,
		Config:       m.committed,
		Log:          m.log,
		Cache:        m.o.ObserverCache,
		LogSync:      m.o.LogSync,
		SnapSync:     m.o.SnapSync,
		Timing:       m.o.Timing,
		MaxSnapSyncs: m.o.MaxSnapSyncs,
		MaxDiffSyncs: m.o.MaxDiffSyncs,
		SendWindow:   m.o.SendWindow,
		Extensions:   extensions,
	}, m.now())
	m.master.Logged(m.writes.durable)
}

// forwardRequests sends the leader the requests of this server's clients.
func (m *Member) forwardRequests() {
	m.r.askReadPoint()
	u := &m.r.leaderRequests
	for i := range u.packets {
		if m.master != nil && u.packets[i].Type != proto.PacketAsk {
			if !m.master.Forward(u.packets[i]) {
				m.refuseMoved(&u.packets[i])
			}
		} else {
			m.learner.Send(u.packets[i])
		}
	}
	clear(u.packets)
	u.packets = u.packets[:0]
}

// refuseMoved drops a request whose session has moved to an observer of this server. The request
// must not stay pending, or it would take the leader's answer to a later one. The next Deliver
// closes its connection, which needs exclusive access to the state.
//
// If a session has moved to any other server, the leader refuses the request, which closes the
// connection too.
func (m *Member) refuseMoved(p *proto.QuorumPacket) {
	f, _ := proto.DecodeForwardedRequest(p.Data)
	refused, found := m.r.pending.remove(f.Session, f.Cxid)
	if found {
		m.toDeliver.movedConns = append(m.toDeliver.movedConns, refused.conn)
	}
}

// closeMovedConns closes the connections whose requests refuseMoved has dropped.
func (m *Member) closeMovedConns() {
	for _, c := range m.toDeliver.movedConns {
		if c.open {
			m.r.closeConn(c)
		}
	}
	m.toDeliver.movedConns = nil
}

// addObserverMasterOutput adds the output of the observer master to that of the learner. Its images
// come first, because they must show the state before anything more is applied. The slices are
// copied, because the deliveries are then passed to the observer master, which may overwrite its
// output.
func (m *Member) addObserverMasterOutput(z *zab.Ready) {
	if m.master == nil {
		return
	}
	o := m.master.Ready()
	if len(o.Deliver) > 0 {
		z.Deliver = slices.Concat(o.Deliver, z.Deliver)
	}
	z.Messages = append(z.Messages, o.Messages...)
	z.Drop, z.Queries = slices.Clone(o.Drop), slices.Clone(o.Queries)
	z.Wake = minDeadline(z.Wake, o.Wake)
}

// forwardToObserver reports whether an answer of the leader was for an observer. If so, it has been
// forwarded.
func (m *Member) forwardToObserver(p proto.QuorumPacket) bool {
	switch p.Type {
	case proto.PacketSync:
		return m.master.Synced()
	case proto.PacketRevalidate:
		return m.master.Revalidated(p)
	}
	return false
}
