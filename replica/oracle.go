package replica

import (
	"zebu/proto"
	"zebu/quorum"
)

// oracleState is what a member knows of its oracle.
type oracleState struct {
	askAt   proto.Millis // when to ask again
	granted bool         // the last answer in this election
}

// AsksOracle reports whether the caller must now ask the oracle of a two-server ensemble
// (oraclePath, docs/protocol/election.md#quorums) and call [Member.SetOracleAnswer]. The caller
// checks this in each iteration of its loop, before [Member.Ready].
func (m *Member) AsksOracle() bool {
	wanted := false
	switch {
	case !m.o.Oracle:
	case m.leader != nil:
		wanted = m.leader.AsksOracle()
	case m.el.State() == proto.Looking:
		wanted = m.committed.Voters().Union(m.newestConfig().Voters()).Len() <= 2
	}
	if !wanted {
		m.oracle.askAt = 0
	}
	return wanted && m.now() >= m.oracle.askAt
}

// SetOracleAnswer passes in the oracle's answer. It is valid until the next one.
func (m *Member) SetOracleAnswer(grants bool) {
	m.oracle.askAt = m.now() + m.o.Timing.Tick/2
	if m.leader != nil {
		m.leader.SetOracleAnswer(grants)
		return
	}
	m.oracle.granted = grants
	m.el.SetOracle(m.now(), quorum.Oracle{Needed: true, Grants: grants})
}
