package zab

import "zebu/proto"

// Leave ends the role for a reason of the caller.
func (l *Leader) Leave(reason error) { l.end(reason) }

// Ping sends one more ping to a follower that serves, so that it soon notices a dead link.
func (l *Leader) Ping(id proto.ServerID) {
	p := l.peer(id)
	if l.phase == broadcasting && p != nil && p.upToDate && !p.observer {
		l.ping(p)
	}
}
