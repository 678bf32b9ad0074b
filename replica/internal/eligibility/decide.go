package eligibility

import (
	"slices"

	"zebu/internal/recovery"
	"zebu/proto"
	"zebu/quorum"
)

// An empty member votes according to its peers' last voters and holders
// (docs/protocol/election.md#when-an-empty-server-votes). Static lines can change without a commit,
// so these rules keep the record of holders complete:
//
//   - A holder stays recorded until it is removed from the voters.
//   - A leader records its learners even during an election. Under a leader without bit 28, a
//     follower counts its own members too.
//   - A member that has a leader records a server that asks for it, if the holders are a quorum of
//     that server's lines. An empty server adopts the holders that its peers report.
//
// The former members are the holders that are voters now, and the last voters if those have
// changed. A witness is a voter that votes with its whole history, does not serve, and has no
// pending reconfiguration.
//
// A follower's last voters can differ from its leader's, so the leader's voters are inferred from
// the servers that have writes of the latest epoch, and appear in their own record. They are the
// last voters that differ from the current lines and are all holders. Without such a report, they
// are the holders, except observers that report.
//
// The first rule that matches the member applies:
//
//   - It is corrupt, or is empty with db.autocreate=false. It never votes. Without this rule, it
//     elects a server that lacks writes which it has acknowledged.
//   - It is a last voter of a peer, and has an epoch, but neither transactions nor a voters file.
//     It votes if all voters report, and the next rule allows it. It may have lost its logs
//     together with the end-of-history markers.
//   - It has an epoch but no transactions, and would win against a peer that has some. It votes if
//     a peer with transactions of that epoch wins, or all voters report and none, including itself,
//     has seen a commit. Without this rule, it wins, and erases the data. The exceptions let an
//     ensemble survive a leader failure during its first write.
//   - It is one of two last voters, and the voters are the same. It votes if the other is a
//     witness, and neither is a quorum alone. Without this rule, a pair needs --accept-loss,
//     although the other server has all that is left.
//   - It is a last voter and a former member. It never votes. Without this rule, it elects an
//     intact half that missed a failover by hand, which only the wiped server knew of.
//   - It is a last voter, but no former member. It votes if all former members are witnesses, and
//     neither the witnesses nor the other voters are a quorum. Without this rule, doubling an
//     ensemble by rolling restart ends without a leader.
//   - It is no last voter, and all former members are witnesses that name the same last voters. It
//     votes. Without this rule, an ensemble cannot grow. All must report, because an absent one may
//     have committed with this server since.
//   - It runs with etcd's flags. It never votes. It has joined a running cluster, and could elect a
//     lagging member.
//   - It hears of a standalone server's history, and of no last voters. It votes. Without this
//     rule, a standalone ZooKeeper cannot grow.
//   - It hears that one of the leader's voters has no history, and those that are not intact can be
//     a quorum of them. With groups or weights, a removed voter can have had any weight. It never
//     votes. Without this rule, it elects a lagging server, although a replaced or wiped voter had
//     later writes.
//   - In any other case, it votes if all voters report. Without this rule, it elects a lagging
//     ZooKeeper, which reports no last voters.
//
// Reports can be stale, so when an ensemble doubles, the leader checks the witnesses again
// (docs/protocol/zab.md#discovery).

// reason is why a member that may have lost its history votes or abstains.
type reason string

// Reasons to abstain.
const (
	awaitsReports       reason = ""
	corrupt             reason = "it is corrupt, or must not start empty"
	wouldErase          reason = "it has a later epoch than a server with transactions"
	mayHaveAcknowledged reason = "it may have acknowledged writes"
)

// Reasons to vote.
const (
	missedWrites      reason = "a server has transactions of its epoch, and wins"
	nothingCommitted  reason = "no voter has seen a commit"
	allVotersReport   reason = "all voters take part"
	pairMember        reason = "the other server of its pair takes part"
	newToAll          reason = "all former voters report that it is new"
	newToLeader       reason = "an intact half reports that it was new to their last leader"
	standaloneHistory reason = "the history is that of a standalone server without a record"
)

// ballot is all that decides such a member's vote.
type ballot struct {
	evidence
	id                 proto.ServerID
	config             *quorum.Config
	current            proto.Epoch
	corrupt, etcdFlags bool
	sawCommit          bool // according to its own record
}

// decide reports whether the member votes, and why. The first rule that matches applies.
func decide(b ballot) (votes bool, why reason) {
	isNamed := b.anyReport(func(r peerReport) bool { return r.writers.Has(b.id) })
	hasLegacy := b.anyReport(func(r peerReport) bool { return r.legacy && r.witness })
	former, witnesses := b.formerMembers(), b.witnesses()
	allFormerReport := former.Len() > 0 && without(former, witnesses).Len() == 0
	switch {
	case b.corrupt:
		return false, corrupt
	case b.lostRecord && !b.allVotersReport():
		return false, awaitsReports

	case b.wouldWin && b.hasMissedWrites():
		return true, missedWrites
	case b.wouldWin && !b.sawCommit && b.allVotersReport() && b.reportsNoCommit():
		return true, nothingCommitted
	case b.wouldWin:
		return false, wouldErase
	case b.lostRecord:
		return true, allVotersReport

	case isNamed && b.isPair() && isHalf(witnesses, b.config):
		return true, pairMember
	case isNamed && !b.isPair() && former.Has(b.id):
		return false, mayHaveAcknowledged
	case isNamed && allFormerReport && isHalf(witnesses, b.config) && !hasLegacy:
		return true, newToLeader
	case isNamed:
		return false, awaitsReports

	case allFormerReport && b.writersAgree():
		return true, newToAll
	case b.etcdFlags: // it has joined a running cluster, whose members all report their writers
		return false, awaitsReports
	case former.Len() == 0 && b.anyReport(func(r peerReport) bool { return r.standalone }):
		return true, standaloneHistory
	case b.mayLackCommit():
		return false, awaitsReports
	case b.allVotersReport() && b.anyReport(func(r peerReport) bool { return r.history }):
		return true, allVotersReport
	}
	return false, awaitsReports
}

func (b *ballot) anyReport(match func(peerReport) bool) bool {
	return slices.ContainsFunc(b.reports, match)
}

func (b *ballot) allVotersReport() bool {
	hides := func(r peerReport) bool { return r.hides }
	return len(b.reports) == b.config.Voters().Len()-1 && !b.anyReport(hides)
}

// mayLackCommit reports whether a last voter that is still in the lines has no history, and the
// intact ones may all have missed a commit.
func (b *ballot) mayLackCommit() bool {
	var c recovery.Census
	c.Last, _ = lastVoters(b.reports, b.config)
	for _, r := range b.reports {
		if r.history && !r.isEmpty() {
			c.Intact.Add(r.from)
		}
	}
	hasWipedVoter := slices.ContainsFunc(without(c.Last, c.Intact).IDs(), b.config.Voters().Has)
	return hasWipedVoter && c.MayLackCommit(b.config)
}

// lastVoters returns the voters of the last leader. A follower records its own lines, which differ
// from its leader's during a rolling restart. So a record of earlier lines counts most. Without
// one, the result is a guess: the holders, of which some may not have voted.
func lastVoters(reports []peerReport, c *quorum.Config) (ids quorum.Set, isGuess bool) {
	var earlier, holders, observers quorum.Set
	for _, r := range reports {
		if c.Observers().Has(r.from) {
			observers.Add(r.from)
		}
		hasLaterWrites := func(o peerReport) bool {
			return o.writers.Len() > 0 && o.own.Counter() > 0 && o.own.Epoch() > r.own.Epoch()
		}
		switch {
		case slices.ContainsFunc(reports, hasLaterWrites):
		case !r.writers.Has(r.from) && !r.holders.Has(r.from): // it has a copy of another's files
		case without(r.writers, r.holders).Len() > 0 || r.writers.Equal(c.Voters()):
			holders = holders.Union(r.holders)
		default:
			earlier = earlier.Union(r.writers)
		}
	}
	if earlier.Len() > 0 {
		return earlier, false
	}
	return without(holders, observers), true
}

// formerMembers returns the servers that may have continued the reported histories: the voters
// that hold a copy, and all voters of an earlier configuration.
func (b *ballot) formerMembers() (ids quorum.Set) {
	voters := b.config.Voters()
	for _, r := range b.reports {
		ids = ids.Union(without(r.holders, without(r.holders, voters)))
		if !r.writers.Equal(voters) {
			ids = ids.Union(r.writers)
		}
	}
	return ids
}

func (b *ballot) witnesses() (ids quorum.Set) {
	for _, r := range b.reports {
		if r.witness {
			ids.Add(r.from)
		}
	}
	return ids
}

// writersAgree reports whether all servers that know their last voters name the same ones.
func (b *ballot) writersAgree() bool {
	return !b.anyReport(func(r peerReport) bool {
		return r.writers.Len() > 0 && b.anyReport(func(o peerReport) bool {
			return o.writers.Len() > 0 && !o.writers.Equal(r.writers)
		})
	})
}

// isPair reports whether this member and one other server are the only voters, now and before.
func (b *ballot) isPair() bool {
	voters := b.config.Voters()
	return voters.Len() == 2 && b.anyReport(func(r peerReport) bool { return r.writers.Equal(voters) })
}

// hasMissedWrites reports whether the newest history has transactions, and wins against this
// member. For a snapshot from the start of an epoch, only the candidate itself can tell.
func (b *ballot) hasMissedWrites() bool {
	epoch, zxid := b.newest()
	hasTxns := zxid.Counter() > 0 || b.anyReport(func(r peerReport) bool {
		return r.isOwnVote && r.hasTxns && r.epoch == epoch && r.zxid == zxid
	})
	return epoch >= b.current && hasTxns
}

// reportsNoCommit reports whether some servers have transactions, and none has seen a commit.
func (b *ballot) reportsNoCommit() bool {
	saysSo := func(r peerReport) bool { return r.noCommit }
	mayBeCommitted := func(r peerReport) bool { return r.hasTxns && !r.noCommit }
	return b.anyReport(saysSo) && !b.anyReport(mayBeCommitted)
}

// isHalf reports whether neither these voters nor the others are a quorum.
func isHalf(some quorum.Set, c *quorum.Config) bool {
	return !c.Verifier().HasQuorum(some) && !c.Verifier().HasQuorum(without(c.Voters(), some))
}

func without(all, some quorum.Set) quorum.Set { return recovery.Without(all, some) }
