package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/data/history"
	"zebu/internal/sys/sleep"
	"zebu/internal/sys/sock"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage"
	"zebu/transport"
	"zebu/zab"
)

func rules(q *conf.Quorum) quorum.Rules {
	return quorum.Rules{Standalone: q.Standalone, MultiAddress: q.MultiAddress}
}

func quorumAddrs(m *quorum.Member) (addrs []proto.HostPort) {
	for _, a := range m.Addrs {
		addrs = append(addrs, proto.HostPort{Host: a.Host, Port: a.Quorum})
	}
	return addrs
}

func electionAddrs(m *quorum.Member) (addrs []proto.HostPort) {
	for _, a := range m.Addrs {
		addrs = append(addrs, proto.HostPort{Host: a.Host, Port: a.Election})
	}
	return addrs
}

func (e *ensemble) meshOptions() transport.MeshOptions {
	q := &e.s.cfg.Quorum
	handshake := q.HandshakeTimeout
	if handshake < 0 {
		handshake = e.ticks(q.SyncLimit)
	}
	return transport.MeshOptions{
		Net: e.electionNet(), ID: q.ServerID, Addrs: electionAddrs(e.self),
		MultiAddress: q.MultiAddress, ListenAllIPs: q.ListenOnAllIPs, BindTries: q.BindRetries,
		HandshakeTimeout: handshake, ConnectTimeout: q.ConnTimeout,
		Peers: transport.ElectionPeers(e.m.Config(), e.m.LastSeen()),
	}
}

func (e *ensemble) ticks(n int) time.Duration {
	return time.Duration(e.s.cfg.TickTime) * time.Millisecond * time.Duration(n)
}

func (e *ensemble) linkOptions() transport.LinkOptions {
	return transport.LinkOptions{
		Handler: e.fromLinks, Timeout: e.ticks(e.s.cfg.Quorum.InitLimit),
		MaxPacket: max(transport.DefaultMaxPacket, 2*e.s.cfg.Limits.MaxBuffer),
	}
}

func (e *ensemble) meshEvent(ev transport.Event) {
	switch ev := ev.(type) {
	case transport.Received:
		if err := e.m.HandleNotification(ev.From, &ev.Notification); err != nil {
			e.s.log.Warn("ignoring an invalid notification", zap.Int64("from", int64(ev.From)),
				zap.Error(err))
		}
	case transport.PeerUp:
		e.m.PeerUp(ev.ID)
	case transport.PeerDown:
		e.m.PeerDown(ev.ID)
	}
}

// setRole closes the links of the previous role and opens those of the new one.
func (e *ensemble) setRole(r *replica.Role) {
	e.acceptClients(false) // before clients are disconnected, because they reconnect at once
	e.role = r.State
	e.closeLinks(r.Err)
	e.stats.setRole(r.State)
	switch r.State {
	case proto.Looking:
		if r.Err != nil {
			e.s.log.Warn("role ended", zap.Error(r.Err))
		}
		if errors.Is(r.Err, zab.ErrVoterLooking) {
			e.s.metrics.QuitLeadingDueToDisloyalVoter.Inc()
		}
	case proto.Leading:
		e.listen()
	default:
		if r.State == proto.Observing {
			e.m.DelayElection(millis(randomDelay(e.s.cfg.Quorum.ObserverElectionDelay)))
		}
		e.dial(r.Leader)
	}
}

// listen opens the quorum port. If that fails, no server can follow this one. Then the role ends
// for lack of a quorum, unless this server alone is a quorum.
func (e *ensemble) listen() {
	q := &e.s.cfg.Quorum
	e.ports.Wait() // the port may still be open from an earlier role
	l, err := transport.Listen(context.Background(), transport.ListenOptions{
		Net:   e.quorumNet(q.LeaderNoDelay),
		Addrs: quorumAddrs(e.self), ListenAllIPs: q.ListenOnAllIPs, HandshakeTimeout: e.ticks(q.InitLimit), Link: e.linkOptions(),
	})
	if err != nil {
		e.s.log.Error("cannot lead without the quorum port", zap.Error(sock.ListenError(err, e.serverLine())))
		return
	}
	e.listener = l
}

// serverLine describes the setting that determines the ports of this server, for error messages.
func (e *ensemble) serverLine() string {
	return fmt.Sprintf("server.%d, or correct the file myid if this is another server", e.s.cfg.Quorum.ServerID)
}

// dial connects to the leader, or to the server from which an observer learns.
func (e *ensemble) dial(leader proto.ServerID) {
	q := &e.s.cfg.Quorum
	m := e.m.Config().Member(leader)
	if m == nil && e.m.LastSeen() != nil {
		m = e.m.LastSeen().Member(leader)
	}
	o := transport.DialOptions{
		Net: e.quorumNet(q.FollowerNoDelay), Server: leader,
		Timeout: e.ticks(q.InitLimit), Delay: q.LeaderConnectDelay, Link: e.linkOptions(),
	}
	if q.ConnectToLearnerMaster > 0 {
		o.Timeout = e.ticks(q.ConnectToLearnerMaster)
	}
	if m != nil {
		o.Addrs = quorumAddrs(m)
	}
	wait := time.Duration(0)
	if e.role == proto.Observing {
		o.Addrs, wait = e.learnerTarget(leader, o.Addrs)
		o.Server = e.masters.id
	}
	ctx, cancel := context.WithCancel(context.Background())
	e.dialing = cancel
	needed, retry := e.roomNeeded, e.roomRetry
	e.closing.Go(func() {
		sleep.For(ctx, wait)
		awaitRoom(ctx, e.s.cfg.DataDir, needed, retry)
		link, err := transport.Dial(ctx, o)
		e.dialed <- dialResult{leader, link, err}
	})
}

// handleDial handles the result of dial.
func (e *ensemble) handleDial(d dialResult) {
	if e.role == proto.Looking || e.role == proto.Leading || d.leader != e.m.Leader() {
		if d.link != nil {
			e.close(d.link, errors.New("the role has changed"))
		}
		return
	}
	switch {
	case errors.Is(d.err, transport.ErrRefused):
		e.m.LinkDown(d.leader, d.err)
		return
	case d.err != nil:
		e.m.Unreachable(d.leader, d.err)
		return
	}
	e.links[d.leader], e.peers[d.link] = d.link, d.leader
	e.stats.recordLink(d.leader, false)
	e.m.LinkUp(d.leader)
}

// closeLinks closes everything that the current role has opened.
func (e *ensemble) closeLinks(reason error) {
	if e.dialing != nil {
		e.dialing()
		e.dialing = nil
	}
	for _, link := range e.links {
		e.close(link, reason)
	}
	clear(e.links)
	clear(e.peers)
	e.checkMaxBuffers()
	e.closeShared()
	e.replaceStaged(nil, e.staged)
	e.staged = nil
	if l := e.listener; l != nil {
		e.listener = nil
		e.ports.Go(func() {
			l.StopListening()
			e.closing.Go(l.Close) // the next role waits for the port, but must not wait for links
		})
	}
}

func (e *ensemble) close(link *transport.Link, reason error) {
	e.closing.Go(func() {
		start := time.Now()
		link.Close(reason)
		e.s.metrics.SocketClosingTime.Observe(time.Since(start).Milliseconds())
	})
}

// drop closes a link.
func (e *ensemble) drop(id proto.ServerID, reason error) {
	link := e.links[id]
	if link == nil {
		return
	}
	e.s.log.Warn("link closed", zap.Int64("server", int64(id)), zap.Error(reason))
	delete(e.links, id)
	delete(e.peers, link)
	e.stats.removeLink(id)
	e.close(link, reason)
}

func (e *ensemble) linkEvent(ev *transport.LinkEvent) {
	id, known := e.peers[ev.Link]
	switch {
	case ev.Err != nil:
		if known {
			delete(e.links, id)
			delete(e.peers, ev.Link)
			e.stats.removeLink(id)
			e.checkMaxBuffers()
			e.m.LinkDown(id, ev.Err)
			if id != e.m.Leader() {
				e.s.log.Info("learner disconnected", zap.Int64("server", int64(id)),
					zap.Error(ev.Err))
			}
		}
		e.close(ev.Link, ev.Err)
		return
	case !known && ev.Link.Err() != nil:
		return // it has ended, and must not replace a newer link of the same learner
	case !known && e.listener != nil && isFirstPacket(ev.Packets):
		if id, known = e.identify(ev.Link, &ev.Packets[0]); !known {
			return
		}
	case !known && e.listener != nil:
		e.close(ev.Link, errors.New("it did not send FOLLOWERINFO or OBSERVERINFO first"))
		return
	case !known:
		return // from an earlier role
	}
	if ev.Sent {
		e.m.SnapshotSent(id)
	}
	e.stats.received(id, ev.Packets, id != e.m.Leader())
	for i := range ev.Packets {
		e.logSync(id, &ev.Packets[i])
		e.m.Recv(id, ev.Packets[i])
		if ev.Packets[i].Type.HasServerInfo() {
			e.checkMaxBuffers()
		}
	}
	if ev.Snapshot != nil {
		e.load(ev.Link, ev.Snapshot, &ev.Packets[len(ev.Packets)-1])
	}
}

// isFirstPacket reports whether packets are the first ones of a new link. Other packets can come
// from a link of an earlier role: if a reconfiguration makes a follower the leader, it may still
// receive packets from the old leader.
func isFirstPacket(packets []proto.QuorumPacket) bool {
	return len(packets) > 0 && (packets[0].Type == proto.PacketFollowerInfo || packets[0].Type == proto.PacketObserverInfo)
}

// identify registers a new link. Its first packet contains the id of the learner.
func (e *ensemble) identify(link *transport.Link, first *proto.QuorumPacket) (proto.ServerID, bool) {
	info, err := proto.DecodeLearnerInfo(first.Data)
	if err == nil && info.ServerID == e.m.Leader() && e.role != proto.Leading {
		err = errors.New("it has the id of this server's leader")
	}
	if err == nil && info.ServerID == e.s.cfg.Quorum.ServerID {
		err = fmt.Errorf("it has the id of this server, %d: correct the file myid of one of them",
			info.ServerID)
	}
	if err != nil {
		e.s.log.Warn("learner refused", zap.Stringer("address", link.Peer()), zap.Error(err))
		e.close(link, err)
		return 0, false
	}
	id := info.ServerID
	if old := e.links[id]; old != nil {
		delete(e.peers, old)
		e.close(old, errors.New("the server has connected again"))
	}
	e.links[id], e.peers[link] = link, id
	e.stats.recordLink(id, first.Type == proto.PacketObserverInfo)
	e.m.LinkUp(id)
	return id, true
}

// load reads the snapshot that follows a SNAP packet. It does not change the current state.
func (e *ensemble) load(link *transport.Link, r *bufio.Reader, snap *proto.QuorumPacket) {
	size := snapshotSizeOf(snap)
	ld := loadedSnapshot{link: link, zxid: snap.Zxid, loader: e.m.NewLoader()}
	withEtcd := e.m.SharesEtcd(e.m.Leader())
	e.closing.Go(func() {
		free := vfs.FreeBytes(e.s.cfg.DataDir)
		ld.err = e.checkRoom(size)
		if ld.err == nil {
			ld.space, ld.err = e.s.receiveSnapshot(r, ld.loader, ld.zxid, withEtcd)
		}
		if ld.err == nil {
			ld.err = e.checkRoom(snapshotSize{tree: treeSize(ld.loader.Tree())})
		}
		ld.err = asRoomError(ld.err, free)
		e.loaded <- ld
	})
}

func (e *ensemble) snapshotLoaded(ld loadedSnapshot) {
	id, ok := e.peers[ld.link]
	if !ok {
		e.replaceStaged(nil, ld.space) // the link has been closed
		return
	}
	if ld.err == nil {
		ld.err = e.m.SnapshotLoaded(ld.loader, ld.zxid)
	}
	if ld.err != nil {
		e.replaceStaged(nil, ld.space)
		e.failSnapshot(id, ld.err)
		return
	}
	e.replaceStaged(ld.space, nil)
	ld.link.Resume()
}

// send sends messages over their links, in order.
func (e *ensemble) send(messages []zab.Message) {
	views := e.views // they all belong to the SNAP packets among these messages
	e.views = nil
	e.closeUnusedViews(views, messages)
	if len(messages) == 0 {
		return
	}
	for i := range messages {
		m := &messages[i]
		link := e.links[m.To]
		if link == nil {
			continue
		}
		if m.LogThrough != 0 {
			e.s.log.Info("sending transactions from the log on disk to a learner",
				zap.Int64("server", int64(m.To)), zap.Stringer("after", m.LogAfter),
				zap.Stringer("through", m.LogThrough))
			e.flush(m.To)
			link.Stream(logStream{e.s.store, m.LogAfter, m.LogThrough})
			continue
		}
		// Only zebu servers send their jute.maxbuffer. They also read the size.
		if m.Packet.Type == proto.PacketSnap && e.m.MaxBuffer(m.To) != 0 {
			m.Packet.Data = e.stateSize(m.To).appendTo(nil)
		}
		e.outbox[m.To] = append(e.outbox[m.To], m.Packet)
		e.logSync(m.To, &m.Packet)
		switch m.Packet.Type {
		case proto.PacketUpToDate: // learners send neither this nor SNAP
			link.SetTimeout(e.ticks(e.s.cfg.Quorum.SyncLimit))
		case proto.PacketSnap:
			e.flush(m.To)
			link.Stream(snapshotStream{newestView(views, m.To)})
		}
	}
	for id := range e.outbox {
		e.flush(id)
	}
}

// logSync logs how a learner is synchronised. Both the leader and the learner log it.
func (e *ensemble) logSync(peer proto.ServerID, p *proto.QuorumPacket) {
	switch p.Type {
	case proto.PacketDiff, proto.PacketTrunc, proto.PacketSnap:
		e.s.log.Info("synchronisation", zap.Stringer("by", p.Type), zap.Stringer("zxid", p.Zxid), zap.Int64("server", int64(peer)))
	}
}

func (e *ensemble) flush(id proto.ServerID) {
	packets := e.outbox[id]
	if len(packets) == 0 {
		return
	}
	if link := e.links[id]; link != nil {
		e.stats.sent(id, packets, link, id != e.m.Leader())
		link.Send(packets...)
	}
	clear(packets)
	e.outbox[id] = packets[:0]
}

// snapshotStream writes a snapshot in the format of a quorum link.
type snapshotStream struct{ view snapshotView }

// WriteTo implements [io.WriterTo].
func (s snapshotStream) WriteTo(w io.Writer) (int64, error) {
	c := countingWriter{w: bufio.NewWriterSize(w, 256<<10)}
	if err := history.SendTree(&c, s.view.Image); err != nil {
		return c.n, err
	}
	if s.view.etcd != nil {
		if err := s.view.etcd.write(&c); err != nil {
			return c.n, err
		}
	}
	return c.n, c.w.Flush()
}

// logStream writes transactions from the log, each as a PROPOSAL and a COMMIT.
type logStream struct {
	store          *storage.Store
	after, through proto.Zxid
}

// WriteTo implements [io.WriterTo].
func (s logStream) WriteTo(w io.Writer) (int64, error) {
	c := countingWriter{w: bufio.NewWriterSize(w, 256<<10)}
	var buf []byte
	last := s.after
	err := s.store.Logged(s.after, s.through, func(z proto.Zxid, txn []byte) error {
		proposal := proto.QuorumPacket{Type: proto.PacketProposal, Zxid: z, Data: txn}
		commit := proto.QuorumPacket{Type: proto.PacketCommit, Zxid: z}
		buf = commit.Append(proposal.Append(buf[:0]))
		last = z
		_, err := c.Write(buf)
		return err
	})
	if err == nil && last != s.through {
		err = fmt.Errorf("the log ends at %v instead of %v", last, s.through)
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

// queryLog answers a question of the member about the log on disk.
func (e *ensemble) queryLog(q zab.LogQuery) {
	limit := int64(0)
	if snap, ok := e.s.store.LastSnapshot(); ok {
		limit = int64(float64(snap.Size) * e.s.cfg.Quorum.SnapshotSizeFactor)
	}
	e.closing.Go(func() {
		span, err := e.s.store.SpanAround(q.Last, q.Max, limit)
		if err != nil {
			e.s.log.Warn("cannot read old logs for a learner", zap.Int64("server", int64(q.ID)),
				zap.Error(err))
			span = storage.Span{}
		}
		e.answers <- logAnswer{q, zab.LogAnswer(span)}
	})
}

// setConfig activates a committed configuration. It stores it on disk, updates the peers of the
// election, and opens other ports if the addresses of this server have changed.
func (e *ensemble) setConfig(c *quorum.Config) error {
	e.l.log.enqueueFunc(func() error { return e.files.Activate(c) }, func() error { return nil })
	e.updateMembers()
	old := e.self
	if m := c.Member(e.s.cfg.Quorum.ServerID); m != nil {
		e.self = m
	}
	none := proto.HostPort{}
	switch {
	case e.self.Client == old.Client:
	case e.self.Client != none:
		e.s.moveTo(e.self.Client)
	case e.self.SecureClient != none:
		e.s.closePlainPort()
	}
	if slices.Equal(electionAddrs(e.self), electionAddrs(old)) {
		e.mesh.SetPeers(transport.ElectionPeers(c, e.m.LastSeen()))
		return nil
	}
	e.mesh.Close()
	mesh, err := transport.StartMesh(context.Background(), e.meshOptions())
	if err != nil {
		return &PortError{sock.ListenError(err, e.serverLine())}
	}
	e.mesh = mesh
	signal(e.l.in.wake) // the loop may be waiting for the old mesh; see linkInbox
	return nil
}
