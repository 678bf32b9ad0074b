package sim

import (
	"hash/fnv"
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
	"zebu/znode"
)

// checker checks what the ensemble guarantees, after every event:
//
//   - A zxid identifies one transaction and one history before it, on every server. All servers
//     have the same state after it (tree digest and sessions). So of two histories one is a prefix
//     of the other, or the part that differs was never committed.
//   - When a transaction is committed, it is on the disks of a quorum of servers that have entered
//     the epoch. A server that has it on disk still has it after a restart, unless it has lost its
//     disk. An observer never truncates its log.
//   - Each epoch has at most one leader, and only that leader commits in it. The history of every
//     later leader contains all committed transactions. Of older epochs it contains only
//     transactions that the epoch before started with.
//   - When a server votes, its state in memory and on disk are the same.
//   - Each transaction does what the model says, and a request has at most one (checktxn.go).
//   - A reply matches the state at its zxid, and that zxid is committed: no acknowledged write is
//     lost. Replies have the order of the requests, and their zxids never decrease. The
//     transactions of a session have the order of its requests too.
//   - A write gets a higher zxid than everything that was committed when it was sent. A read after
//     a sync sees all of that, unless syncs ask no quorum and its server is in an old epoch.
//   - A server answers when it can, and closes a connection only when it must (checkconn.go).
//   - A watch fires once, for the first change after the state that its client saw. The event
//     arrives before the client sees anything newer.
//   - An ephemeral node exists until its session ends or a client deletes it. A container is
//     removed only when it is empty and has had children, and a TTL node only when its time is
//     over.
//   - A persistent watch reports every change while its connection lasts, in order. Each event
//     arrives before the client sees anything newer.
//   - Each holder of a lock gets a greater token than the one before. What a client does with its
//     token happens before anything that is done with the next token.
//   - A session does not expire while its client may count on it, and no write takes effect after a
//     later request of its session has been answered (checksession.go).
//   - Each step follows the rules of early commit (checkearly.go).
//   - Reads without a leader show a state that has existed, and nothing is written.
type checker struct {
	w           *World
	txns        map[proto.Zxid]*txn
	states      map[proto.Zxid]*state
	config      *quorum.Config // the last committed one
	have        quorum.Set     // used by checkDurable, which reuses its memory
	epochStarts map[proto.Epoch]epochStart
	usedUp      map[proto.Epoch]bool // their leaders have run out of zxids
	// timeoutStarts are the times at which a leader may have given all sessions full timeouts.
	timeoutStarts []Time
	epoch         proto.Epoch // the last one that has started
	lastBegun     proto.Epoch // the highest one for which a leader has sent NEWLEADER
	committed     []proto.Zxid
	isCommitted   map[proto.Zxid]bool // whether a zxid is in committed
	writes        map[requestID]*sentWrite
	closed        map[proto.SessionID]bool  // a server has logged their end
	orderedToEnd  map[proto.SessionID]bool  // an administrator has asked for their end
	cxids         map[proto.SessionID]int32 // has each session's last committed request
	sessions      map[proto.SessionID]*sessionRecord
	timeouts      map[proto.SessionID]int32 // of the sessions of steady clients
	maxToken      proto.Zxid                // the greatest token used so far
	oldSessions   []proto.SessionID         // ended by a recovery; their nodes are deleted later
	counts        map[string]int
	history       [][]operation // by key
	fullSince     []Time        // when the history was full, or 0
	unchecked     int           // number of histories that were too complex to check in time
}

type txn struct {
	hash    uint64
	hdr     proto.TxnHeader
	config  *quorum.Config // set by a reconfiguration
	path    string         // the container or TTL node that it removes
	err     proto.ErrCode  // of a transaction that records a failure
	refusal proto.ErrCode  // says that its session has expired or moved

	isBarrier bool // an etcd request that needs an ordinary commit

	// These are known when a server has applied it.
	write   *sentWrite // nil unless a client has sent it
	answer  answer
	created []string // the paths of its sequential nodes
}

// epochStart describes the start of an epoch: its leader and the last transaction before it.
type epochStart struct {
	leader *Host
	after  proto.Zxid
	at     Time
}

// state is the state after a transaction.
type state struct {
	checksums
	tree
	parent    proto.Zxid
	changes   []change // of the transaction
	unordered bool     // they may be reported in any order
}

func (c *checker) init(w *World) {
	*c = checker{
		w:            w,
		txns:         map[proto.Zxid]*txn{},
		states:       map[proto.Zxid]*state{0: {tree: emptyTree(w.o.paths())}},
		epochStarts:  map[proto.Epoch]epochStart{},
		usedUp:       map[proto.Epoch]bool{},
		isCommitted:  map[proto.Zxid]bool{0: true},
		writes:       map[requestID]*sentWrite{},
		orderedToEnd: map[proto.SessionID]bool{},
		closed:       map[proto.SessionID]bool{},
		cxids:        map[proto.SessionID]int32{},
		sessions:     map[proto.SessionID]*sessionRecord{},
		timeouts:     map[proto.SessionID]int32{},
		history:      make([][]operation, w.o.Keys),
		fullSince:    make([]Time, w.o.Keys),
		counts:       map[string]int{},
	}
}

// count counts events that the tests should cover.
func (c *checker) count(what string) { c.counts[what]++ }

// lastTxnBefore returns the last transaction at or before z. If z is the start of an epoch, that is
// the last transaction before the epoch.
func (c *checker) lastTxnBefore(z proto.Zxid) proto.Zxid {
	for z.Counter() == 0 && z != 0 {
		b, ok := c.epochStarts[z.Epoch()]
		if !ok {
			c.w.recordFailure("epoch %d has not begun", z.Epoch())
			return 0
		}
		z = b.after
	}
	return z
}

// checkLogged checks a transaction that a server is about to log.
func (c *checker) checkLogged(h *Host, t zab.Txn) {
	f := fnv.New64a()
	_, _ = f.Write(t.Data)
	hash := f.Sum64()
	if old := c.txns[t.Zxid]; old != nil {
		if old.hash != hash {
			c.w.recordFailure("server %d: %s is not the same transaction as on other servers",
				h.id, lazyZxid(t.Zxid))
		}
		return
	}
	d := proto.NewDecoder(t.Data)
	x := &txn{hash: hash}
	x.hdr.Decode(&d)
	x.decodeBody(d)
	if last := c.w.o.LastCounter; last != 0 && t.Zxid.Counter() > last {
		c.w.recordFailure("server %d: %s comes after the last zxid of its epoch",
			h.id, lazyZxid(t.Zxid))
	}
	if x.hdr.Zxid != t.Zxid {
		c.w.recordFailure("server %d: transaction %s has zxid %s in its header",
			h.id, lazyZxid(t.Zxid), lazyZxid(x.hdr.Zxid))
	}
	if text, ok := znode.ConfigOf(x.hdr.Type, d.Rest()); ok {
		config, err := quorum.ParseConfig(string(text))
		if err != nil {
			c.w.recordFailure("%s: %v", lazyZxid(t.Zxid), err)
		}
		x.config = config
	}
	if x.hdr.Type == proto.OpEtcd {
		record := d.Buf()
		c.w.etcd.log(t.Zxid, record)
		x.isBarrier = isBarrier(record)
	}
	if x.hdr.Type == proto.OpCloseSession {
		c.checkProposedEnd(&x.hdr)
	}
	c.txns[t.Zxid] = x
}

// checksums are checksums of the tree and of the sessions.
type checksums struct{ digest, sessions uint64 }

func (c *checker) checksumsOf(h *Host) (s checksums) {
	s.digest, _ = h.rep.Tree().Digest()
	for id, timeout := range h.rep.Sessions().All {
		x := uint64(id)*0x9e3779b97f4a7c15 + uint64(timeout)
		s.sessions += x ^ x>>31
	}
	return s
}

// checkState compares a server's state with the known state at the same zxid.
func (c *checker) checkState(h *Host) {
	if h.isForeign() {
		return
	}
	z := c.lastTxnBefore(h.rep.Applied())
	s, known := c.checksumsOf(h), c.states[z]
	switch {
	case z == 0:
	case known == nil:
		c.w.recordFailure("server %d is at %s, which no server has reached", h.id, lazyZxid(z))
	case s.digest != known.digest || s.sessions != known.sessions:
		c.w.recordFailure("server %d: state at %s differs from that of other servers: digest %t, "+
			"sessions %t",
			h.id, lazyZxid(z), s.digest != known.digest, s.sessions != known.sessions)
	default:
		c.compareTree(h, &known.tree) // the digest leaves out the ACLs
	}
}

// checkApplied checks a transaction that a server has just applied.
func (c *checker) checkApplied(h *Host, before proto.Zxid) {
	z := h.rep.Applied()
	c.w.addToHash(uint64(h.id), uint64(z))
	if h.foreignUntil > 0 && z <= h.foreignUntil {
		return
	}
	p := c.lastTxnBefore(before)
	x := c.txns[z]
	if x == nil {
		c.w.recordFailure("server %d applies %s, which no server has logged", h.id, lazyZxid(z))
		return
	}
	now, known := c.checksumsOf(h), c.states[z]
	if known == nil {
		s := &state{checksums: now, parent: p}
		if c.w.trace != nil {
			c.w.tracef("%s is %v of %v, request %d",
				lazyZxid(z), x.hdr.Type, x.hdr.ClientID, x.hdr.Cxid)
		}
		if c.states[p] == nil {
			c.w.recordFailure("%s follows %s, which no server has reached", lazyZxid(z), lazyZxid(p))
			return
		}
		c.checkFirstApplication(h, x, s, c.states[p])
		c.checkEphemerals(h)
		c.states[z] = s
		return
	}
	if known.parent != p {
		c.w.recordFailure("server %d applies %s after %s, other servers after %s",
			h.id, lazyZxid(z), lazyZxid(p), lazyZxid(known.parent))
	}
	if now != known.checksums {
		c.w.recordFailure("server %d: state after %s differs from that of other servers",
			h.id, lazyZxid(z))
	}
}

// checkEphemerals checks that every ephemeral node has a session.
func (c *checker) checkEphemerals(h *Host) {
	for _, owner := range c.orphans(h) {
		if !slices.Contains(c.oldSessions, owner) {
			c.w.recordFailure("server %d at %s: session %v has ended, but has ephemeral nodes",
				h.id, lazyZxid(h.rep.Applied()), owner)
		}
	}
}

// checkServing checks a server that may have started to serve or may have committed transactions.
func (c *checker) checkServing(h *Host) {
	if h.m == nil || !h.m.Serving() || h.isForeign() || c.w.failure != "" {
		return
	}
	_, e := h.m.Epochs()
	if h.m.State() == proto.Leading {
		if b, ok := c.epochStarts[e]; !ok {
			c.checkNewLeader(h, e)
		} else if b.leader != h {
			c.w.recordFailure("epoch %d has two leaders: %d and %d", e, b.leader.id, h.id)
		}
	} else if _, ok := c.epochStarts[e]; !ok {
		c.w.recordFailure("server %d serves in epoch %d, which has not begun", h.id, e)
		return
	}
	c.recordCommits(h, c.lastTxnBefore(h.rep.Applied()))
}

// checkNewLeader checks that a new leader may lead, and that its history is durable on a quorum and
// contains all committed transactions.
func (c *checker) checkNewLeader(h *Host, e proto.Epoch) {
	z := c.lastTxnBefore(h.rep.Applied())
	c.w.tracef("%d leads epoch %d after %s", h.id, e, lazyZxid(z))
	if e < c.epoch {
		c.checkStaleLeader(h, e, z)
		return
	}
	at := z
	for c.epoch != 0 && at.Epoch() >= c.epoch && c.states[at] != nil {
		at = c.states[at].parent
	}
	if before := c.epochStarts[c.epoch]; c.epoch != 0 && at != before.after {
		c.w.recordFailure("server %d leads epoch %d at %s, which comes after %s, but the "+
			"previous epoch %d began after %s",
			h.id, e, lazyZxid(z), lazyZxid(at), c.epoch, lazyZxid(before.after))
	}
	c.epochStarts[e], c.epoch = epochStart{h, z, c.w.now}, e
	c.timeoutStarts = append(c.timeoutStarts, c.w.now)
	c.count("epochs")
	// Its voters may have logged the last change without learning of its commit.
	elected := canLead(h.electedIn, h.id)
	// Edited lines can give it a weight for its voters, but not for itself.
	if !c.w.o.mayReconfigure() && h.electedIn.Voters().Has(h.id) {
		elected = slices.ContainsFunc(c.w.hosts, func(o *Host) bool {
			return o.electedIn != nil && canLead(o.electedIn, h.id)
		})
	}
	// A leader that has received a proposed configuration starts with it.
	// Static lines have no version: the leader's are in force.
	if config := h.m.Config(); config.Version > c.config.Version || !c.w.o.mayReconfigure() {
		c.config = config
	}
	if !elected && !canLead(c.config, h.id) {
		c.w.recordFailure("server %d leads epoch %d, but has no vote in\n%v", h.id, e, c.config)
	}
	c.checkDurable(z, e)
	if lastCommitted := c.lastCommitted(); !c.historyContains(z, lastCommitted) {
		c.w.recordFailure("server %d leads epoch %d at %s without %s, which was committed",
			h.id, e, lazyZxid(z), lazyZxid(lastCommitted))
	}
}

// checkStaleLeader checks a leader whose history a quorum has acknowledged, but which receives the
// last acknowledgements only after a later epoch has started. It serves for a moment but cannot
// commit anything. The later epoch must contain its history.
func (c *checker) checkStaleLeader(h *Host, e proto.Epoch, z proto.Zxid) {
	next := c.epoch
	for later := range c.epochStarts {
		if later > e && later < next {
			next = later
		}
	}
	if !c.historyContains(c.epochStarts[next].after, z) {
		c.w.recordFailure("server %d leads epoch %d at %s, but epoch %d has begun after %s "+
			"without it", h.id, e, lazyZxid(z), next, lazyZxid(c.epochStarts[next].after))
	}
	c.epochStarts[e] = epochStart{h, z, c.w.now}
	c.count("late epochs")
}

func (c *checker) lastCommitted() proto.Zxid {
	if n := len(c.committed); n > 0 {
		return c.committed[n-1]
	}
	return 0
}

// historyContains reports whether the history up to z contains old.
func (c *checker) historyContains(z, old proto.Zxid) bool {
	for z > old {
		s := c.states[z]
		if s == nil {
			return false
		}
		z = s.parent
	}
	return z == old
}

// recordCommits records that all transactions up to z are committed.
func (c *checker) recordCommits(h *Host, z proto.Zxid) {
	last := c.lastCommitted()
	if z <= last {
		if !c.isCommitted[z] {
			c.w.recordFailure("server %d serves at %s, which was not committed", h.id, lazyZxid(z))
		}
		return
	}
	if !c.historyContains(z, last) {
		c.w.recordFailure("server %d commits %s, but its history lacks %s, which was committed",
			h.id, lazyZxid(z), lazyZxid(last))
		return
	}
	newest := z
	at := len(c.committed)
	for ; z > last; z = c.states[z].parent {
		c.committed = append(c.committed, z)
	}
	slices.Reverse(c.committed[at:])
	for _, z := range c.committed[at:] {
		c.isCommitted[z] = true
		c.checkSessionOrder(z)
		c.checkWrittenOnce(z)
		c.checkExpiry(z)
		if next := c.txns[z].config; next != nil {
			c.checkDurable(z, z.Epoch()) // the old configuration needs a quorum too
			c.config = next
		}
	}
	c.checkDurable(newest, newest.Epoch())
}

// checkSessionOrder checks that a session's transactions have the order of its requests, even if it
// sent them to different servers. The end of the session is not checked. As in Apache ZooKeeper, it
// takes effect even if the server that received the request is no longer the session's server.
func (c *checker) checkSessionOrder(z proto.Zxid) {
	x := c.txns[z]
	hdr := &x.hdr
	if hdr.Type == proto.OpCreateSession {
		delete(c.cxids, hdr.ClientID)
	}
	isRefused := x.refusal != proto.OK || (hdr.Type == proto.OpError && x.write == nil)
	if hdr.Cxid <= 0 || hdr.Type == proto.OpCloseSession || isRefused {
		return
	}
	// A server takes the ids of its sessions and of its etcd transactions from its wall clock when
	// it starts. If the clock was set back, ids of an earlier start may be used again.
	again := hdr.Type == proto.OpEtcd && hdr.Cxid == 1 && c.w.clockJumped
	if last := c.cxids[hdr.ClientID]; hdr.Cxid <= last && !again {
		c.w.recordFailure("%s is request %d of session %v, but request %d was before it",
			lazyZxid(z), hdr.Cxid, hdr.ClientID, last)
	}
	c.cxids[hdr.ClientID] = hdr.Cxid
	c.checkNotOvertaken(z)
}

// checkDurable checks that a transaction which is committed in an epoch is on the disks of a
// quorum. It must survive a crash of all servers. Servers that have not entered the epoch do not
// count: a server that has entered it but lacks the transaction could be elected instead of them.
func (c *checker) checkDurable(z proto.Zxid, e proto.Epoch) {
	have := &c.have
	have.Clear()
	for _, o := range c.w.hosts {
		// a server without its disk may have acknowledged z before
		if o.lost || (o.entered >= e && c.contains(o.logged, z)) {
			have.Add(o.id)
		}
	}
	if c.w.o.Oracle && c.w.oracleGrantedTo != 0 && have.Has(c.w.oracleGrantedTo) {
		return
	}
	if !hasQuorum(c.config, *have) {
		c.w.recordFailure("%s is committed in epoch %d, but only on the disks of %v; "+
			"the voters are %v", lazyZxid(z), e, *have, c.config.Voters())
	}
}

// missingTxn returns a committed transaction that is certainly on a server's disk but is not part
// of the history that ends with z. It returns 0 if there is none.
func (c *checker) missingTxn(h *Host, z proto.Zxid) proto.Zxid {
	if h.isForeign() || !c.isPreviousKnown(z) || !c.isPreviousKnown(h.logged) {
		return 0
	}
	for i := len(c.committed) - 1; i >= 0 && c.committed[i] > z; i-- {
		if c.contains(h.logged, c.committed[i]) {
			return c.committed[i]
		}
	}
	return 0
}

// isPreviousKnown reports whether the transaction before z is known.
func (c *checker) isPreviousKnown(z proto.Zxid) bool {
	_, ok := c.epochStarts[z.Epoch()]
	return ok || z.Counter() != 0 || z == 0
}

// checkTruncation checks a server that is about to truncate its log to z. A voter may truncate a
// transaction that is being committed at that moment, and the leader then proposes it again. A
// server that has only been an observer has only transactions that were committed before.
func (c *checker) checkTruncation(h *Host, z proto.Zxid) {
	if lost := c.missingTxn(h, z); lost != 0 && !h.hasFollowed {
		c.w.recordFailure("observer %d has %s and must truncate to %s: that loses %s, "+
			"which was committed", h.id, lazyZxid(h.logged), lazyZxid(z), lazyZxid(lost))
	}
}

// contains reports whether the history that ends with end contains z.
func (c *checker) contains(end, z proto.Zxid) bool {
	end = c.lastTxnBefore(end)
	for end.Epoch() > z.Epoch() {
		if _, ok := c.epochStarts[end.Epoch()]; !ok {
			return false
		}
		end = c.lastTxnBefore(proto.MakeZxid(end.Epoch(), 0))
	}
	return end.Epoch() == z.Epoch() && end >= z
}

// checkLooking compares the memory and the disk of a server that is looking for a leader.
func (c *checker) checkLooking(h *Host) {
	writes := h.writing || len(h.writes) > 0
	if !h.up || h.m.State() != proto.Looking || writes || c.w.failure != "" {
		return
	}
	if disk := h.store.Log().Last(); disk != h.rep.LastLogged() && disk >= 0 {
		c.w.recordFailure("server %d votes with %s in memory and %s on disk",
			h.id, lazyZxid(h.rep.LastLogged()), lazyZxid(disk))
	}
}

// recordUnknown records a request that will not be answered.
func (c *checker) recordUnknown(cl *client, r *request) {
	c.record(cl, r, nil, proto.ErrConnectionLoss)
}

// checkSessionExpired checks the report that a session has expired. The session must have ended or
// be about to end. The report is also correct if the session was not yet known to be committed when
// the client connected, for example a local session of another server.
func (c *checker) checkSessionExpired(cl *client) {
	if cl.closing || c.closed[cl.session] {
		return
	}
	if !slices.ContainsFunc(c.committed[:cl.committedAtConnect], func(z proto.Zxid) bool {
		x := c.txns[z] // the first state after a recovery has none
		return x != nil && x.hdr.Type == proto.OpCreateSession && x.hdr.ClientID == cl.session
	}) {
		return
	}
	c.w.recordFailure("client %d: session %v was reported as expired, but no transaction closed it",
		cl.index, cl.session)
}
