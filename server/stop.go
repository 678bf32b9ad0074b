package server

import (
	"context"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/replica"
)

// A server that is stopped on purpose takes these steps while [Server.Run] still runs:
// [Server.HandOver], then [Server.Drain]. The first comes first so that clients, which then go to
// other servers, find a leader there.

// stopCheck is the interval at which a server that stops asks its loop how far it is.
const stopCheck = 2 * time.Millisecond

// HandOver prepares a member to stop. If it leads, it transfers the leadership. HandOver returns
// when that is done or has failed, or when ctx ends. From then on, no leader chooses this member as
// its successor.
func (s *Server) HandOver(ctx context.Context) {
	if !s.loop.isMember() {
		return
	}
	s.loop.ask(ctx, func(l loopState) bool {
		l.member.AvoidLeading(replica.Stopping, true)
		return true
	})
	handingOver := func(l loopState) bool { return l.member.HandingOver() }
	for s.loop.ask(ctx, handingOver) {
		sleep.For(ctx, stopCheck)
	}
}

// Drain closes the client ports, and ends each connection when its requests have been answered.
// When ctx ends, it ends the remaining connections at once.
func (s *Server) Drain(ctx context.Context) {
	_ = s.clients.ClosePorts()
	s.clients.Drain(ctx)
}

// AwaitNoQuorum returns when ctx ends, or when so many members are down that no request can be
// answered any more.
func (s *Server) AwaitNoQuorum(ctx context.Context) {
	noQuorum := func(l loopState) bool {
		return l.member != nil && !l.member.Serving() && l.member.MajorityIsDown()
	}
	for sleep.For(ctx, 10*stopCheck) && !s.loop.ask(ctx, noQuorum) {
	}
}
