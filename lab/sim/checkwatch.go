package sim

import (
	"slices"
	"strings"

	"zebu/proto"
	"zebu/proto/adminaction"
)

// recordSeen records the newest zxid that a client has seen. A snapshot may have the zxid of the
// start of an epoch, which counts like the last transaction before it.
func (c *checker) recordSeen(cl *client, z proto.Zxid) {
	if z < cl.last && c.lastTxnBefore(z) < c.lastTxnBefore(cl.last) {
		c.w.recordFailure("client %d: the zxid of session %v went back from %s to %s",
			cl.index, cl.session, lazyZxid(cl.last), lazyZxid(z))
	}
	cl.last = z
	c.checkNoEventIsOwed(cl, z)
}

// checkNoEventIsOwed checks that a client has got all events up to z.
func (c *checker) checkNoEventIsOwed(cl *client, z proto.Zxid) {
	c.findOwedEvents(cl, z)
	if len(cl.owed) > 0 {
		c.w.recordFailure("client %d sees %s before the event %d on %s of %s", cl.index,
			lazyZxid(z), cl.owed[0].kind, cl.owed[0].path, lazyZxid(c.committed[cl.compared-1]))
	}
}

// findOwedEvents looks for the next transaction up to z that has events for a client, unless the
// client still lacks some of the last one.
func (c *checker) findOwedEvents(cl *client, z proto.Zxid) {
	if cl.compared < 0 { // the first reply of a connection
		cl.compared, _ = slices.BinarySearch(c.committed, z+1)
	}
	for len(cl.owed) == 0 && cl.compared < len(c.committed) && c.committed[cl.compared] <= z {
		for _, ch := range c.states[c.committed[cl.compared]].changes {
			cl.trigger(ch)
		}
		cl.compared++
	}
}

// trigger applies a change to the client's watches. It is owed one event, however many of them
// match. A one-time watch also ends if the client may not read the node, and so gets no event.
func (c *client) trigger(ch change) {
	isOfChildren := ch.kind == proto.EventNodeChildrenChanged
	ev, isWatched := owedEvent{change: ch}, c.recursiveWatch.registered && !isOfChildren
	// The root's watches are those on its children. The other nodes have watches on their data.
	if ch.key >= 0 && isOfChildren == (ch.key == c.w.root()) {
		hasFired := func(e owedEvent) bool { return e.endsWatch && e.key == ch.key }
		ev.endsWatch = c.watches[ch.key].set && !slices.ContainsFunc(c.owed, hasFired)
		isWatched = isWatched || ev.endsWatch || c.persistentWatches[ch.key].registered
	}
	switch {
	case !isWatched:
	case ch.acl.permits(c.user, proto.PermRead):
		c.owed = append(c.owed, ev)
	default:
		c.w.check.count("events withheld")
		if ev.endsWatch {
			c.watches[ch.key] = oneTimeWatch{}
		}
	}
}

// checkEvent checks that an event is the next one that its client is owed.
func (c *checker) checkEvent(cl *client, hdr *proto.ReplyHeader, body []byte) {
	var ev proto.WatcherEvent
	d := proto.NewDecoder(body)
	ev.Decode(&d)
	want := proto.WatcherEvent{Type: ev.Type, State: proto.StateSyncConnected, Path: ev.Path}
	if why := (answer{body: want.Append(nil)}).difference(hdr.Err, body); why != "" {
		c.w.recordFailure("client %d: event on %s: %s", cl.index, ev.Path, why)
	}
	if hdr.Zxid == -1 && cl.resetsWatches() {
		cl.oldEvents = append(cl.oldEvents, ev)
		return
	}
	s := c.committedState(cl, hdr.Zxid)
	// The model has neither the configuration nor the orders.
	isServersOwn := ev.Path == proto.ConfigPath || ev.Path == adminaction.Path
	if s == nil || (isServersOwn && cl.recursiveWatch.registered) {
		return
	}
	c.findOwedEvents(cl, hdr.Zxid)
	isIt := func(e owedEvent) bool { return e.kind == ev.Type && e.path == ev.Path }
	i := slices.IndexFunc(cl.owed, isIt)
	if i < 0 || (i > 0 && !s.unordered) || c.committed[cl.compared-1] != hdr.Zxid {
		c.w.recordFailure("client %d: got the event %d on %s of %s, want %+v",
			cl.index, ev.Type, ev.Path, lazyZxid(hdr.Zxid), cl.owed)
		return
	}
	if e := cl.owed[i]; e.endsWatch {
		cl.watches[e.key] = oneTimeWatch{}
		c.count("events")
	} else {
		c.count("persistent events")
	}
	cl.owed = slices.Delete(cl.owed, i, i+1)
}

// checkWatchesReset checks the events before the reply to setWatches, which has the state s at z.
// As in ZooKeeper, there is none for a node that was created and deleted meanwhile, or for one that
// the client may not read.
func (c *checker) checkWatchesReset(cl *client, s *state, z proto.Zxid) {
	var want []proto.WatcherEvent
	for key, watch := range cl.watches {
		ev := proto.WatcherEvent{State: proto.StateSyncConnected, Path: c.w.path(key)}
		switch n := &s.nodes[key]; {
		case !watch.set, n.exists && !n.acl.permits(cl.user, proto.PermRead):
			continue
		case key == c.w.root() && n.stat.Pzxid > cl.last:
			ev.Type = proto.EventNodeChildrenChanged
		case watch.exists && !n.exists:
			ev.Type = proto.EventNodeDeleted
		case !watch.exists && n.exists:
			ev.Type = proto.EventNodeCreated
		case n.stat.Mzxid > cl.last:
			ev.Type = proto.EventNodeDataChanged
		default:
			continue
		}
		want, cl.watches[key] = append(want, ev), oneTimeWatch{}
		c.count("old events")
	}
	byPath := func(a, b proto.WatcherEvent) int { return strings.Compare(a.Path, b.Path) }
	slices.SortFunc(want, byPath)
	slices.SortFunc(cl.oldEvents, byPath)
	if !slices.Equal(cl.oldEvents, want) {
		c.w.recordFailure("client %d sets the watches of %s at %s: got the events %v, want %v",
			cl.index, lazyZxid(cl.last), lazyZxid(z), cl.oldEvents, want)
	}
	cl.oldEvents = nil
	cl.registerPersistentWatches(true)
}

// recordPersistentWatch records that a persistent watch has been set, or the recursive one if key
// is negative.
func (c *client) recordPersistentWatch(key int) {
	watch := &c.recursiveWatch
	if key >= 0 {
		watch = &c.persistentWatches[key]
	}
	*watch = persistentWatch{wanted: true, registered: true}
}

// lookForWatch applies removeWatches or checkWatches, and returns the result that it must have.
func (c *client) lookForWatch(r *request) proto.ErrCode {
	c.w.check.count("watches looked for")
	isRoot, removes := r.key == c.w.root(), r.op == proto.OpRemoveWatches
	asksFor := func(kind proto.WatcherType) bool {
		return r.kind == kind || r.kind == proto.WatcherAny
	}
	oneTime := proto.WatcherData
	if isRoot {
		oneTime = proto.WatcherChildren
	}
	result := proto.ErrNoWatcher
	if s := &c.watches[r.key]; s.set && asksFor(oneTime) {
		result, s.set = proto.OK, !removes
	}
	if p := &c.persistentWatches[r.key]; p.registered && asksFor(proto.WatcherPersistent) {
		result, *p = proto.OK, persistentWatch{!removes, !removes}
	}
	if p := &c.recursiveWatch; isRoot && p.registered && asksFor(proto.WatcherPersistentRecursive) {
		result, *p = proto.OK, persistentWatch{!removes, !removes}
	}
	return result
}

// recordLocked records that a client has taken the lock.
func (c *checker) recordLocked(cl *client, r *request, n *node) {
	if r.key != c.w.o.key(lockNode) {
		return
	}
	if n.stat.EphemeralOwner != cl.session || n.stat.Czxid <= cl.token {
		c.w.recordFailure("client %d: has the lock as %s of session %v, after %s",
			cl.index, lazyZxid(n.stat.Czxid), n.stat.EphemeralOwner, lazyZxid(cl.token))
	}
	cl.hasLock, cl.token = true, n.stat.Czxid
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
	if n.exists && n.stat.Czxid == cl.token {
		c.w.recordFailure("client %d holds the lock as %s, but another client has used it as %s",
			cl.index, lazyZxid(cl.token), lazyZxid(c.maxToken))
	}
}
