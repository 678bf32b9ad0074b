package sim

import (
	"hash/fnv"
	"slices"
	"sort"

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
//   - A reply matches the state at its zxid, and that zxid is committed: no acknowledged write is
//     lost. Replies have the order of the requests, and their zxids never decrease. The
//     transactions of a session have the order of its requests too.
//   - A write gets a higher zxid than everything that any client had seen when the write was sent.
//     So does a read after a sync, if syncs ask a quorum. No write is applied twice.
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
//   - Reads without a leader show a state that has existed, and nothing is written.
type checker struct {
	w           *World
	txns        map[proto.Zxid]*txn
	states      map[proto.Zxid]*state
	config      *quorum.Config // the last committed one
	have        quorum.Set     // used by checkDurable, which reuses its memory
	epochStarts map[proto.Epoch]epochStart
	epoch       proto.Epoch // the last one that has started
	committed   []proto.Zxid
	isCommitted map[proto.Zxid]bool // whether a zxid is in committed
	changes     [][]proto.Zxid      // committed changes by key, and those of the root's children
	writtenBy   map[string]proto.Zxid
	cxids       map[proto.SessionID]int32 // has each session's last committed request
	sessions    map[proto.SessionID]*sessionRecord
	seen        proto.Zxid        // the newest one that any client has seen
	maxToken    proto.Zxid        // the greatest token used so far
	oldSessions []proto.SessionID // ended by a recovery; their nodes are deleted later
	counts      map[string]int
	model       model
	history     [][]operation // by key
	fullSince   []Time        // when the history was full, or 0
	unchecked   int           // number of histories that were too complex to check in time
}

type txn struct {
	hash   uint64
	hdr    proto.TxnHeader
	config *quorum.Config // set by a reconfiguration
}

// epochStart describes the start of an epoch: its leader and the last transaction before it.
type epochStart struct {
	leader *Host
	after  proto.Zxid
}

// state is the state after a transaction.
type state struct {
	checksums
	parent proto.Zxid
	nodes  []node
	dirs   [numDirs]directory
}

// node is the state of the node of a key.
type node struct {
	exists  bool
	czxid   proto.Zxid
	mzxid   proto.Zxid
	version int32
	owner   proto.SessionID
	value   string

	// Changes of these fields fire no watch.
	acl      acl
	aversion int32
}

// withoutSilentFields returns n without the fields whose changes fire no watch.
func (n node) withoutSilentFields() node {
	n.acl, n.aversion = 0, 0
	return n
}

func (c *checker) init(w *World) {
	n := w.o.paths()
	*c = checker{
		w:           w,
		txns:        map[proto.Zxid]*txn{},
		states:      map[proto.Zxid]*state{0: {nodes: make([]node, n)}},
		epochStarts: map[proto.Epoch]epochStart{},
		isCommitted: map[proto.Zxid]bool{0: true},
		changes:     make([][]proto.Zxid, n+1),
		writtenBy:   map[string]proto.Zxid{},
		cxids:       map[proto.SessionID]int32{},
		sessions:    map[proto.SessionID]*sessionRecord{},
		history:     make([][]operation, w.o.Keys),
		fullSince:   make([]Time, w.o.Keys),
		counts:      map[string]int{},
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
		c.w.etcd.log(t.Zxid, d.Buf())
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
		if before := c.states[p]; before != nil && before.digest == s.digest {
			s.nodes, s.dirs = before.nodes, before.dirs
		} else {
			c.readNodes(h, s)
		}
		c.checkEphemerals(h)
		c.states[z] = s
		c.checkTransition(z, s)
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

// readNodes reads the state of the clients' nodes from a server.
func (c *checker) readNodes(h *Host, s *state) {
	tree := h.rep.Tree()
	s.nodes = make([]node, len(c.w.paths))
	for k := range s.nodes {
		n := tree.Lookup(c.w.path(k))
		if n == nil {
			continue
		}
		var st proto.Stat
		tree.Stat(n, &st)
		s.nodes[k] = node{
			exists:   true,
			czxid:    st.Czxid,
			mzxid:    st.Mzxid,
			version:  st.Version,
			owner:    st.EphemeralOwner,
			value:    string(n.Data()),
			acl:      aclOf(tree.ACL(n)),
			aversion: st.Aversion,
		}
		if i := c.w.o.directoryOf(k); i >= 0 {
			s.dirs[i] = readDirectory(tree, n, &st)
		}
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

// checkTransition checks the changes of a transaction when it is applied for the first time.
func (c *checker) checkTransition(z proto.Zxid, s *state) {
	x, before := c.txns[z], c.states[s.parent]
	if before == nil {
		c.w.recordFailure("%s follows %s, which no server has reached",
			lazyZxid(z), lazyZxid(s.parent))
		return
	}
	for k := range s.nodes {
		old, now := &before.nodes[k], &s.nodes[k]
		if old.exists && !now.exists && x.hdr.Type == proto.OpDeleteContainer {
			c.checkAutomaticRemoval(z, before, k)
			continue
		}
		if old.exists && !now.exists && old.owner != 0 {
			deletes := x.hdr.Type == proto.OpDelete || x.hdr.Type == proto.OpMulti
			if !deletes && (x.hdr.Type != proto.OpCloseSession || x.hdr.ClientID != old.owner) {
				c.w.recordFailure("%s (%v of %v) changes the ephemeral node of session %v",
					lazyZxid(z), x.hdr.Type, x.hdr.ClientID, old.owner)
			}
		}
	}
}

// checkAutomaticRemoval checks the removal of a container or TTL node by the servers.
func (c *checker) checkAutomaticRemoval(z proto.Zxid, before *state, key int) {
	i := c.w.o.directoryOf(key)
	if i < 0 {
		c.w.recordFailure("%s removes %s, which is neither a container nor a TTL node",
			lazyZxid(z), c.w.path(key))
		return
	}
	d, due := before.dirs[i], false
	switch i {
	case containerDir:
		due = d.creations > 0
	case ttlDir:
		due = c.txns[z].hdr.Time-d.mtime > timeToLive
	}
	c.count("reaped")
	if !due || d.children > 0 {
		c.w.recordFailure("%s removes %s, which has %d children and was changed at %d; "+
			"the time is %d", lazyZxid(z), c.w.path(key), d.children, d.mtime, c.txns[z].hdr.Time)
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
	c.epochStarts[e], c.epoch = epochStart{h, z}, e
	c.count("epochs")
	// Its voters may have logged the last change without learning of its commit.
	elected := canLead(h.electedIn, h.id)
	// A leader that has received a proposed configuration starts with it.
	if config := h.m.Config(); config.Version > c.config.Version {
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
	c.epochStarts[e] = epochStart{h, z}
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
		s := c.states[z]
		before := c.states[s.parent]
		rootChildrenChanged := false
		for k := range s.nodes {
			now, was := &s.nodes[k], &before.nodes[k]
			if *now != *was && now.withoutSilentFields() != was.withoutSilentFields() {
				c.changes[k] = append(c.changes[k], z)
				// A multi may delete a node and create it again.
				if now.czxid != was.czxid && c.w.atRoot(k) {
					rootChildrenChanged = true
				}
			}
		}
		if root := c.w.root(); rootChildrenChanged {
			c.changes[root] = append(c.changes[root], z)
		}
	}
	c.checkDurable(newest, newest.Epoch())
}

// checkSessionOrder checks that a session's transactions have the order of its requests, even if it
// sent them to different servers. The end of the session is not checked. As in Apache ZooKeeper, it
// takes effect even if the server that received the request is no longer the session's server.
func (c *checker) checkSessionOrder(z proto.Zxid) {
	hdr := &c.txns[z].hdr
	changed := slices.ContainsFunc(c.states[z].nodes, func(n node) bool { return n.mzxid == z })
	if hdr.Type == proto.OpCreateSession {
		delete(c.cxids, hdr.ClientID)
	}
	// A failed multi has the type multi too.
	failed := hdr.Type == proto.OpError || (hdr.Type == proto.OpMulti && !changed)
	if hdr.Cxid <= 0 || hdr.Type == proto.OpCloseSession || failed {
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

// nextChange returns the first committed change of a key after z, or 0.
func (c *checker) nextChange(key int, z proto.Zxid) proto.Zxid {
	ch := c.changes[key]
	at := sort.Search(len(ch), func(i int) bool { return ch[i] > z })
	if at == len(ch) {
		return 0
	}
	return ch[at]
}

// recordUnknown records a request that will not be answered.
func (c *checker) recordUnknown(cl *client, r *request) {
	c.record(cl, r, nil, proto.ErrConnectionLoss)
}

// checkSessionExpired checks the report that a session has expired. The session must have ended or
// be about to end. The report is also correct if the session was not yet known to be committed when
// the client connected, for example a local session of another server.
func (c *checker) checkSessionExpired(cl *client) {
	if cl.closing {
		return
	}
	for _, x := range c.txns {
		if x.hdr.Type == proto.OpCloseSession && x.hdr.ClientID == cl.session {
			return
		}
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

// checkReply compares a reply with the state at its zxid.
func (c *checker) checkReply(cl *client, r *request, hdr *proto.ReplyHeader, d *proto.Decoder) {
	if r.op == proto.OpSetWatches || r.op == proto.OpSetWatches2 {
		c.recordWatchesReset(cl, hdr)
		return
	}
	z := c.lastTxnBefore(hdr.Zxid)
	if hdr.Err == proto.ErrSessionMoved || hdr.Err == proto.ErrSessionExpired {
		c.count(hdr.Err.String())
		c.record(cl, r, nil, hdr.Err)
		c.recordSeen(cl, hdr.Zxid)
		return
	}
	if z > c.lastCommitted() { // the server lost its role right after the commit
		c.recordCommits(c.w.hosts[cl.e.peer.node], z)
	}
	if !c.isCommitted[z] {
		c.w.recordFailure("client %d: reply at %s, which was not committed",
			cl.index, lazyZxid(hdr.Zxid))
		return
	}
	if r.watch {
		c.removeForbiddenWatch(cl, r.key, hdr.Zxid) // the request sets the watch again
	}
	setsWatch := hdr.Err == proto.OK || (r.op == proto.OpExists && hdr.Err == proto.ErrNoNode)
	if r.watch && setsWatch && !cl.watches[r.key].set {
		cl.watches[r.key] = oneTimeWatch{true, hdr.Err == proto.OK, hdr.Zxid}
	}
	c.recordSeen(cl, hdr.Zxid)
	switch r.op {
	case proto.OpReconfig:
		c.count("reconfig " + hdr.Err.String())
		return
	case proto.OpAddWatch:
		c.recordPersistentWatch(cl, r, hdr)
		return
	case proto.OpGetChildren2:
		c.checkChildren(cl, hdr, d)
		return
	case proto.OpRemoveWatches, proto.OpCheckWatches:
		c.checkWatchRemoval(cl, r, hdr)
		return
	}
	s := c.states[z]
	n := &s.nodes[r.key]
	cl.versions[r.key] = n.version
	switch r.op {
	case proto.OpGetData, proto.OpExists:
		c.checkRead(cl, r, hdr, d, n)
	case proto.OpSync:
		return
	case proto.OpGetACL:
		c.checkReadACL(cl, hdr, d, r.key, n)
		return
	default:
		c.checkWriteReply(cl, r, hdr, d, n)
	}
	c.record(cl, r, n, hdr.Err)
}

func (c *checker) checkRead(
	cl *client, r *request, hdr *proto.ReplyHeader, d *proto.Decoder, n *node,
) {
	if r.afterSync && c.w.o.QuorumSync && hdr.Zxid < r.minZxid {
		c.w.recordFailure("client %d: a read after a sync has zxid %s, but must have at least %s",
			cl.index, lazyZxid(hdr.Zxid), lazyZxid(r.minZxid))
	}
	want := proto.OK
	switch {
	case !n.exists:
		want = proto.ErrNoNode
	case !n.acl.permits(cl.user, proto.PermRead):
		want = proto.ErrNoAuth
	}
	if hdr.Err != want {
		c.w.recordFailure("client %d (user %d): %v of %s at %s: %v, expected %v: %+v",
			cl.index, cl.user, r.op, c.w.path(r.key), lazyZxid(hdr.Zxid), hdr.Err, want, *n)
		return
	}
	if hdr.Err != proto.OK {
		return
	}
	// the reply to its create was lost
	if r.key == c.w.o.key(lockNode) && n.owner == cl.session && !cl.hasLock {
		cl.hasLock, cl.token = true, n.czxid
	}
	value := n.value
	if r.op == proto.OpGetData {
		value = string(d.Buf())
	}
	var st proto.Stat
	st.Decode(d)
	sameStat := st.Mzxid == n.mzxid && st.Version == n.version && st.EphemeralOwner == n.owner
	if value != n.value || !sameStat {
		c.w.recordFailure("client %d: %s at %s is %q of %s, but the client read %q of %s",
			cl.index, c.w.path(r.key), lazyZxid(hdr.Zxid),
			n.value, lazyZxid(n.mzxid), value, lazyZxid(st.Mzxid))
	}
}

// checkReadACL compares the reply to getACL with the state at its zxid.
func (c *checker) checkReadACL(
	cl *client, hdr *proto.ReplyHeader, d *proto.Decoder, key int, n *node,
) {
	want := proto.OK
	switch {
	case !n.exists:
		want = proto.ErrNoNode
	case !n.acl.permits(cl.user, proto.PermRead|proto.PermAdmin):
		want = proto.ErrNoAuth
	}
	if hdr.Err != want {
		c.w.recordFailure("client %d (user %d): getACL of %s at %s: %v, expected %v: %+v",
			cl.index, cl.user, c.w.path(key), lazyZxid(hdr.Zxid), hdr.Err, want, *n)
	}
	if hdr.Err != proto.OK || want != proto.OK {
		return
	}
	entries := n.acl.entries()
	if !n.acl.permits(cl.user, proto.PermAdmin) {
		entries = masked(entries)
	}
	var r proto.GetACLResponse
	r.Decode(d)
	if !slices.Equal(r.ACL, entries) || r.Stat.Aversion != n.aversion {
		c.w.recordFailure("client %d (user %d): the ACL of %s at %s is %v, expected %v",
			cl.index, cl.user, c.w.path(key), lazyZxid(hdr.Zxid), r.ACL, entries)
	}
}

// checkWriteReply compares the reply to a write with its transaction and the state after it.
func (c *checker) checkWriteReply(
	cl *client, r *request, hdr *proto.ReplyHeader, d *proto.Decoder, n *node,
) {
	z := hdr.Zxid
	x := c.txns[z]
	if r.op == proto.OpCloseSession && c.wasLocal(cl.session, x) {
		return // only its server knew the session, so its end needs no transaction
	}
	if x == nil || x.hdr.ClientID != cl.session ||
		(x.hdr.Cxid != r.xid && r.op != proto.OpCloseSession) {
		c.w.recordFailure("client %d: the response to %v has zxid %s, which is not its transaction",
			cl.index, r.op, lazyZxid(z))
		return
	}
	if z <= r.minZxid || z <= cl.lastWrite {
		c.w.recordFailure("client %d: %v became %s, but must come after %s",
			cl.index, r.op, lazyZxid(z), lazyZxid(max(r.minZxid, cl.lastWrite)))
	}
	cl.lastWrite = z
	if r.op == proto.OpCloseSession {
		return
	}
	c.checkWrite(cl, r, hdr, d)
	switch {
	// With ErrNoNode the reply to the first attempt was lost.
	case r.op == proto.OpDelete && (hdr.Err == proto.OK || hdr.Err == proto.ErrNoNode):
		c.recordUnlocked(cl, r)
	case r.op == proto.OpCreate2 && hdr.Err == proto.OK:
		c.recordLocked(cl, r, n)
	}
}
