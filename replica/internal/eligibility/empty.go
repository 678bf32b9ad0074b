package eligibility

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"zebu/internal/recovery"
	"zebu/proto"
	"zebu/quorum"
)

// An empty member cannot tell its first start from a start after the loss of its disk. It may have
// acknowledged writes that only one other server has. If it voted for a server that lacks them,
// they would be lost. So once it has heard of a history, it abstains until it has a leader's state.
//
// That would block an ensemble that grows by more servers than it had. So the member does vote in
// an election in which one of these holds:
//
//   - A majority of the voters that wrote the history report that it was not one of them. It cannot
//     have acknowledged anything then.
//   - The voters that report an intact history are no quorum, but neither are all the others, as
//     with one of two or three of six. Each commit has then reached one of those that report.
//     Reports can be stale, so the leader checks this again for the voters that accept its epoch.
//   - No server reports who wrote the history, as with Apache ZooKeeper, and it is that of a
//     standalone server.
//   - All voters take part, so that no newer history is missed, and none reports that this member
//     was one of the writers.
//
// These rules rely on the newest history that was reported. So the member votes for no older one,
// even if the server that has it stands back or cannot be reached.
//
// None of them applies to a member that has no transactions, but a later epoch than a server that
// has some. Its logs were removed, or it has formed an ensemble with other empty servers. It would
// win the election, and overwrite that server. The only harmless cause is that the first
// transactions of a new ensemble were never committed, and the next epoch began without them. So
// such a member votes only if all voters take part, and those with transactions report just that.
// It also votes if a server has transactions of the member's own epoch, because that server wins.
//
// In that last case the member has only missed these transactions, or else its marks of the end of
// the history would show damage. But if it has lost its [Voting], the marks may be gone too. The
// member then votes only if all voters take part.
//
// A damaged member votes only in the second of the four cases, and then like an empty one.
//
// A quorum of empty servers may elect a leader before it hears of the history. Until that leader
// has logged a transaction, no member with commits follows it, and it resigns when it hears of one.

// noCommit, followed by an epoch, takes the place of the last voters in [Voting] and in
// notifications. The server has begun to serve in that epoch with an empty history, and has seen no
// commit since. Older releases read that as unknown voters.
const noCommit = "no commit in epoch "

func noCommitIn(e proto.Epoch) string { return fmt.Sprint(noCommit, int64(e)) }

func isNoCommit(lastVoters string) bool { return strings.HasPrefix(lastVoters, noCommit) }

// noRecord takes the place of the last voters while [Voting.Missing] holds, in notifications too.
const noRecord = "no record"

// mayHaveCommits reports whether a server has seen a commit, or has transactions that another
// program has written.
func mayHaveCommits(h proto.SenderHistory) bool { return h.Voters != "" && !isNoCommit(h.Voters) }

// takesOver takes the place of the last voters in [Voting] until the member serves. A leader
// without keys has passed it a history of only sessions, for which its empty snapshot stands. The
// member must win the next election, although it has a later epoch and no transactions.
const takesOver = "takes over from a leader without keys"

// Voting is what a member remembers across restarts, so that empty members vote only when that is
// safe. The caller saves it whenever it changes, before any later write.
type Voting struct {
	// LastVoters are the voters of the last ensemble in which this server has served, in the format
	// of [FormatIDs]. It is "" if they are unknown; see also noCommit.
	LastVoters string
	// AwaitsHistory says that this server has heard of a history while it was empty, and has not
	// entered an epoch since.
	AwaitsHistory bool
	// Missing says that the server has an epoch, but that nothing was saved. It has lost files, or
	// another program has written its directory. That holds until it enters an epoch.
	Missing bool
	// OutsideIn is this server's current epoch if a quorum has been found to serve without it,
	// and otherwise 0. The server then stays outside until an operator has chosen a history.
	OutsideIn proto.Epoch
}

// Saved returns what to pass in [Options] at the next start.
func (v *Voter) Saved() Voting {
	switch {
	case v.place == outside:
		return Voting{OutsideIn: v.outsideIn}
	case v.lastVoters == noRecord: // a new record would hide from the next start that it is lost
		return Voting{Missing: true}
	case v.data != trusted && !v.empty.lostRecord:
		return Voting{AwaitsHistory: true}
	}
	return Voting{LastVoters: v.lastVoters}
}

// RecordVoters records the configuration in which this server serves.
func (v *Voter) RecordVoters(c *quorum.Config) { v.lastVoters = FormatIDs(c.Voters().IDs()...) }

// RecordNoCommit records that this server begins to serve with an empty history. The caller calls
// [Voter.RecordVoters] at the first commit.
func (v *Voter) RecordNoCommit(e proto.Epoch) { v.lastVoters = noCommitIn(e) }

// RecordTakeOver records that a leader without keys has found this member's empty snapshot current.
// It records nothing if the member has seen a commit, because it may have lost a log since.
func (v *Voter) RecordTakeOver() {
	if hasSeenCommit := ParseIDs(v.lastVoters).Len() > 0; !hasSeenCommit {
		v.lastVoters = takesOver
	}
}

// AwaitsCommit reports whether the last record is that of [Voter.RecordNoCommit].
func (v *Voter) AwaitsCommit() bool { return isNoCommit(v.lastVoters) }

// senderHistory returns what this server tells others about its history.
func (v *Voter) senderHistory(f Facts) proto.SenderHistory {
	if !f.hasHistory() || v.GivesUp() {
		return proto.SenderHistory{}
	}
	voters := ParseIDs(v.lastVoters)
	if voters.Len() > 0 && f.Proposed != nil { // others may have committed that configuration
		voters = voters.Union(f.Proposed.Voters())
	}
	if v.IsPending(f) { // so empty servers of earlier releases vote for it too
		voters = quorum.NewSet(v.opt.ID)
	}
	h := proto.SenderHistory{Exists: true, Serving: f.Serving, Origin: f.Origin}
	switch {
	// Transactions of another epoch come from a later leader, or from another program.
	case v.lastVoters == noCommitIn(f.Applied.Epoch()):
		h.Voters = v.lastVoters
	case f.AbstainsWithOnlySessions:
	case voters.Len() > 0:
		h.Voters = FormatIDs(voters.IDs()...)
	case v.lastVoters == noRecord:
		h.Voters = noRecord
	}
	return h
}

// evidence is what an empty member has learnt since it last entered an epoch.
type evidence struct {
	wrote      bool         // a report names it as a writer
	wouldWin   bool         // keptOnlyEpochs has applied
	lostRecord bool         // hasLostRecord has applied
	reports    []peerReport // one for each voter that it has heard in the current election
}

// peerReport is what a voter's last notification says about the history.
type peerReport struct {
	from       proto.ServerID
	history    bool        // its candidate has a history
	isOwnVote  bool        // the sender is the candidate
	hasTxns    bool        // the sender says that it has transactions
	witness    bool        // see isWitness
	noCommit   bool        // it has seen no commit of them
	standalone bool        // no ensemble has ever had that history
	writers    quorum.Set  // the last voters of the sender; empty if they are unknown
	epoch      proto.Epoch // the currentEpoch of its candidate
	zxid       proto.Zxid  // the last zxid of its candidate
}

// BeforeElection drops the peers' reports. A peer whose report let this empty member vote may have
// failed since.
func (v *Voter) BeforeElection() {
	v.on(reportsLacking)
	v.empty.wrote, v.empty.reports = false, nil
	v.othersWait = false
}

// EnterEpoch is called when the member begins to write its current epoch. That write is durable
// before the next election begins, so the member is not empty any more.
func (v *Voter) EnterEpoch() {
	if v.lastVoters == noRecord {
		v.lastVoters = ""
	}
	v.endOffers()
	v.on(enteredEpoch)
	v.empty = evidence{}
}

// isEmpty reports whether this server may be one that has lost its disk. A server that still has an
// accepted epoch is not: it has never had a history, or its operator has discarded a damaged one.
func (v *Voter) isEmpty(f Facts) bool {
	return f.Current == 0 && f.Applied == 0 && (f.Accepted == 0 || v.opt.EtcdFlags)
}

// hasLostRecord reports whether this server has an epoch, but neither transactions nor a record of
// the ensemble in which the sender has served with it. A missing record alone shows nothing,
// because ZooKeeper keeps none.
func (v *Voter) hasLostRecord(n *proto.Notification, f Facts) bool {
	if f.hasHistory() || f.Current == 0 {
		return false
	}
	// A directory with nothing but a snapshot is taken for that of a standalone server.
	wasStandalone := v.lastVoters == FormatIDs(v.opt.ID)
	return (v.lastVoters == noRecord || wasStandalone) && ParseIDs(n.History.Voters).Has(v.opt.ID)
}

// keptOnlyEpochs reports whether this server has no transactions, but would win against a server
// that has some. The start of an epoch does not show that: it is the zxid of a leader's snapshot,
// but also that of a server without any data.
func (v *Voter) keptOnlyEpochs(from proto.ServerID, n *proto.Notification, f Facts) bool {
	if f.hasHistory() || f.Current == 0 || v.lastVoters == takesOver {
		return false
	}
	hasTxns := n.Zxid > 0 && (n.Zxid.Counter() > 0 || n.History.Exists)
	if hasTxns && n.PeerEpoch < f.Current {
		return true
	}
	// The sender may already vote for this server, or for another one like it. That says nothing
	// about an observer, which takes any candidate.
	votesForEmpty := n.State == proto.Looking && (n.Leader == v.opt.ID || n.Zxid == 0)
	// Or it has committed data and does not vote, for example because its etcd keys are damaged.
	abstains := n.Zxid < 0 && mayHaveCommits(n.History)
	return n.History.Exists && (votesForEmpty || abstains) && listsVoter(n.Config, from)
}

// showsHistory reports whether the sender or its candidate has a history.
func showsHistory(n *proto.Notification) bool { return n.History.Exists || showsWrites(n.Zxid) }

// showsWrites reports whether a history that ends at z may have writes. A server can be at the
// start of the first epoch although nothing has been written.
func showsWrites(z proto.Zxid) bool { return z > 0 && z != proto.MakeZxid(1, 0) }

// Limit is what an empty member has concluded from a notification.
type Limit struct {
	// Epoch and Zxid describe the newest history that has been reported. The member must not vote
	// for an older one.
	Epoch proto.Epoch
	Zxid  proto.Zxid
	// Abstain says that the member has voted so far, and must start a round without its vote.
	Abstain bool
}

// BeforeCount handles a notification before the election counts it. silent reports whether the
// heartbeats of a server have stopped. ok is false unless this member's vote depends on reports.
func (v *Voter) BeforeCount(
	from proto.ServerID, n *proto.Notification, f Facts, silent func(proto.ServerID) bool,
) (limit Limit, ok bool) {
	if f.Committed.Voters().Has(from) {
		v.SetAbsent(from, n.Zxid == -1)
		v.othersWait = v.othersWait || (f.Looking && n.Zxid == -1)
	}
	e := &v.empty
	wouldWin := v.keptOnlyEpochs(from, n, f)
	lostRecord := v.hasLostRecord(n, f)
	mayHaveLostHistory := v.data != trusted || v.isEmpty(f) || wouldWin || lostRecord
	if !f.Looking || (!mayHaveLostHistory && !v.Damaged()) || v.GivesUp() {
		return Limit{}, false
	}
	// A damaged history is a reason to wait too, but no candidate, so its report allows no vote.
	if mayHaveLostHistory && (showsHistory(n) || showsWrites(n.Recovery.Own.Zxid)) {
		v.on(heardOfHistory)
	}
	e.wouldWin = e.wouldWin || wouldWin
	e.lostRecord = e.lostRecord || lostRecord
	e.reports = slices.DeleteFunc(e.reports, func(r peerReport) bool {
		// A server that has failed allows no vote any more, and cannot be elected either.
		return r.from == from || (silent(r.from) && !r.writers.Has(v.opt.ID))
	})
	for i, r := range e.reports {
		e.reports[i].witness = r.witness && !silent(r.from) && !v.absent.Has(r.from)
	}
	// A server that has a history and no candidate does not say how new that history is.
	hides := n.History.Exists && n.Leader == proto.NoServer
	if f.Committed.Voters().Has(from) && listsVoter(n.Config, v.opt.ID) && !hides {
		showsOwnTxns := n.Leader == from && n.Zxid > 0 && n.Zxid.Counter() > 0
		e.reports = append(e.reports, peerReport{
			from:       from,
			history:    showsHistory(n),
			isOwnVote:  n.Leader == from,
			hasTxns:    n.History.Exists || showsOwnTxns,
			witness:    v.isWitness(n, f),
			noCommit:   isNoCommit(n.History.Voters),
			standalone: n.PeerEpoch == 0 && n.Zxid > 0,
			writers:    ParseIDs(n.History.Voters),
			epoch:      n.PeerEpoch,
			zxid:       n.Zxid,
		})
		e.wrote = e.wrote || ParseIDs(n.History.Voters).Has(v.opt.ID)
	}
	limit.Epoch, limit.Zxid = e.newest()
	if voted := !v.Abstains(); !v.mayVoteEmpty(f) {
		v.on(reportsLacking)
		limit.Abstain = voted && v.Abstains()
	}
	return limit, true
}

// YieldsToHistory reports whether this member has no transactions, and has heard of a server that
// has some. It then votes with the zxid 0. The zxid of an empty snapshot would win against that
// server in the same epoch, and the member would withdraw its vote again and again.
func (v *Voter) YieldsToHistory() bool { return v.empty.wouldWin }

// AfterCount is called when the election has counted a notification. It returns true if the member
// has abstained so far, and must start a round with its vote.
func (v *Voter) AfterCount(f Facts) bool {
	admit := f.Looking && v.Abstains() && !v.Excluded() && v.mayVoteEmpty(f)
	if admit {
		v.on(reportsSuffice)
	}
	return admit
}

// YieldToData is for a leader without data that resigns for a member with data.
func (v *Voter) YieldToData() {
	v.on(heardOfHistory)
	v.empty.wouldWin, v.empty.lostRecord = true, true
}

// wouldBeErasedBy reports whether this member has commits, and the sender leads without any.
func (v *Voter) wouldBeErasedBy(n *proto.Notification, f Facts) bool {
	isUnused := n.State == proto.Leading && n.Recovery.Exists && !n.History.Exists
	return isUnused && f.Looking && UnusedLeaderErases(n.Zxid, v.senderHistory(f), f.HasContent)
}

// UnusedLeaderErases reports whether a leader without data, whose history ends at last, would erase
// commits of a member. Its empty snapshot may stand for a history of only sessions.
func UnusedLeaderErases(last proto.Zxid, h proto.SenderHistory, hasContent bool) bool {
	return mayHaveCommits(h) && (last == 0 || hasContent)
}

// newest returns the newest history in the reports.
func (e *evidence) newest() (epoch proto.Epoch, zxid proto.Zxid) {
	for _, r := range e.reports {
		order := cmp.Or(cmp.Compare(r.epoch, epoch), cmp.Compare(r.zxid, zxid))
		if r.history && order > 0 {
			epoch, zxid = r.epoch, r.zxid
		}
	}
	return epoch, zxid
}

// hasTxnsAt reports whether a candidate's history is known to contain transactions. For a snapshot
// from the start of an epoch, only the candidate itself can tell.
func (e *evidence) hasTxnsAt(epoch proto.Epoch, zxid proto.Zxid) bool {
	return zxid.Counter() > 0 || slices.ContainsFunc(e.reports, func(r peerReport) bool {
		return r.isOwnVote && r.hasTxns && r.epoch == epoch && r.zxid == zxid
	})
}

// listsVoter reports whether the configuration of a notification has a voter. A server whose
// configuration lacks it takes part in another election. ZooKeeper 3.4 sends no configuration.
func listsVoter(config string, id proto.ServerID) bool {
	c, err := quorum.ParseConfig(config)
	return config == "" || (err == nil && c.Voters().Has(id))
}

// mayVoteEmpty reports whether an empty member may vote although it has heard of a history.
func (v *Voter) mayVoteEmpty(f Facts) bool {
	epoch, zxid := v.empty.newest()
	if v.Damaged() { // if it is ahead, the witnesses may have been restored from a backup
		isAhead := f.Current > epoch || v.opt.Remains.Zxid > max(zxid, proto.MakeZxid(epoch, 0))
		return f.Applied == 0 && !isAhead && !f.HasOracle && v.empty.coversEveryQuorum(f.Committed)
	}
	allReport := len(v.empty.reports) == f.Committed.Voters().Len()-1
	if v.empty.lostRecord && !allReport {
		return false
	}
	if v.empty.wouldWin {
		hasMissedWrites := epoch >= f.Current && v.empty.hasTxnsAt(epoch, zxid)
		return hasMissedWrites || (allReport && v.empty.reportsNoCommit())
	}
	if v.empty.lostRecord {
		return true
	}
	var history, standalone, writersKnown, majority bool
	for _, r := range v.empty.reports {
		if r.writers.Has(v.opt.ID) {
			return v.empty.coversEveryQuorum(f.Committed)
		}
		history = history || r.history
		standalone = standalone || r.standalone
		writersKnown = writersKnown || r.writers.Len() > 0
		majority = majority || v.empty.majorityReports(r.writers)
	}
	switch {
	case majority:
		return true
	case v.opt.EtcdFlags:
		return false // it has joined a running cluster, whose members all report their writers
	case standalone && !writersKnown:
		return true
	}
	return history && allReport
}

// reportsNoCommit reports whether some servers have transactions, and none has seen a commit.
func (e *evidence) reportsNoCommit() bool {
	saysSo := func(r peerReport) bool { return r.noCommit }
	mayBeCommitted := func(r peerReport) bool { return r.hasTxns && !r.noCommit }
	return slices.ContainsFunc(e.reports, saysSo) && !slices.ContainsFunc(e.reports, mayBeCommitted)
}

// isWitness reports whether the sender takes part in the election with its whole history. A pending
// reconfiguration may have allowed other quorums. A damaged member needs a snapshot, which only an
// intact server can send. Releases that report no standing do not count a member that needs
// witnesses.
func (v *Voter) isWitness(n *proto.Notification, f Facts) bool {
	standing := recovery.Standing(n.Recovery.Standing)
	if (v.Damaged() && standing != recovery.Intact) || (standing == "" && !f.isPair()) {
		return false
	}
	votes := n.Zxid >= 0 && (n.State != proto.Following || n.Recovery.Intact)
	return votes && !n.History.Serving && !n.Recovery.Reconfiguring && !hasWritesAfterVote(n)
}

// hasWritesAfterVote reports whether the sender's log is ahead of its vote. A server that rejoins a
// leader, or is ending its role, does not serve, but repeats the vote that elected that leader.
func hasWritesAfterVote(n *proto.Notification) bool {
	own := n.Recovery.Own.Zxid
	order := cmp.Or(cmp.Compare(own.Epoch(), n.PeerEpoch), cmp.Compare(own, n.Zxid))
	return own.Counter() > 0 && order > 0
}

// NeedsWitnesses reports whether this member votes although it may have lost commits. It must then
// count for an epoch only together with witnesses. In a pair, the only witness is the leader.
func (v *Voter) NeedsWitnesses(f Facts) bool {
	return !f.isPair() && !v.Abstains() && !v.GivesUp() && v.mayHaveLostCommits()
}

// mayHaveLostCommits reports whether only coversEveryQuorum can allow this member's vote.
func (v *Voter) mayHaveLostCommits() bool {
	return v.Damaged() || (v.empty.wrote && !v.empty.wouldWin && !v.empty.lostRecord)
}

// coversEveryQuorum reports whether the witnesses need further votes, although each quorum that may
// have committed contains one of them. The weights of an earlier configuration are unknown.
func (e *evidence) coversEveryQuorum(c *quorum.Config) bool {
	var witnesses quorum.Set
	for _, r := range e.reports {
		if r.witness && r.writers.Len() > 0 {
			witnesses.Add(r.from)
		}
	}
	coversEarlier := !slices.ContainsFunc(e.reports, func(r peerReport) bool {
		unheard := without(r.writers, witnesses).Len()
		mayBeQuorum := 2*unheard > r.writers.Len() || (unheard > 0 && c.Hierarchical())
		return mayBeQuorum && !r.writers.Equal(c.Voters())
	})
	rest := without(c.Voters(), witnesses)
	return coversEarlier && !c.Verifier().HasQuorum(rest) && !c.Verifier().HasQuorum(witnesses)
}

// maySplit reports whether coversEveryQuorum can hold in a configuration.
func maySplit(c *quorum.Config) bool { return c.Hierarchical() || c.Voters().Len()%2 == 0 }

func without(all, some quorum.Set) quorum.Set {
	return quorum.NewSet(slices.DeleteFunc(slices.Clone(all.IDs()), some.Has)...)
}

// majorityReports reports whether most of the writers name exactly these writers.
func (e *evidence) majorityReports(writers quorum.Set) bool {
	n := 0
	for _, r := range e.reports {
		if writers.Has(r.from) && r.writers.Equal(writers) {
			n++
		}
	}
	return 2*n > writers.Len()
}
