// Package reports collects what transactions have done, until the server takes it for its metrics,
// its audit log, its journal and service discovery.
package reports

import (
	"slices"
	"strings"

	"zebu/proto"
	"zebu/znode"
)

// TriggeredWatch is a change, with the number of watches that it has triggered.
type TriggeredWatch struct {
	Type    proto.EventType // 0 if only the access control list has changed
	Path    string          // may point into the transaction
	Size    int             // the bytes of data that were written
	Watches int
}

// Ended is an ephemeral node that was deleted because its session ended.
type Ended struct {
	Session proto.SessionID
	Path    string
}

// Collector keeps the reports. The zero value keeps no endings.
type Collector struct {
	ready     batch
	postponed []postponed
	ttl       znode.TTLCounts
	endings   endings
}

type batch struct {
	changes    []TriggeredWatch
	ephemerals []Ended
	endings    []Ending
}

// postponed has the reports of a transaction that is not known to be committed.
type postponed struct {
	batch
	zxid proto.Zxid
}

// ExpectChanges allocates for n calls of [Collector.AddChange] at once.
func (c *Collector) ExpectChanges(n int) { c.ready.changes = slices.Grow(c.ready.changes, n) }

// AddChange reports a change that has triggered a number of watches.
func (c *Collector) AddChange(ch *znode.Change, watches int) {
	c.ready.changes = append(c.ready.changes, TriggeredWatch{ch.Type, ch.Path, ch.Size, watches})
}

// AddResult reports the effects of a transaction that trigger no watches.
func (c *Collector) AddResult(res *znode.Result) {
	c.ttl.Created += res.TTL.Created
	c.ttl.Deleted += res.TTL.Deleted
	if res.Type == proto.OpSetACL { // a multi cannot contain one
		c.ready.changes = append(c.ready.changes, TriggeredWatch{Path: res.Path})
	}
}

// AddEphemerals reports the nodes that the end of a session has deleted.
func (c *Collector) AddEphemerals(s proto.SessionID, res *znode.Result) {
	for _, ch := range res.Changes {
		if ch.Type == proto.EventNodeDeleted {
			c.ready.ephemerals = append(c.ready.ephemerals, Ended{s, strings.Clone(ch.Path)})
		}
	}
}

// MaxKeptChanges is the largest capacity of a list of changes that is used again.
const MaxKeptChanges = 1 << 16

// TakeChanges returns the changes since the last call. The result is valid until the next report.
func (c *Collector) TakeChanges() []TriggeredWatch {
	changes := c.ready.changes
	c.ready.changes = changes[:0]
	if cap(changes) > MaxKeptChanges {
		c.ready.changes = nil
	}
	return changes
}

// TakeEphemerals returns the deleted ephemeral nodes since the last call.
func (c *Collector) TakeEphemerals() []Ended {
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

// Position is a position in the reports. It is valid until some are taken.
type Position struct{ changes, ephemerals, endings int }

// Position returns the position before the next report.
func (c *Collector) Position() Position {
	return Position{len(c.ready.changes), len(c.ready.ephemerals), len(c.ready.endings)}
}

// Postpone holds back the reports since a position, because their transaction z may not be
// committed.
func (c *Collector) Postpone(since Position, z proto.Zxid) {
	p := postponed{zxid: z}
	p.changes = cut(&c.ready.changes, since.changes)
	p.ephemerals = cut(&c.ready.ephemerals, since.ephemerals)
	p.endings = cut(&c.ready.endings, since.endings)
	for i := range p.changes {
		p.changes[i].Path = strings.Clone(p.changes[i].Path)
	}
	c.postponed = append(c.postponed, p)
}

// cut removes the elements after the first n, and returns a copy of them.
func cut[T any](list *[]T, n int) []T {
	rest := slices.Clone((*list)[n:])
	*list = (*list)[:n]
	return rest
}

// Revoke says that the postponed transactions after z may have left the history, so their sessions
// may not have ended. Their changes are still reported: those who follow changes read the node
// again, and must notice that it has changed back.
func (c *Collector) Revoke(after proto.Zxid) {
	for i := range c.postponed {
		if p := &c.postponed[i]; p.zxid > after {
			p.ephemerals, p.endings = nil, nil
		}
	}
}

// ReleaseChanges makes the postponed changes available, when clients can read them.
func (c *Collector) ReleaseChanges() {
	for i := range c.postponed {
		p := &c.postponed[i]
		c.ready.changes = append(c.ready.changes, p.changes...)
		p.changes = nil
	}
}

// Release makes all postponed reports available, when the whole history is committed.
func (c *Collector) Release() {
	c.ReleaseChanges()
	for _, p := range c.postponed {
		c.ready.ephemerals = append(c.ready.ephemerals, p.ephemerals...)
		c.ready.endings = append(c.ready.endings, p.endings...)
	}
	c.postponed = nil
}
