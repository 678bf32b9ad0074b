package memberinfo

import (
	"encoding/json"
	"sync"
	"time"

	"zebu/proto"
	"zebu/quorum"
)

const (
	// maxAnnouncement is the longest announcement that is kept, in bytes.
	maxAnnouncement = 2048
	// heardFor is how long a member counts as heard after a heartbeat.
	heardFor = time.Second
)

// Book has the ports of this server, and those that the other members have announced. The zero
// value is empty. Any goroutine may use it.
type Book struct {
	mu     sync.Mutex
	own    string
	others map[proto.ServerID]announcement
	older  map[proto.ServerID]bool // see [Member].Older
}

type announcement struct {
	text string // Ports as JSON
	at   time.Time
}

// SetOwn sets the ports of this server.
func (b *Book) SetOwn(p Ports) {
	text, _ := json.Marshal(p) // it has only strings
	b.mu.Lock()
	defer b.mu.Unlock()
	b.own = string(text)
}

// Own returns the announcement of this server.
func (b *Book) Own() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.own
}

// Hear records the announcement in a heartbeat, if c has the sender. It may be empty.
func (b *Book) Hear(c *quorum.Config, from proto.ServerID, text string) {
	if c.Member(from) == nil || len(text) > maxAnnouncement {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.others == nil {
		b.others = map[proto.ServerID]announcement{}
	}
	b.others[from] = announcement{text, time.Now()}
}

// HearVote records the capabilities in a notification. Every voter sends one when it starts.
func (b *Book) HearVote(from proto.ServerID, n *proto.Notification) {
	if !n.Recovery.Exists && n.Zxid < 0 {
		return // an observer or a command asks for the leader
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.older == nil {
		b.older = map[proto.ServerID]bool{}
	}
	b.older[from] = !n.Recovery.Inherits
}

// Lose records that a member is down. Its ports are kept. It may return as another release.
func (b *Book) Lose(id proto.ServerID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.older, id)
	if a, ok := b.others[id]; ok {
		b.others[id] = announcement{text: a.text}
	}
}

// Roster returns the members of c with their ports. c is nil for a standalone server.
func (b *Book) Roster(self proto.ServerID, c *quorum.Config) *Roster {
	r := &Roster{Self: self, Members: []Member{{ID: self}}}
	if c != nil {
		r = FromConfig(self, c)
	}
	r.Inherits = true
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range r.Members {
		m := &r.Members[i]
		a := b.others[m.ID]
		if m.ID == self {
			a = announcement{b.own, time.Now()}
		}
		m.Heard = time.Since(a.at) < heardFor
		m.Older = b.older[m.ID]
		var p Ports
		if json.Unmarshal([]byte(a.text), &p) == nil {
			m.Announce(p)
		}
	}
	return r
}
