// Package reports collects the effects of applied transactions, until the server takes them for its
// metrics, audit log, event journal and service discovery.
package reports

import (
	"slices"
	"strings"

	"zebu/proto"
	"zebu/znode"
)

// TriggeredWatch describes one change of a znode, whether or not it has triggered a watch.
type TriggeredWatch struct {
	Type    proto.EventType // 0 if only the access control list has changed
	Path    string          // may share memory with the transaction's bytes
	Size    int             // the bytes of data that were written
	Watches int             // how many watches the change has triggered
}

// DeletedEphemeral is an ephemeral node that was deleted because its session ended.
type DeletedEphemeral struct {
	Session proto.SessionID
	Path    string
}

// Collector holds znode changes, deleted ephemeral nodes, TTL counts, and endings of sessions and
// etcd leases, until the server takes them. The zero value is usable, but an [Ending] is recorded
// only after [Collector.KeepEndings].
type Collector struct {
	ready     batch           // reports that the server may take
	postponed []postponed     // reports of transactions that are not known to be committed
	ttl       znode.TTLCounts // nodes with a TTL created and deleted since TakeTTLCounts
	expiries  pendingExpiries

	uninherited znode.Uninherited // since TakeUninherited
}

// batch holds reports, which are the recorded effects of transactions. Each list is oldest first.
type batch struct {
	changes    []TriggeredWatch
	ephemerals []DeletedEphemeral
	endings    []Ending
}

// postponed holds the reports of a transaction that is not known to be committed.
type postponed struct {
	batch
	zxid proto.Zxid
}

// ExpectChanges reserves memory for n calls of [Collector.AddChange].
func (c *Collector) ExpectChanges(n int) { c.ready.changes = slices.Grow(c.ready.changes, n) }

// AddChange records a znode change, and the number of watches that it has triggered.
func (c *Collector) AddChange(ch *znode.Change, watches int) {
	c.ready.changes = append(c.ready.changes, TriggeredWatch{ch.Type, ch.Path, ch.Size, watches})
}

// AddResult records the effects of a transaction that trigger no watches: TTL counts, ACL changes
// and nodes that have not inherited.
func (c *Collector) AddResult(res *znode.Result) {
	c.ttl.Created += res.TTL.Created
	c.ttl.Deleted += res.TTL.Deleted
	if open := &res.Uninherited; open.Count > 0 {
		c.uninherited.Count += open.Count
		c.uninherited.Path = strings.Clone(open.Path)
	}
	if res.Type == proto.OpSetACL { // a multi cannot contain a setACL
		c.ready.changes = append(c.ready.changes, TriggeredWatch{Path: res.Path})
	}
}

// AddDeletedEphemerals records the ephemeral nodes that a closeSession has deleted.
func (c *Collector) AddDeletedEphemerals(s proto.SessionID, res *znode.Result) {
	for _, ch := range res.Changes {
		if ch.Type == proto.EventNodeDeleted {
			c.ready.ephemerals = append(c.ready.ephemerals,
				DeletedEphemeral{s, strings.Clone(ch.Path)})
		}
	}
}

// maxKeptChanges is the largest capacity at which a buffer of changes is reused. A larger one is
// freed.
const maxKeptChanges = 1 << 16

// TakeChanges returns the znode changes since the last call. The slice is reused, so it is valid
// only until the next change is recorded.
func (c *Collector) TakeChanges() []TriggeredWatch {
	changes := c.ready.changes
	c.ready.changes = changes[:0]
	if cap(changes) > maxKeptChanges {
		c.ready.changes = nil
	}
	return changes
}

// TakeDeletedEphemerals returns the deleted ephemeral nodes since the last call.
func (c *Collector) TakeDeletedEphemerals() []DeletedEphemeral {
	ephemerals := c.ready.ephemerals
	c.ready.ephemerals = nil
	return ephemerals
}

// TakeTTLCounts returns how many nodes with a TTL were created and deleted since the last call.
func (c *Collector) TakeTTLCounts() znode.TTLCounts {
	counts := c.ttl
	c.ttl = znode.TTLCounts{}
	return counts
}

// TakeUninherited returns the nodes that have not inherited their ACL since the last call.
func (c *Collector) TakeUninherited() znode.Uninherited {
	open := c.uninherited
	c.uninherited = znode.Uninherited{}
	return open
}

// Position marks how many reports of each kind have been collected, so that [Collector.Postpone]
// can hold back the later ones. It becomes invalid when reports are taken.
type Position struct{ changes, ephemerals, endings int }

// Position returns the current end of the collected reports.
func (c *Collector) Position() Position {
	return Position{len(c.ready.changes), len(c.ready.ephemerals), len(c.ready.endings)}
}

// Postpone holds back the reports collected after the position since, until [Collector.Release].
// They belong to transaction z, which may not be committed.
func (c *Collector) Postpone(since Position, z proto.Zxid) {
	p := postponed{zxid: z}
	p.changes = cutAfter(&c.ready.changes, since.changes)
	p.ephemerals = cutAfter(&c.ready.ephemerals, since.ephemerals)
	p.endings = cutAfter(&c.ready.endings, since.endings)
	for i := range p.changes {
		p.changes[i].Path = strings.Clone(p.changes[i].Path)
	}
	c.postponed = append(c.postponed, p)
}

// cutAfter removes the elements after the first n, and returns a copy of them.
func cutAfter[T any](list *[]T, n int) []T {
	rest := slices.Clone((*list)[n:])
	*list = (*list)[:n]
	return rest
}

// DropEndingsAfter drops the session endings and deleted ephemerals of the postponed transactions
// after the given zxid, because those transactions may have been truncated. Their znode changes are
// still reported, so that consumers reread each node and notice that it has changed back.
func (c *Collector) DropEndingsAfter(after proto.Zxid) {
	for i := range c.postponed {
		if p := &c.postponed[i]; p.zxid > after {
			p.ephemerals, p.endings = nil, nil
		}
	}
}

// ReleaseChanges makes the postponed znode changes available, but not the endings or deleted
// ephemerals. Read-only mode needs that, because its clients can read uncommitted changes.
func (c *Collector) ReleaseChanges() {
	for i := range c.postponed {
		p := &c.postponed[i]
		c.ready.changes = append(c.ready.changes, p.changes...)
		p.changes = nil
	}
}

// Release makes all postponed reports available. Call it once the whole history is committed.
func (c *Collector) Release() {
	c.ReleaseChanges()
	for _, p := range c.postponed {
		c.ready.ephemerals = append(c.ready.ephemerals, p.ephemerals...)
		c.ready.endings = append(c.ready.endings, p.endings...)
	}
	c.postponed = nil
}
