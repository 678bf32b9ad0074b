package server

import (
	"cmp"

	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum"
)

// Ensemble implements [status.Source].
func (a *statusAPI) Ensemble() *status.Ensemble {
	p := a.loop.role.Load()
	if p == nil || p.self == nil {
		return nil
	}
	q := &a.env.Config.Quorum
	e := &status.Ensemble{
		State:           p.state,
		Stage:           p.stage,
		SyncStart:       p.syncStart,
		Leader:          p.leader,
		Config:          p.config,
		Me:              p.self,
		Client:          a.clientAddress(p.self),
		InitLimit:       q.InitLimit,
		SyncLimit:       q.SyncLimit,
		LocalSessions:   q.LocalSessions,
		Master:          p.master,
		ServesObservers: p.servesObservers,
		SyncedObservers: p.learners.SyncedObservers,
		TLS:             a.links.TLS(),
		Priorities:      journal.WithServerNames(p.priorities),
	}
	if p.serving && p.state == proto.Leading {
		e.Leading = &status.Leading{
			Since:              p.leaderSince,
			Learners:           p.learners.Learners,
			SyncedFollowers:    p.learners.SyncedFollowers,
			NonVotingFollowers: p.learners.NonVotingFollowers,
			SyncedObservers:    p.learners.SyncedObservers,
			PendingSyncs:       p.learners.PendingSyncs,
			Proposals:          a.links.ProposalSizes(),
		}
	}
	return e
}

// clientAddress returns the address at which clients reach this server. It comes from its server
// line or from zoo.cfg. It is "" if the server has no client port.
func (a *statusAPI) clientAddress(self *quorum.Member) string {
	addr := a.env.Config.Client.Addr
	switch {
	case self.Client.Port != 0:
		return self.Client.String()
	case !addr.IsSet():
		return ""
	}
	return proto.HostPort{Host: cmp.Or(addr.Host, "0.0.0.0"), Port: addr.Port}.String()
}

// Observers implements [status.Source].
func (a *statusAPI) Observers() (observers []status.ObserverLink) {
	if a.loop.isMember() {
		a.loop.do(func(s loopState) { observers = s.links.Observers() })
	}
	return observers
}

// ResetObservers implements [status.Source].
func (a *statusAPI) ResetObservers() {
	if a.loop.isMember() {
		a.loop.do(func(s loopState) { s.links.ResetObservers() })
	}
}
