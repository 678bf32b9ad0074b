package sim

import "zebu/proto"

// oneTimeWatch is a one-time watch that has not fired.
type oneTimeWatch struct {
	set    bool
	exists bool       // whether the node existed
	since  proto.Zxid // the zxid of the state that the client knows
}

type persistentWatch struct {
	wanted     bool
	registered bool // set on this connection
	// The last change that the watch has reported, or that the client could see when it set the
	// watch.
	since proto.Zxid
}

// root returns the key that stands for the root's children, in changes and watches.
func (w *World) root() int { return len(w.paths) }

// atRoot reports whether a node is a child of the root.
func (w *World) atRoot(key int) bool {
	return key != w.o.key(containerChild) && key != w.o.key(multiChild)
}

// watched returns the path for the key of a watch. The root has one too.
func (w *World) watched(key int) string {
	if key == w.root() {
		return "/"
	}
	return w.paths[key]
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
			sw.PersistentWatches = append(sw.PersistentWatches, c.w.watched(k))
		}
	}
	if c.recursiveWatch[0].wanted {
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
	body := proto.AddWatchRequest{Path: c.w.watched(key), Mode: proto.AddWatchPersistent}
	c.send(request{op: proto.OpAddWatch, key: key}, body.Append(nil))
}

// useWatches lists the root's children, or removes a watch, or checks whether one exists.
func (c *client) useWatches() {
	w := c.w
	if w.chance(2) {
		body := proto.PathWatchRequest{Path: "/", Watch: w.chance(2)}
		r := request{op: proto.OpGetChildren2, key: w.root(), watch: body.Watch}
		c.send(r, body.Append(nil))
		return
	}
	key := w.intn(len(w.paths) + 1)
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

// removeWatch sends removeWatches or checkWatches.
func (c *client) removeWatch(op proto.OpCode, key int, kind proto.WatcherType) {
	body := proto.PathWatcherType{Path: c.w.watched(key), Type: kind}
	c.send(request{op: op, key: key, kind: kind}, body.Append(nil))
}
