package replica

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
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
//   - It is one of two voters. The other one takes part, so no write that is left can be missed.
//   - No server reports who wrote the history, as with Apache ZooKeeper, and it is that of a
//     standalone server.
//   - All voters take part, so that no newer history is missed, and none reports that this member
//     was one of the writers.
//
// These rules rely on the newest history that was reported. So the member votes for no older one,
// even if the server that has it stands back or cannot be reached.

// Voting is what a member remembers across restarts, so that empty members vote only when that is
// safe. The caller saves it whenever it changes, before any later write.
type Voting struct {
	// LastVoters are the voters of the last ensemble in which this server has served, in the format
	// of [FormatIDs]. It is "" if they are unknown.
	LastVoters string
	// AwaitsHistory says that this server has heard of a history while it was empty, and has not
	// entered an epoch since.
	AwaitsHistory bool
}

// Voting returns what to pass in [Disk] at the next start.
func (m *Member) Voting() Voting {
	if m.empty.heard {
		return Voting{AwaitsHistory: true}
	}
	return Voting{LastVoters: m.lastVoters}
}

// FormatIDs returns the ids separated by spaces.
func FormatIDs(ids ...proto.ServerID) string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = strconv.FormatInt(int64(id), 10)
	}
	return strings.Join(words, " ")
}

// ParseIDs reads the format of [FormatIDs]. The result is empty if the text has another format.
func ParseIDs(text string) (ids quorum.Set) {
	for word := range strings.FieldsSeq(text) {
		id, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			return quorum.Set{}
		}
		ids.Add(proto.ServerID(id))
	}
	return ids
}

// recordVoters records the voters of the ensemble in which this server serves.
func (m *Member) recordVoters() { m.lastVoters = FormatIDs(m.committed.Voters().IDs()...) }

// senderHistory returns what this server tells others about its history.
func (m *Member) senderHistory() proto.SenderHistory {
	if m.r.applied == 0 {
		return proto.SenderHistory{}
	}
	voters := ParseIDs(m.lastVoters)
	if voters.Len() > 0 && m.lastSeen != nil { // others may have committed that configuration
		voters = voters.Union(m.lastSeen.Voters())
	}
	return proto.SenderHistory{
		Exists:  true,
		Serving: m.serving,
		Origin:  m.r.tree.Origin(),
		Voters:  FormatIDs(voters.IDs()...),
	}
}

// emptyState is the state of a member that started empty and has not entered an epoch yet.
type emptyState struct {
	heard    bool         // it has heard of a history
	abstains bool         // it does not vote in the current election
	wrote    bool         // in this election, a report has named it as a writer of the history
	reports  []peerReport // one for each voter that it has heard in the current election
}

// peerReport is what a voter's last notification says about the history.
type peerReport struct {
	from       proto.ServerID
	history    bool        // its candidate has a history
	standalone bool        // no ensemble has ever had that history
	writers    quorum.Set  // the last voters of the sender; empty if they are unknown
	epoch      proto.Epoch // the currentEpoch of its candidate
	zxid       proto.Zxid  // the last zxid of its candidate
}

func newEmptyState(v Voting) emptyState { return emptyState{heard: v.AwaitsHistory} }

// forgetReports prepares an election. The servers that allowed a vote may be gone.
func (e *emptyState) forgetReports() { *e = emptyState{heard: e.heard, abstains: e.heard} }

// checkWrites ends the state when the member enters an epoch. That write is durable before the next
// election begins.
func (e *emptyState) checkWrites(writes []zab.Write) {
	entersEpoch := func(w zab.Write) bool { return w.Kind == zab.EnterEpoch }
	if e.heard && slices.ContainsFunc(writes, entersEpoch) {
		*e = emptyState{}
	}
}

// isEmpty reports whether this server may be one that has lost its disk. A server that still has an
// accepted epoch is not: it has never had a history, or its operator has discarded a damaged one.
func (m *Member) isEmpty() bool {
	return m.current == 0 && m.r.applied == 0 && (m.accepted == 0 || m.r.opt.AllEtcd)
}

// keptOnlyEpochs reports whether this server has no transactions, but would win against a server
// that has some. That happens if only the logs and snapshots were removed.
func (m *Member) keptOnlyEpochs(n *proto.Notification) bool {
	return m.r.applied == 0 && n.Zxid > 0 && n.Zxid.Counter() > 0 && n.PeerEpoch < m.current
}

// showsHistory reports whether the sender or its candidate has a history. ZooKeeper's servers vote
// with the start of the first epoch although nothing has been written.
func showsHistory(n *proto.Notification) bool {
	return n.History.Exists || (n.Zxid > 0 && n.Zxid != proto.MakeZxid(1, 0))
}

// abstainIfEmpty handles a notification before the election counts it.
func (m *Member) abstainIfEmpty(from proto.ServerID, n *proto.Notification) {
	e := &m.empty
	if m.el.State() != proto.Looking {
		return
	}
	if !e.heard && !m.isEmpty() && !m.keptOnlyEpochs(n) {
		return
	}
	e.heard = e.heard || showsHistory(n)
	e.reports = slices.DeleteFunc(e.reports, func(r peerReport) bool {
		// A server that has failed allows no vote any more, and cannot be elected either.
		return r.from == from || (m.Silent(r.from) && !r.writers.Has(m.o.ID))
	})
	// A server that has a history and no candidate does not say how new that history is.
	hides := n.History.Exists && n.Leader == proto.NoServer
	if m.committed.Voters().Has(from) && listsVoter(n.Config, m.o.ID) && !hides {
		e.reports = append(e.reports, peerReport{
			from:       from,
			history:    showsHistory(n),
			standalone: n.PeerEpoch == 0 && n.Zxid > 0,
			writers:    ParseIDs(n.History.Voters),
			epoch:      n.PeerEpoch,
			zxid:       n.Zxid,
		})
	}
	e.wrote = e.wrote || slices.ContainsFunc(e.reports, func(r peerReport) bool {
		return r.writers.Has(m.o.ID) && !m.isPairWith(r)
	})
	mustRestart := m.el.SetOldest(e.newest())
	if e.heard && !e.abstains && !m.mayVoteEmpty() {
		e.abstains, mustRestart = true, true
	}
	if mustRestart {
		m.restartElection()
	}
}

// abstainsUntilSynced reports whether this member will not vote before it has a leader's state.
// That is not yet known for an empty member that waits for reports. If it announced that it
// abstains, the others might stand back, and would then send no reports.
func (m *Member) abstainsUntilSynced() bool {
	return m.lost || (m.empty.abstains && m.empty.wrote)
}

// newest returns the newest history in the reports.
func (e *emptyState) newest() (epoch proto.Epoch, zxid proto.Zxid) {
	for _, r := range e.reports {
		order := cmp.Or(cmp.Compare(r.epoch, epoch), cmp.Compare(r.zxid, zxid))
		if r.history && order > 0 {
			epoch, zxid = r.epoch, r.zxid
		}
	}
	return epoch, zxid
}

// voteIfNew handles a notification after the election has counted it.
func (m *Member) voteIfNew() {
	if m.empty.abstains && m.el.State() == proto.Looking && m.mayVoteEmpty() {
		m.empty.abstains = false
		m.restartElection()
	}
}

// restartElection starts a new round, unless an election is about to start anyway.
func (m *Member) restartElection() {
	if m.electionTimer.delayEnd == 0 {
		m.elect()
	}
}

// listsVoter reports whether the configuration of a notification has a voter. A server whose
// configuration lacks it takes part in another election. ZooKeeper 3.4 sends no configuration.
func listsVoter(config string, id proto.ServerID) bool {
	c, err := quorum.ParseConfig(config)
	return config == "" || (err == nil && c.Voters().Has(id))
}

// mayVoteEmpty reports whether an empty member may vote although it has heard of a history.
func (m *Member) mayVoteEmpty() bool {
	var history, standalone, writersKnown, majority bool
	for _, r := range m.empty.reports {
		if r.writers.Has(m.o.ID) {
			return m.isPairWith(r)
		}
		history = history || r.history
		standalone = standalone || r.standalone
		writersKnown = writersKnown || r.writers.Len() > 0
		majority = majority || m.empty.majorityReports(r.writers)
	}
	switch {
	case majority || m.r.opt.AllEtcd:
		return majority
	case standalone && !writersKnown:
		return true
	}
	return history && len(m.empty.reports) == m.committed.Voters().Len()-1
}

// isPairWith reports whether this server and the sender of r are the only voters, now and before.
func (m *Member) isPairWith(r peerReport) bool {
	return r.writers.Len() == 2 && r.writers.Equal(m.committed.Voters())
}

// majorityReports reports whether most of the writers name exactly these writers.
func (e *emptyState) majorityReports(writers quorum.Set) bool {
	n := 0
	for _, r := range e.reports {
		if writers.Has(r.from) && r.writers.Equal(writers) {
			n++
		}
	}
	return 2*n > writers.Len()
}
