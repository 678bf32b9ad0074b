package sim

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"slices"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage/replicastore"
	"zebu/zab"
)

// link is one side of a connection between a learner and a leader or observer master.
type link struct {
	h       *Host
	e       *endpoint
	id      proto.ServerID // the other side, or 0 if it is not known yet
	loading bool           // a snapshot is being read
	held    []any          // messages that arrived after the snapshot
	freeAt  Time           // when everything so far has been sent
	txns    int            // sent as PROPOSAL or INFORM
	early   earlyLink
}

// snapshot is a SNAP packet and the data after it.
type snapshot struct {
	packet proto.QuorumPacket
	body   []byte
}

var (
	errGone    = errors.New("the link is down")
	errRefused = errors.New("no such leader")
)

// setRole closes the links of the old role. A learner then connects to its leader.
func (h *Host) setRole(r *replica.Role) {
	w := h.w
	w.tracef("%d %v of %d (%v)", h.id, r.State, r.Leader, r.Err)
	w.addToHash(uint64(h.id), uint64(r.State), uint64(r.Leader))
	h.closeLinks(false)
	if errors.Is(r.Err, zab.ErrRollover) {
		w.check.checkRollover(h)
	}
	h.role, h.early = r.State, earlyRole{}
	h.roleChanges++
	h.electedIn = h.m.Config()
	h.hasFollowed = h.hasFollowed || r.State == proto.Leading
	if r.State == proto.Following || r.State == proto.Observing {
		limit := w.o.Tick * proto.Millis(w.o.InitLimit)
		if early := h.m.ConnectLimit(r.Leader); early != 0 {
			limit = min(limit, early)
		}
		h.dial(r.Leader, h.roleChanges, w.now+Time(limit)*Millisecond, firstRedial)
	}
	if r.State == proto.Looking {
		w.reach(inElection, h)
	}
	if w.hooks.role != nil {
		w.hooks.role(h)
	}
}

func (h *Host) closeLinks(silent bool) {
	if h.leaderLink != nil {
		h.closeConn(h.leaderLink.e, silent)
		h.leaderLink = nil
	}
	for i, l := range h.links {
		if l != nil {
			h.closeConn(l.e, silent)
			h.links[i] = nil
		}
	}
	for _, l := range h.newLinks {
		h.closeConn(l.e, silent)
	}
	h.newLinks = nil
}

// firstRedial is the first delay between two attempts to reach a leader, as in package transport.
const firstRedial = Millisecond

// dial connects to a leader. It retries with a doubling delay until the deadline, because that
// server may not know yet that it leads.
func (h *Host) dial(leader proto.ServerID, term int, until, delay Time) {
	w := h.w
	o := w.host(leader)
	needsLeader := w.o.EtcdUsers > 0 // observer masters do not serve the etcd API
	if h.role == proto.Observing && w.o.ObserverMasters && !needsLeader {
		if master := w.hosts[w.intn(len(w.hosts))]; master != h && !h.m.IsUnresponsive(master.id) {
			o = master
		}
	}
	retry := func() {
		h.later(delay, func() { h.dial(leader, term, until, min(2*delay, w.o.Redial)) })
	}
	h.later(w.latency(h.node, o.node), func() {
		switch {
		case h.roleChanges != term:
		case o.portBlocked && w.now < until:
			retry()
		case o.portBlocked:
			h.input(func() { h.m.Unreachable(leader, errRefused) })
		case o != h && o.acceptsLearners() && w.canConnect(h, o) && w.canConnect(o, h):
			h.link(o, leader)
		case w.now >= until && o.up && !w.canConnect(h, o):
			h.input(func() { h.m.Unreachable(leader, errRefused) })
		case w.now >= until:
			h.input(func() { h.m.LinkDown(leader, errRefused) })
		default:
			retry()
		}
	})
}

func (h *Host) acceptsLearners() bool {
	return h.up && h.m != nil && (h.role == proto.Leading || h.m.ServesObservers())
}

// link connects to a leader or to an observer master.
func (h *Host) link(o *Host, leader proto.ServerID) {
	if o.id != leader {
		h.w.check.count("observer masters")
	}
	here, there := h.w.connect(h.node, o.node)
	l := &link{h: h, e: here, id: leader}
	r := &link{h: o, e: there}
	l.open()
	r.open()
	h.leaderLink = l
	o.newLinks = append(o.newLinks, r)
	h.input(func() { h.m.LinkUp(leader) })
}

// open sets the handlers for incoming messages.
func (l *link) open() {
	h, generation := l.h, l.h.generation
	l.e.recv = func(m any) {
		l.recordFollowing()
		switch {
		case h.generation != generation:
		case h.paused:
			h.onResume = append(h.onResume, func() { l.receive(m) })
		default:
			l.receive(m)
		}
	}
	l.e.closed = func() {
		if h.generation == generation {
			h.whenRunning(l.onClose)
		}
	}
}

// onClose reports to the member that the link is down.
func (l *link) onClose() {
	h := l.h
	switch {
	case l == h.leaderLink:
		h.leaderLink = nil
	case l.id != 0 && l == h.links[l.id-1]:
		h.links[l.id-1] = nil
	default:
		return
	}
	h.w.tracef("%d notices that the link to %d is down", h.id, l.id)
	h.input(func() { h.m.LinkDown(l.id, errGone) })
}

// receive handles an incoming message.
func (l *link) receive(m any) {
	if l.loading {
		l.held = append(l.held, m)
		return
	}
	h := l.h
	switch {
	case l.id == 0 && !l.identify(m):
		return
	case l != h.leaderLink && l != h.links[l.id-1]:
		return
	}
	p, ok := m.(*proto.QuorumPacket)
	if !ok {
		l.load(m.(*snapshot))
		return
	}
	if h.w.trace != nil {
		h.w.tracef("%d<%d %s", h.id, l.id, packetEntry{p})
	}
	h.w.addToHash(uint64(h.id), uint64(l.id), uint64(p.Type), uint64(p.Zxid))
	if h.w.hooks.packet != nil {
		h.w.hooks.packet(h, p)
	}
	l.noteFromLearner(p)
	if p.Type == proto.PacketLeaderInfo {
		h.epochs.leaderEpoch = p.Zxid.Epoch()
	}
	if h.advanceClock() {
		h.w.reach(momentOf(p.Type), h)
		h.m.Recv(l.id, *p)
		h.scheduleRun()
	}
}

// identify reads the id of the learner from its first packet.
func (l *link) identify(m any) bool {
	h := l.h
	at := slices.Index(h.newLinks, l)
	p, ok := m.(*proto.QuorumPacket)
	if at < 0 || !ok {
		return false
	}
	h.newLinks = slices.Delete(h.newLinks, at, at+1)
	info, err := proto.DecodeLearnerInfo(p.Data)
	if err != nil {
		h.w.recordFailure("server %d: first packet: %v", h.id, err)
		return false
	}
	l.id = info.ServerID
	if old := h.links[l.id-1]; old != nil {
		old.e.close(true)
	}
	h.links[l.id-1] = l
	h.input(func() { h.m.LinkUp(l.id) })
	return true
}

// load reads a snapshot, which takes some time.
func (l *link) load(s *snapshot) {
	h, w := l.h, l.h.w
	w.tracef("%d<%d SNAP %s, %d bytes", h.id, l.id, lazyZxid(s.packet.Zxid), len(s.body))
	if w.hooks.packet != nil {
		w.hooks.packet(h, &s.packet)
	}
	if !h.up {
		return
	}
	w.reach(inSnapshot, h)
	h.input(func() { h.m.Recv(l.id, s.packet) })
	l.loading = true
	h.later(Time(w.intn(int(100*Millisecond))), func() {
		if l != h.leaderLink {
			return
		}
		loader := h.m.NewLoader()
		body := bufio.NewReaderSize(bytes.NewReader(s.body), 64<<10)
		withKeys := h.m.SharesEtcd(l.id)
		received, err := h.history.Receive(body, loader, s.packet.Zxid, withKeys, nil)
		if !h.handleDiskError(err) {
			return
		}
		h.discardEtcd(h.staged)
		h.staged = received
		h.input(func() {
			err := h.m.SnapshotLoaded(loader, s.packet.Zxid)
			if errors.Is(err, replica.ErrUncheckedKeys) && w.keysMayDiffer {
				l.e.close(true)
				w.after(0, l.onClose)
			} else if err != nil {
				w.recordFailure("server %d: snapshot from %d: %v", h.id, l.id, err)
			}
		})
		l.loading = false
		held := l.held
		l.held = nil
		for _, m := range held {
			l.receive(m)
		}
	})
}

// sendMessage sends a message from the member.
func (h *Host) sendMessage(m *zab.Message) {
	l := h.links[m.To-1]
	if h.leaderLink != nil && h.leaderLink.id == m.To {
		l = h.leaderLink
	}
	if l == nil {
		return
	}
	if m.EndsBatch || (m.Packet.Type == proto.PacketSnap && h.w.o.SendWindow == 0) {
		defer l.reportSent()
	}
	if m.LogThrough != 0 {
		h.sendLog(l, m)
		return
	}
	p := m.Packet
	h.w.check.checkSentPacket(h, &p)
	if p.Type == proto.PacketLeaderInfo && h.w.o.allEtcd {
		h.w.check.checkAdmitted(h, m.To)
	}
	if h.w.hooks.sending != nil {
		h.w.hooks.sending(h, &p)
	}
	if p.Type != proto.PacketSnap {
		l.send(&p)
		l.reportCongestion(&p)
		return
	}
	l.checkEarlyRules(&p)
	// Take the newest snapshot. Older ones may belong to a link that no longer exists.
	at := len(h.snapshots) - 1
	for at >= 0 && h.snapshots[at].To != m.To {
		at--
	}
	if at < 0 {
		h.w.recordFailure("server %d: no snapshot for SNAP to %d", h.id, m.To)
		return
	}
	var body bytes.Buffer
	if err := replicastore.SendTree(&body, h.snapshots[at].Image); err != nil {
		h.w.recordFailure("server %d: snapshot for %d: %v", h.id, m.To, err)
		return
	}
	body.Write(h.snapshots[at].keys.Bytes())
	h.snapshots = slices.DeleteFunc(h.snapshots, func(v hostSnapshot) bool { return v.To == m.To })
	l.freeAt = max(l.freeAt, h.w.now) + Time(h.w.intn(int(200*Millisecond)))
	l.transmit(&snapshot{p, body.Bytes()}, body.Len())
	l.reportReceiving(l.freeAt)
}

// sendLog sends transactions from the log.
func (h *Host) sendLog(l *link, m *zab.Message) {
	last := m.LogAfter
	err := h.store.Logged(m.LogAfter, m.LogThrough, func(z proto.Zxid, txn []byte) error {
		for _, p := range m.AppendLogged(nil, zab.Txn{Zxid: z, Data: slices.Clone(txn)}) {
			l.send(&p)
		}
		last = z
		return nil
	})
	h.w.tracef("%d sends %d its log after %s, through %s",
		h.id, l.id, lazyZxid(m.LogAfter), lazyZxid(m.LogThrough))
	h.w.check.count("log sync")
	if err == nil && last != m.LogThrough {
		err = fmt.Errorf("the log ends at %v, expected %v", last, m.LogThrough)
	}
	h.handleDiskError(err)
}

// queryLog answers a query about the log.
func (h *Host) queryLog(q zab.LogQuery) {
	limit := int64(1 << 40)
	if h.w.chance(4) {
		limit = 0
	}
	h.later(h.w.o.Fsync, func() {
		span, err := h.history.SpanFor(q, limit, h.lacksKeys())
		if !h.handleDiskError(err) {
			return
		}
		h.input(func() { h.m.LogQueryResult(q, zab.LogAnswer(span)) })
	})
}

// drop closes the link of a learner.
func (h *Host) drop(id proto.ServerID, err error) {
	h.w.tracef("%d drops %d: %v", h.id, id, err)
	if l := h.links[id-1]; l != nil {
		h.links[id-1] = nil
		l.e.close(false)
	}
}

// packetEntry formats a packet for the trace.
type packetEntry struct{ *proto.QuorumPacket }

func (p packetEntry) String() string {
	s := fmt.Sprintf("%v %s", p.Type, lazyZxid(p.Zxid))
	if p.Type == proto.PacketAckEpoch {
		current, _ := proto.DecodeInt32(p.Data)
		return fmt.Sprintf("%s current=%d", s, current)
	}
	return s
}
