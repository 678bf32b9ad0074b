// Package learners has a leader's links to its learners, and the queues of answers that wait until
// a quorum has confirmed that it still leads.
package learners

import (
	"maps"
	"slices"

	"zebu/proto"
	"zebu/session"
)

// Link is one connection of a learner. A learner that connects again gets a new Link. What it has
// asked or reported on the old one is void, because it may have restarted.
type Link struct {
	ID    proto.ServerID
	Owner session.Owner // stands for the link in the session tracker; it is negative
	// Revalidations counts the questions about sessions whose answers wait for a quorum.
	Revalidations int

	open bool
}

// Open reports whether this is still the learner's link.
func (l *Link) Open() bool { return l.open }

// Links are the open links of one leader. The zero value has none.
type Links struct {
	byID      map[proto.ServerID]*Link
	lastOwner session.Owner
}

// Up records a new link, which replaces an older one of the same server.
func (ls *Links) Up(id proto.ServerID) {
	ls.Down(id)
	if ls.byID == nil {
		ls.byID = map[proto.ServerID]*Link{}
	}
	ls.lastOwner--
	ls.byID[id] = &Link{ID: id, Owner: ls.lastOwner, open: true}
}

// Down closes the link of a server, if it has one.
func (ls *Links) Down(id proto.ServerID) {
	if l := ls.byID[id]; l != nil {
		l.open = false
		delete(ls.byID, id)
	}
}

// Of returns the link of a server. If it has none, that is a closed one.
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

// IDs returns the servers that have a link, in order.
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
