package replica

import (
	"cmp"
	"errors"
	"slices"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
	"zebu/replica/internal/eligibility"
	"zebu/zab"
)

var errOtherEnsemble = errors.New("the leader belongs to another ensemble than this server's data")

// consent is the protocol by which a history is continued only by its own ensemble, and with the
// consent of those who last wrote it (docs/protocol/election.md#consent). It keeps the member's
// lineage. [zab.Leader] enforces that.
type consent struct {
	*memberState
	voter   *eligibility.Voter
	elector *elector

	next    quorum.Lineage // of the epoch that this member is about to enter
	missing string         // why it could not lead when it was last elected
	since   proto.Millis   // when it first had such a reason
}

// MissingConsent says why this member cannot lead although it has been elected, or returns "". The
// other servers get half a tick to connect. The reason then stays through later elections, until
// this member or its leader has consent.
func (m *Member) MissingConsent() string {
	if m.now() < m.consent.since+m.o.Timing.Tick/2 {
		return ""
	}
	return m.consent.missing
}

// with adds the rule of a leader's server lines to a lineage. A member with etcd's flags stores
// none, because it has no lines that an operator could edit.
func (c *consent) with(l quorum.Lineage, lines *quorum.Config) quorum.Lineage {
	if c.r.opt.AllEtcd {
		return l
	}
	return l.With(lines)
}

// succession returns whose consent this member needs to lead a new epoch.
func (c *consent) succession(isEmpty bool) zab.Succession {
	earlier := c.elector.earlierRules()
	c.next = c.with(earlier, c.Config())
	// The only rule of a dynamic member binds it only after a reconfiguration. Until then, that rule
	// may be stored early.
	isBinding := !c.o.Reconfig || earlier != nil || c.isReconfigured()
	entersLast := len(c.next) > len(earlier) && isBinding
	return zab.Succession{Earlier: earlier, IsEmpty: isEmpty, EntersLast: entersLast}
}

// isReconfigured reports whether a transaction has made the committed configuration.
func (m *memberState) isReconfigured() bool { return m.Config().Version.Counter() > 0 }

// earlierRules returns the rules whose consent this member needs. A committed reconfiguration has
// had the consent of the stored ones, but replaces them only in a history that has reached it.
func (e *elector) earlierRules() quorum.Lineage {
	l, c := e.voter.Lineage(), e.Config()
	hasReached := c.Version <= max(e.r.LastLogged(), proto.MakeZxid(e.current, 0))
	switch {
	case l == nil && e.wasStandalone():
		// Until this member enters an epoch, it can return to standalone mode and take more writes.
		return quorum.Lineage{{Voters: []proto.ServerID{e.o.ID}, Standalone: true}}
	case !e.o.Reconfig || !hasReached || !l.LeadsTo(c):
		return l
	case l != nil && e.isReconfigured():
		// This member may not have served with the added voters, which then look new if wiped.
		return quorum.Lineage{c.Rule()}
	}
	return nil
}

// wasStandalone reports whether this member has a history that no other server has written.
func (e *elector) wasStandalone() bool {
	wasAlone := e.current == 0 || e.voter.Saved().LastVoters == quorum.FormatIDs(e.o.ID)
	return wasAlone && e.r.LastLogged() > 0 && !e.r.opt.AllEtcd
}

// introduce tells a leader what to send to a learner, if p is the first packet of its link.
func (c *consent) introduce(p *proto.QuorumPacket) {
	if p.Type.HasServerInfo() {
		c.leader.Introduce(c.r.EnsembleID(), c.next)
	}
}

// admitLeader handles LEADERINFO. It returns false if this member must not follow that leader.
func (c *consent) admitLeader(p *proto.QuorumPacket) bool {
	ensemble, lineage := proto.PacketEnsemble(p)
	f := c.elector.voterFacts()
	if f.IsOtherEnsemble(ensemble) && f.HasContent {
		c.elector.delay = c.o.Timing.Tick // the election may end with the same leader
		return false
	}
	if f.IsOtherEnsemble(ensemble) && !c.voter.NeedsLeaderState() {
		c.learner.DiscardHistory() // equal zxids would hide that the sessions and ids differ
	}
	c.next = quorum.ParseLineage(lineage)
	if c.next == nil {
		c.next = c.voter.Lineage() // as with ZooKeeper, an older release, or an observer master
	} else if own := c.voter.Lineage(); own != nil && c.next.Includes(own) {
		c.learner.SetRulesKnown()
	}
	return true
}

// leaderLines returns the server lines of this member's leader, or nil if they are unknown.
func (c *consent) leaderLines() *quorum.Config {
	if c.learner != nil {
		return c.learner.leaderConfig
	}
	return c.Config()
}

// adopt takes the leader's lineage. The caller saves it before the next disk write. That must
// precede the leader's history, from which a restart would derive the epoch.
func (c *consent) adopt() {
	c.voter.SetLineage(c.with(c.next, c.leaderLines()))
	c.missing = ""
}

// settle forgets the earlier rules. Call it when the epoch is established, and when a
// reconfiguration is committed.
func (c *consent) settle() {
	lines := c.leaderLines()
	if c.o.Reconfig {
		lines = c.Config()
	}
	c.next = c.with(nil, lines)
	c.voter.SetLineage(c.next)
}

// tick updates [Member.MissingConsent].
func (c *consent) tick() {
	switch {
	case c.voter.Abstains(), c.leader != nil && c.leader.HasConsent():
		c.missing = ""
	case c.leader != nil && c.missing != recovery.OthersAreAhead:
		c.setMissing(cmp.Or(c.leader.MissingConsent(), c.missing))
	}
}

// endRole records whether a leader has resigned for a server that is ahead.
func (c *consent) endRole(err error) {
	if c.leader != nil && errors.Is(err, zab.ErrAhead) {
		c.setMissing(recovery.OthersAreAhead)
		c.elector.delay = c.o.Timing.Tick / 4 // or it may be elected again at once
	} else if c.missing == recovery.OthersAreAhead {
		c.missing = ""
	}
}

func (c *consent) setMissing(why string) {
	if c.missing == "" {
		c.since = c.now()
	}
	c.missing = why
}

// isMissing reports whether this member leads, and lacks only consent.
func (c *consent) isMissing() bool { return c.leader != nil && c.leader.MissingConsent() != "" }

// announce says in outgoing notifications whether this member waits for consent.
func (c *consent) announce(messages []election.Message) {
	isMissing := c.isMissing()
	for i := range messages {
		messages[i].Notification.Recovery.NeedsConsent = isMissing
	}
}

// checkNotification ends the role of a leader that lacks consent, if the sender has the first data
// that it hears of, or is a better candidate.
func (c *consent) checkNotification(from proto.ServerID, n *proto.Notification) {
	if n.Recovery.NeedsConsent {
		// Attempts to join such a leader time out. If this member then avoided it, the leader might
		// never have all the servers that it needs at the same time.
		c.elector.el.Peers().Forgive(from)
	}
	if !c.isMissing() || !c.Config().Voters().Has(from) {
		return
	}
	order := cmp.Or(cmp.Compare(n.PeerEpoch, c.current), cmp.Compare(n.Zxid, c.r.LastLogged()))
	isBetter := order > 0 || (order == 0 && c.elector.isAddedVoter())
	isCandidate := n.State == proto.Looking && n.Leader == from && n.Round >= c.elector.el.Round()
	if c.voter.HearsOfHistory(n, c.elector.voterFacts()) {
		c.leader.Leave(errEmptyLeader)
	} else if isCandidate && isBetter {
		c.leader.Leave(zab.ErrAhead)
	}
}

// isAddedVoter reports whether this member had no vote under the last established leader, but some
// of its fellow voters had.
func (e *elector) isAddedVoter() bool {
	l, voters := e.earlierRules(), e.Config().Voters()
	return len(l) > 0 && voters.Has(e.o.ID) && !slices.Contains(l[0].Voters, e.o.ID) &&
		slices.ContainsFunc(l[0].Voters, voters.Has)
}
