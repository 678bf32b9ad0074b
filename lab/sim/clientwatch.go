package sim

import "zebu/proto"

// oneTimeWatch is a one-time watch that has not fired.
type oneTimeWatch struct {
	set    bool
	exists bool // whether the node existed
}

type persistentWatch struct {
	wanted     bool
	registered bool // set on this connection
}

// owedEvent is an event that a client must get.
type owedEvent struct {
	change
	endsWatch bool // it is for a one-time watch
}

// root returns the key of the root. Its watches are those on its children.
func (w *World) root() int { return len(w.paths) - 1 }

// registerPersistentWatches records whether the connection has the persistent watches.
func (c *client) registerPersistentWatches(has bool) {
	for k := range c.persistentWatches {
		c.persistentWatches[k].registered = has && c.persistentWatches[k].wanted
	}
	c.recursiveWatch.registered = has && c.recursiveWatch.wanted
}

// resetsWatches reports whether the client waits for the reply to setWatches.
func (c *client) resetsWatches() bool {
	return len(c.pending) > 0 && c.pending[0].xid == proto.XidSetWatches
}

// resetWatches sets the watches of the previous connection again.
func (c *client) resetWatches() {
	sw := proto.SetWatches2{RelativeZxid: c.last}
	for k := range c.watches {
		switch s := &c.watches[k]; {
		case s.set && k == c.w.root():
			sw.ChildWatches = []string{"/"}
		case s.set && s.exists:
			sw.DataWatches = append(sw.DataWatches, c.w.path(k))
		case s.set:
			sw.ExistWatches = append(sw.ExistWatches, c.w.path(k))
		}
		if c.persistentWatches[k].wanted {
			sw.PersistentWatches = append(sw.PersistentWatches, c.w.path(k))
		}
	}
	if c.recursiveWatch.wanted {
		sw.PersistentRecursiveWatches = []string{"/"}
	}
	switch {
	case len(sw.PersistentWatches)+len(sw.PersistentRecursiveWatches) > 0:
		c.setWatches(proto.OpSetWatches2, sw.Append(nil))
	case len(sw.DataWatches)+len(sw.ExistWatches)+len(sw.ChildWatches) > 0:
		old := proto.SetWatches{
			RelativeZxid: sw.RelativeZxid,
			DataWatches:  sw.DataWatches,
			ExistWatches: sw.ExistWatches,
			ChildWatches: sw.ChildWatches,
		}
		c.setWatches(proto.OpSetWatches, old.Append(nil))
	}
}

func (c *client) setWatches(op proto.OpCode, body []byte) {
	hdr := proto.RequestHeader{Xid: proto.XidSetWatches, Op: op}
	c.pending = append(c.pending, request{xid: proto.XidSetWatches, op: op, call: c.w.now})
	c.e.send(append(hdr.Append(nil), body...))
}

// addPersistentWatch sets a persistent watch.
func (c *client) addPersistentWatch() {
	key := c.w.intn(c.w.o.Keys)
	if c.w.chance(3) {
		key = c.w.root()
	}
	if c.w.chance(2) {
		body := proto.AddWatchRequest{Path: "/", Mode: proto.AddWatchRecursive}
		c.send(request{op: proto.OpAddWatch, key: -1}, body.Append(nil))
		return
	}
	c.addPersistentWatchOn(key)
}

func (c *client) addPersistentWatchOn(key int) {
	body := proto.AddWatchRequest{Path: c.w.path(key), Mode: proto.AddWatchPersistent}
	c.send(request{op: proto.OpAddWatch, key: key}, body.Append(nil))
}

// useWatches lists nodes, or removes a watch, or checks whether one exists.
func (c *client) useWatches() {
	w := c.w
	switch parent := w.o.key(multiParent); w.intn(8) {
	case 0:
		body := proto.PathWatchRequest{Path: w.path(parent)}
		c.send(request{op: proto.OpGetChildren2, key: parent}, body.Append(nil))
		return
	case 1:
		body := proto.PathRequest{Path: "/"}
		c.send(request{op: proto.OpGetEphemerals, key: w.root()}, body.Append(nil))
		return
	}
	if w.chance(2) {
		c.listRoot(w.chance(2))
		return
	}
	key := w.intn(len(w.paths))
	// A client that waits for the lock needs the event.
	if c.w.o.Locking && key == w.o.key(lockNode) {
		return
	}
	op := proto.OpRemoveWatches
	if w.chance(3) {
		op = proto.OpCheckWatches
	}
	c.removeWatch(op, key, proto.WatcherType(1+w.intn(int(proto.WatcherPersistentRecursive))))
}

func (c *client) listRoot(watch bool) {
	body := proto.PathWatchRequest{Path: "/", Watch: watch}
	c.send(request{op: proto.OpGetChildren2, key: c.w.root(), watch: watch}, body.Append(nil))
}

// removeWatch sends removeWatches or checkWatches.
func (c *client) removeWatch(op proto.OpCode, key int, kind proto.WatcherType) {
	body := proto.PathWatcherType{Path: c.w.path(key), Type: kind}
	c.send(request{op: op, key: key, kind: kind}, body.Append(nil))
}
