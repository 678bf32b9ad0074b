// Package learners tracks a leader's links to its learners. It also provides the queue for
// responses that wait until a quorum has confirmed that the leader still leads.
package learners

import (
	"maps"
	"slices"

	"zebu/proto"
	"zebu/session"
)

// Link is one connection from a learner. A learner that reconnects gets a new Link. Requests and
// reports from the old Link are then ignored, because the learner may have restarted.
type Link struct {
	ID    proto.ServerID // the learner
	Owner session.Owner  // identifies the link as a session's owner; it is negative
	// Revalidations counts this learner's requests to resume a session (REVALIDATE) whose responses
	// wait for a confirmed ticket.
	Revalidations int
	// LastWrite is the zxid of the last ZooKeeper request that this link has forwarded, or 0.
	LastWrite proto.Zxid

	open bool
}

// Open reports whether the link is still in use: it has been neither closed nor replaced.
func (l *Link) Open() bool { return l.open }

// Links holds a leader's open links. The zero value is empty.
type Links struct {
	byID      map[proto.ServerID]*Link
	lastOwner session.Owner // the Owner of the newest link: -1, then -2, and so on
}

// Up records that learner id has connected. Its new link replaces any older one.
func (ls *Links) Up(id proto.ServerID) {
	ls.Down(id)
	if ls.byID == nil {
		ls.byID = map[proto.ServerID]*Link{}
	}
	ls.lastOwner--
	ls.byID[id] = &Link{ID: id, Owner: ls.lastOwner, open: true}
}

// Down marks the link of learner id as closed and removes it, if there is one.
func (ls *Links) Down(id proto.ServerID) {
	if l := ls.byID[id]; l != nil {
		l.open = false
		delete(ls.byID, id)
	}
}

// Of returns the link of a server, or a closed Link if the server has none.
func (ls *Links) Of(id proto.ServerID) *Link {
	if l := ls.byID[id]; l != nil {
		return l
	}
	return &Link{ID: id}
}

// Has reports whether a server has a link.
func (ls *Links) Has(id proto.ServerID) bool { return ls.byID[id] != nil }

// Len returns the number of links.
func (ls *Links) Len() int { return len(ls.byID) }

// IDs returns the servers that have a link, in ascending order.
func (ls *Links) IDs() []proto.ServerID { return slices.Sorted(maps.Keys(ls.byID)) }

// All reports whether a condition holds for every server that has a link.
func (ls *Links) All(condition func(proto.ServerID) bool) bool {
	for id := range ls.byID {
		if !condition(id) {
			return false
		}
	}
	return true
}
