package membership

import (
	"cmp"
	"errors"
	"fmt"

	"zebu/proto"
	"zebu/quorum"
)

// Options are the configurations in a member's files.
type Options struct {
	Committed *quorum.Config
	Proposed  *quorum.Config // may be nil, or no newer than Committed
	// ProposedIsCommitted says that Proposed is committed, although the files name an older
	// configuration as the one in force.
	ProposedIsCommitted bool
	Reconfig            bool // reconfigEnabled; without it, proposals are ignored
}

// Membership follows the log through proposal, commit, truncation, snapshot and restart.
type Membership struct {
	reconfig  bool
	committed *quorum.Config
	proposed  *quorum.Config // nil, or newer than committed
	// committedAtStart is the proposal in the files if that is known to be committed, or nil.
	committedAtStart *quorum.Config
	fromLeader       *quorum.Config // came with NEWLEADER in the current role, or nil

	// What the others have not been told yet.
	unsavedCommitted bool
	unsavedProposal  bool
	unshared         bool
}

// New returns the membership of a server that starts.
func New(o Options) *Membership {
	m := &Membership{reconfig: o.Reconfig, committed: o.Committed}
	if o.Proposed != nil && o.Proposed.Version > o.Committed.Version {
		m.proposed = o.Proposed
	}
	if o.ProposedIsCommitted {
		m.committedAtStart = m.proposed
	}
	return m
}

// Committed returns the configuration in force.
func (m *Membership) Committed() *quorum.Config { return m.committed }

// Proposed returns the configuration that has been proposed after it, or nil.
func (m *Membership) Proposed() *quorum.Config { return m.proposed }

// Newest returns the proposed configuration, or else the committed one.
func (m *Membership) Newest() *quorum.Config { return cmp.Or(m.proposed, m.committed) }

// Voters returns the voters of both configurations.
func (m *Membership) Voters() quorum.Set { return m.committed.Voters().Union(m.Newest().Voters()) }

// Lists reports whether a server is a member in one of the configurations.
func (m *Membership) Lists(id proto.ServerID) bool {
	return m.committed.Member(id) != nil || m.Newest().Member(id) != nil
}

// Commit puts a committed configuration into force. It returns false, and does nothing, if a later
// one has been committed meanwhile.
func (m *Membership) Commit(c *quorum.Config) bool {
	if c.Version < m.committed.Version {
		return false
	}
	m.AdoptFromElection(c)
	m.unshared = true
	return true
}

// AdoptFromElection takes a newer committed configuration that another server has reported. The
// election has it already.
func (m *Membership) AdoptFromElection(c *quorum.Config) {
	m.committed = c
	m.unsavedCommitted = true
	if m.proposed != nil && m.proposed.Version <= c.Version {
		m.proposed = nil
	}
}

// setProposal replaces the proposal in memory. There is none afterwards unless c is newer than the
// committed configuration.
func (m *Membership) setProposal(c *quorum.Config) {
	m.proposed = nil
	if c != nil && c.Version > m.committed.Version {
		m.proposed = c
	}
	m.unshared = true
}

// TakeChanged reports whether the election must be given the configurations again.
func (m *Membership) TakeChanged() bool {
	changed := m.unshared
	m.unshared = false
	return changed
}

// TakeCommitted returns the committed configuration if it must be saved, or nil. It must be durable
// before the writes that [Membership.Order] has returned since, which may replace its proposal.
func (m *Membership) TakeCommitted() *quorum.Config {
	if !m.unsavedCommitted {
		return nil
	}
	m.unsavedCommitted = false
	return m.committed
}

// FromLeader returns the configuration that came with NEWLEADER, or nil. It may be only proposed.
func (m *Membership) FromLeader() *quorum.Config { return m.fromLeader }

// EndRole forgets what the leader has sent with NEWLEADER.
func (m *Membership) EndRole() { m.fromLeader = nil }

// CheckInvariants checks the membership between two inputs.
func (m *Membership) CheckInvariants() error {
	committed, newest := m.committed.Version, m.Newest().Version
	switch {
	case m.proposed != nil && newest <= committed:
		return fmt.Errorf("configuration %v is proposed, but %v is committed", newest, committed)
	case m.unsavedCommitted || m.unsavedProposal:
		return errors.New("a configuration is not saved")
	case m.unshared:
		return errors.New("the election lacks a configuration")
	}
	return nil
}
