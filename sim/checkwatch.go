package sim

import (
	"slices"

	"zebu/proto"
)

// recordSeen records the newest zxid that a client has seen. A snapshot may have the zxid of the
// start of an epoch, which counts like the last transaction before it.
func (c *checker) recordSeen(cl *client, z proto.Zxid) {
	if z < cl.last && c.lastTxnBefore(z) < c.lastTxnBefore(cl.last) {
		c.w.recordFailure("client %d: the zxid of session %v went back from %s to %s",
			cl.index, cl.session, lazyZxid(cl.last), lazyZxid(z))
	}
	cl.last = z
	c.seen = max(c.seen, z)
	for k := range cl.watches {
		c.removeForbiddenWatch(cl, k, z)
		s := &cl.watches[k]
		if n := c.nextChange(k, s.since); s.set && n != 0 && n <= z {
			c.w.recordFailure("client %d sees %s before the event of %s on %s",
				cl.index, lazyZxid(z), lazyZxid(n), c.w.watched(k))
		}
	}
	for k := range cl.persistentWatches {
		for _, f := range cl.persistentWatchesOf(k) {
			if !f.registered {
				continue
			}
			c.skipSilentChanges(cl, k, f, z)
			if n := c.nextChange(k, f.since); n != 0 && n <= z {
				c.w.recordFailure("client %d sees %s before its persistent watch reports %s on %s",
					cl.index, lazyZxid(z), lazyZxid(n), c.w.watched(k))
			}
		}
	}
}

// removeForbiddenWatch removes a watch that has fired by z without an event, because the client has
// no permission to read the node.
func (c *checker) removeForbiddenWatch(cl *client, key int, z proto.Zxid) {
	s := &cl.watches[key]
	if !s.set || cl.user == super {
		return
	}
	if n := c.nextChange(key, s.since); n != 0 && n <= z && !c.mayReadChange(cl, key, n) {
		*s = oneTimeWatch{}
		c.count("events withheld")
	}
}

// mayReadChange reports whether a client has permission to read a watched node when it changes.
// Without it the client gets no event.
func (c *checker) mayReadChange(cl *client, key int, z proto.Zxid) bool {
	if cl.user == super || key == c.w.root() {
		return true
	}
	n := &c.states[z].nodes[key]
	if !n.exists {
		n = &c.states[c.states[z].parent].nodes[key]
	}
	return n.acl.permits(cl.user, proto.PermRead)
}

// skipSilentChanges skips the changes up to z for which a persistent watch sends no event to the
// client.
func (c *checker) skipSilentChanges(cl *client, key int, f *persistentWatch, z proto.Zxid) {
	for cl.user != super {
		n := c.nextChange(key, f.since)
		if n == 0 || n > z || c.mayReadChange(cl, key, n) {
			return
		}
		f.since = n
		c.count("events withheld")
	}
}

// persistentWatchesOf returns the persistent watches that report changes of a key.
func (c *client) persistentWatchesOf(key int) []*persistentWatch {
	// A recursive watch does not report changes of the list of children.
	if key == c.w.root() {
		return []*persistentWatch{&c.persistentWatches[key]}
	}
	return []*persistentWatch{&c.persistentWatches[key], &c.recursiveWatch[key]}
}

// checkEvent checks an event. It may belong to several watches.
func (c *checker) checkEvent(cl *client, hdr *proto.ReplyHeader, ev *proto.WatcherEvent) {
	k := slices.Index(c.w.paths, ev.Path)
	switch {
	case ev.Type == proto.EventNodeChildrenChanged && ev.Path == "/":
		k = c.w.root()
	case ev.Type == proto.EventNodeChildrenChanged:
		c.w.recordFailure("client %d: event %d on %s, without a watch on its children",
			cl.index, ev.Type, ev.Path)
		return
	case k < 0 && cl.recursiveWatch[0].registered:
		return // a node that no client changes
	case k < 0:
		c.w.recordFailure("client %d: event on %s", cl.index, ev.Path)
		return
	}
	// the server lost its role right after the commit
	if z := c.lastTxnBefore(hdr.Zxid); hdr.Zxid != -1 && z > c.lastCommitted() {
		c.recordCommits(c.w.hosts[cl.e.peer.node], z)
	}
	s := &cl.watches[k]
	if hdr.Zxid == -1 {
		if n := c.nextChange(k, s.since); !s.set || n == 0 {
			c.w.recordFailure("client %d: old event %d on %s, which has not changed since %s",
				cl.index, ev.Type, ev.Path, lazyZxid(s.since))
		}
		*s = oneTimeWatch{}
		c.count("events")
		return
	}
	matched := false
	c.removeForbiddenWatch(cl, k, hdr.Zxid)
	if s.set {
		matched = c.matchesNextChange(cl, hdr, ev, k, s.since)
		*s = oneTimeWatch{}
		c.count("events")
	}
	for _, f := range cl.persistentWatchesOf(k) {
		if f.registered && k == c.w.root() && hdr.Zxid == f.since &&
			c.txns[hdr.Zxid].hdr.Type == proto.OpCloseSession {
			matched = true // the event is for another node of the same session
			continue
		}
		if f.registered {
			c.skipSilentChanges(cl, k, f, hdr.Zxid)
			matched = c.matchesNextChange(cl, hdr, ev, k, f.since) || matched
			f.since = hdr.Zxid
			c.count("persistent events")
		}
	}
	if !matched {
		c.w.recordFailure("client %d: event %d on %s, without a watch", cl.index, ev.Type, ev.Path)
	}
}

// matchesNextChange compares an event with the next change that a watch must report. It always
// returns true.
func (c *checker) matchesNextChange(
	cl *client, hdr *proto.ReplyHeader, ev *proto.WatcherEvent, k int, since proto.Zxid,
) bool {
	n := c.nextChange(k, since)
	switch {
	case n == 0:
		c.w.recordFailure("client %d: event %d on %s, which has not changed since %s",
			cl.index, ev.Type, ev.Path, lazyZxid(since))
		return true
	case hdr.Zxid != n:
		c.w.recordFailure("client %d: event of %s on %s, which changed at %s",
			cl.index, lazyZxid(hdr.Zxid), ev.Path, lazyZxid(n))
		return true
	}
	if want := c.eventTypeOf(n, k); ev.Type != want {
		c.w.recordFailure("client %d: event %d on %s at %s, expected %d",
			cl.index, ev.Type, ev.Path, lazyZxid(n), want)
	}
	return true
}

// eventTypeOf returns the type of the event for a change.
func (c *checker) eventTypeOf(z proto.Zxid, k int) proto.EventType {
	switch {
	case k == c.w.root():
		return proto.EventNodeChildrenChanged
	case !c.states[z].nodes[k].exists:
		return proto.EventNodeDeleted
	case !c.states[c.states[z].parent].nodes[k].exists:
		return proto.EventNodeCreated
	}
	return proto.EventNodeDataChanged
}

// recordWatchesReset records that watches have been set again. As in ZooKeeper, there is no event
// for a node that was created and deleted meanwhile.
func (c *checker) recordWatchesReset(cl *client, hdr *proto.ReplyHeader) {
	if hdr.Err != proto.OK {
		c.w.recordFailure("client %d: setWatches: %v", cl.index, hdr.Err)
	}
	for k := range cl.watches {
		s := &cl.watches[k]
		if s.set && !s.exists && !c.states[c.lastTxnBefore(hdr.Zxid)].nodes[k].exists {
			s.since = hdr.Zxid
		}
	}
	for k := range cl.persistentWatches {
		for _, f := range cl.persistentWatchesOf(k) {
			if f.wanted {
				f.registered, f.since = true, hdr.Zxid
			}
		}
	}
	c.recordSeen(cl, hdr.Zxid)
}

// recordPersistentWatch records that a persistent watch has been set. A second watch on the same
// path has no effect.
func (c *checker) recordPersistentWatch(cl *client, r *request, hdr *proto.ReplyHeader) {
	if hdr.Err != proto.OK {
		c.w.recordFailure("client %d: addWatch: %v", cl.index, hdr.Err)
	}
	if r.key >= 0 {
		cl.persistentWatches[r.key].begin(hdr.Zxid)
		return
	}
	for k := range cl.recursiveWatch {
		cl.recursiveWatch[k].begin(hdr.Zxid)
	}
}

// checkChildren compares a list of the root's children with the state at its zxid.
func (c *checker) checkChildren(cl *client, hdr *proto.ReplyHeader, d *proto.Decoder) {
	var r proto.GetChildren2Response
	r.Decode(d)
	for k, n := range c.states[c.lastTxnBefore(hdr.Zxid)].nodes {
		if c.w.atRoot(k) && n.exists != slices.Contains(r.Children, c.w.path(k)[1:]) {
			c.w.recordFailure("client %d: children at %s are %v, and %s exists is %t",
				cl.index, lazyZxid(hdr.Zxid), r.Children, c.w.path(k), n.exists)
		}
	}
}

// checkWatchRemoval compares the reply to removeWatches or checkWatches with the watches of the
// client.
func (c *checker) checkWatchRemoval(cl *client, r *request, hdr *proto.ReplyHeader) {
	root := c.w.root()
	s, f := &cl.watches[r.key], &cl.persistentWatches[r.key]
	all := r.key == root && cl.recursiveWatch[0].registered
	one, every := false, r.kind == proto.WatcherAny
	switch r.kind {
	case proto.WatcherChildren:
		one = r.key == root && s.set
	case proto.WatcherData:
		one = r.key != root && s.set
	case proto.WatcherPersistent:
		one = f.registered
	case proto.WatcherPersistentRecursive:
		one = all
	case proto.WatcherAny:
		one = s.set || f.registered || all
	}
	want := proto.OK
	if !one {
		want = proto.ErrNoWatcher
	}
	c.count("watches looked for")
	if hdr.Err != want {
		c.w.recordFailure("client %d: %v of kind %d on %s: %v, but it has: one-shot %t, "+
			"persistent %t, recursive %t",
			cl.index, r.op, r.kind, c.w.watched(r.key), hdr.Err, s.set, f.registered, all)
	}
	if !one || r.op == proto.OpCheckWatches {
		return
	}
	c.count("watches removed")
	if every || r.kind == proto.WatcherChildren || r.kind == proto.WatcherData {
		*s = oneTimeWatch{}
	}
	if every || r.kind == proto.WatcherPersistent {
		*f = persistentWatch{}
	}
	if r.key == root && (every || r.kind == proto.WatcherPersistentRecursive) {
		clear(cl.recursiveWatch)
	}
}

func (f *persistentWatch) begin(z proto.Zxid) {
	if !f.registered {
		*f = persistentWatch{wanted: true, registered: true, since: z}
	}
}

// recordLocked records that a client has taken the lock.
func (c *checker) recordLocked(cl *client, r *request, n *node) {
	if r.key != c.w.o.key(lockNode) {
		return
	}
	if n.owner != cl.session || n.czxid <= cl.token {
		c.w.recordFailure("client %d: has the lock as %s of session %v, after %s",
			cl.index, lazyZxid(n.czxid), n.owner, lazyZxid(cl.token))
	}
	cl.hasLock, cl.token = true, n.czxid
	c.count("locks")
}

// recordUnlocked records that a client has released the lock. It was the client's own lock, because
// a client deletes the lock's node only in the session that has created it.
func (c *checker) recordUnlocked(cl *client, r *request) {
	if r.key == c.w.o.key(lockNode) {
		cl.hasLock = false
	}
}

// useLock lets a client use the resource behind the lock. The resource refuses tokens that are
// older than the last one used. In that case another client has held the lock since, so the node of
// the refused client must be gone.
func (c *checker) useLock(cl *client) {
	if cl.token >= c.maxToken {
		c.maxToken = cl.token
		return
	}
	c.count("fenced")
	n := c.states[c.lastCommitted()].nodes[c.w.o.key(lockNode)]
	if n.exists && n.czxid == cl.token {
		c.w.recordFailure("client %d holds the lock as %s, but another client has used it as %s",
			cl.index, lazyZxid(cl.token), lazyZxid(c.maxToken))
	}
}
