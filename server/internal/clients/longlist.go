package clients

import (
	"cmp"
	"runtime"

	"zebu/proto"
	"zebu/replica"
	"zebu/znode"
)

const (
	// longList is the number of children from which a list is encoded without the state lock.
	longList = 10_000
	// longListSize stands for the size of such a list before it is known. It exceeds readHighWater,
	// so a connection has one at a time.
	longListSize = 400_000
)

// findLongList returns the node whose children req lists, if that list is long.
func findLongList(r *replica.Replica, req *replica.Request) (path string, n *znode.Node) {
	switch req.Op {
	case proto.OpGetChildren, proto.OpGetChildren2, proto.OpFilteredList:
		d := proto.NewDecoder(req.Body)
		path = d.Str()
		if n := r.Tree().Lookup(path); n != nil && n.NumChildren() >= longList {
			return path, n
		}
	}
	return "", nil
}

// readLongList serves a read of a long list without delaying writes. The reply takes its place in
// the outbox under the state lock, and the list is encoded afterwards.
func (c *conn) readLongList(req *replica.Request) error {
	var fx replica.Effect
	var zxid proto.Zxid
	var size int
	err := c.withWriteLock(req.Op, func(r *replica.Replica) {
		if path, n := findLongList(r, req); n != nil {
			defer runtime.KeepAlive(c.set.lists.shareLazily(r.Tree(), path, n)) // Read finds it
		}
		start := len(c.out)
		c.out, fx = r.Read(&c.rc, req, c.out)
		size, zxid = len(c.out)-start, r.Applied()
		c.pendingBytes += size
		c.addShared(start, fx.Shared, longListSize)
		if fx.Watch.Path != "" {
			r.Register(&c.rc, fx.Watch)
		}
	})
	if size > 0 {
		// This thread has probably just stopped polling the network. Go wakes another one for that
		// only when a goroutine yields. Otherwise no request would be noticed during the encoding.
		runtime.Gosched()
		size += fx.Shared.Size()
		c.mu.Lock()
		c.recordRead(req, fx.Err, zxid, c.env.Now(), size)
		c.mu.Unlock()
	}
	return cmp.Or(err, closeAfter(fx))
}
