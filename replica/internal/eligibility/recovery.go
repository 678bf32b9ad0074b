package eligibility

import (
	"errors"
	"maps"
	"slices"

	"zebu/internal/recovery"
	"zebu/proto"
)

// 'zebu recover --accept-loss' begins a new history on one member, and keeps the membership. That
// history needs a quorum like any other, so other members must give up theirs for it. Its servers
// offer it in their notifications, together with its basis: the state from which it was made.
//
// A member without a leader takes the offer if it has nothing that the operator has not given up:
//
//   - Its history is intact, has the origin of the basis, and does not go beyond the basis.
//   - Its history has that origin, and its etcd keys are unusable or differ from others'.
//   - Its history comes from the same command on itself, has no writes, and is the worse of the
//     two. So if the command is run on every member, one history wins.
//   - Its history is damaged or empty, and it has acknowledged nothing since the command.
//
// It then votes for the offered history and for no other, and gets a snapshot. Nothing of this is
// stored: the member keeps its files until the snapshot arrives, and goes back to its own history
// if the offer ends before that.
//
// The acceptance covers the losses before the command, and no later one. That is the reason for the
// condition in the last case. A member meets it if its epoch is from before the recovery, so that
// it has been in no history that the command has made on any member. An empty member does not know
// its epoch. It meets the condition if the offered history has had no epoch yet. A notification can
// be out of date, so the member counts for a quorum only when its leader confirms that on the link.

// ErrNotOffered is the reason to refuse the snapshot of a history whose offer was not taken.
var ErrNotOffered = errors.New("the snapshot is not of the recovered history that this server joins")

// offer is a recovered history, as one of its servers describes it.
type offer struct {
	origin  proto.Zxid
	basis   proto.Position
	pending bool
}

// beats orders the histories that the command has made on different members. A history never
// becomes pending again, so two members never give up theirs for each other.
func (o offer) beats(other offer) bool {
	switch {
	case o.basis.Exceeds(other.basis) || other.basis.Exceeds(o.basis):
		return o.basis.Exceeds(other.basis)
	case o.pending != other.pending:
		return other.pending
	}
	return o.origin > other.origin
}

// offers is what a member knows about recovered histories.
type offers struct {
	byID  map[proto.ServerID]offer
	taken proto.Zxid // the origin of the history that this member joins, or 0
	// newTo is the origin of a history in which this member has acknowledged nothing, or 0.
	newTo proto.Zxid
}

// ownOffer returns this server's history, if the command has made it.
func (f *Facts) ownOffer() (o offer, ok bool) {
	if f.Basis == nil {
		return o, false
	}
	// A leader accepts its epoch durably before any learner gets its state.
	return offer{f.Origin, *f.Basis, f.Accepted == f.Origin.Epoch()}, true
}

// IsPending reports whether this server has a recovered history that has had no epoch yet.
func (v *Voter) IsPending(f Facts) bool {
	own, ok := f.ownOffer()
	return ok && own.pending && !v.Abstains() && !v.GivesUp()
}

// lineage identifies the history in which this server's zxids can be compared.
func (v *Voter) lineage(f Facts) proto.Zxid {
	if v.place == outside {
		return recovery.Branch(v.outsideIn)
	}
	return f.Origin
}

// position returns what the command would go on with on this server.
func (v *Voter) position(f Facts) proto.Position {
	p := v.opt.Remains
	p.LostKeys = p.LostKeys && f.LacksKeys
	switch own, ok := f.ownOffer(); {
	case ok && own.pending && !p.LostKeys && !v.Damaged():
		return own.basis
	case f.hasHistory():
		return proto.Position{Origin: v.lineage(f), Zxid: f.LastLogged, LostKeys: p.LostKeys}
	case v.Damaged():
		p.Origin = v.lineage(f)
		return p
	}
	return proto.Position{}
}

// GivesUp reports whether this member has taken an offer, and has not entered an epoch since.
func (v *Voter) GivesUp() bool { return v.offers.taken != 0 }

// Joins returns the origin of the history whose offer this member has taken, or 0.
func (v *Voter) Joins() proto.Zxid { return v.offers.taken }

// mayTake reports whether this member may give up its history for an offered one.
func (v *Voter) mayTake(o offer, f Facts) bool {
	own, isRecovered := f.ownOffer()
	isUnwritten := isRecovered && f.LastLogged == f.Origin
	switch {
	case v.Damaged() || !f.hasHistory():
		return v.isNewTo(o.origin, f) || (o.pending && f.Accepted == 0)
	case o.origin == f.Origin:
		return false
	case isUnwritten && o.beats(own) && !recovery.Precedes(o.origin.Epoch(), f.Origin.Epoch()):
		return true
	case o.basis.Origin != v.lineage(f):
		return false
	case f.LacksKeys || f.KeysDiffer:
		return true
	}
	return !o.basis.LostKeys && f.LastLogged <= o.basis.Zxid
}

// isNewTo reports whether this member knows that it has acknowledged nothing in a history.
func (v *Voter) isNewTo(origin proto.Zxid, f Facts) bool {
	isIntact := !v.Damaged() && f.hasHistory()
	isFromBefore := f.Accepted > 0 && recovery.Precedes(f.Accepted, origin.Epoch())
	return v.offers.newTo == origin || isIntact || isFromBefore
}

// NoticeOffer records what a notification offers. A recovered server stays outside for good if it
// finds that another history serves, or that the command's run on another member has won. Otherwise
// a member that is emptied later could take its offer.
func (v *Voter) NoticeOffer(from proto.ServerID, n *proto.Notification, f Facts) {
	delete(v.offers.byID, from)
	o := offer{n.History.Origin, n.Recovery.Basis, n.Recovery.Pending}
	if n.Recovery.Offers && f.Committed.Member(from) != nil {
		v.offers.byID[from] = o
	}
	hasWrites := n.Recovery.Offers && n.Recovery.Own.Zxid > o.origin
	hasWon := hasWrites && !recovery.Precedes(o.origin.Epoch(), f.Origin.Epoch())
	isReplaced := (n.History.Serving || hasWon) && o.origin != f.Origin
	canFollow := n.Recovery.Offers && v.mayTake(o, f)
	if isReplaced && v.IsPending(f) && !canFollow {
		v.StayOutside(f.Current)
	}
}

// HasOffers reports whether [Voter.ChooseOffer] has anything to decide.
func (v *Voter) HasOffers() bool { return len(v.offers.byID) > 0 || v.GivesUp() }

// ChooseOffer takes the best offer of the servers that are up, or none. It returns true if that is
// a change, after which the member must start a new round. It is for the time of an election.
func (v *Voter) ChooseOffer(f Facts, silent func(proto.ServerID) bool) bool {
	var best offer
	for _, id := range slices.Sorted(maps.Keys(v.offers.byID)) {
		o := v.offers.byID[id]
		if !silent(id) && v.mayTake(o, f) && (best.origin == 0 || o.beats(best)) {
			best = o
		}
	}
	if best.origin == v.offers.taken {
		return false
	}
	v.offers.taken = best.origin
	if v.isEmpty(f) {
		v.on(heardOfHistory)
	}
	v.BeforeElection()
	v.foreign = foreignServers{byID: map[proto.ServerID]foreignServer{}}
	return true
}

// CountsForEpoch reports whether a member that gives up its history may count for the quorum of a
// new leader. isFirstEpoch says that the leader has confirmed that its history has had no epoch.
func (v *Voter) CountsForEpoch(isFirstEpoch bool, f Facts) bool {
	if !v.GivesUp() || (!isFirstEpoch && !v.isNewTo(v.offers.taken, f)) {
		return false
	}
	v.offers.newTo = v.offers.taken // the epoch that it accepts now would hide that
	return true
}

// endOffers is called when the member enters an epoch.
func (v *Voter) endOffers() {
	if v.GivesUp() {
		v.on(joinedOffer)
		v.supersededBy, v.outsideIn = 0, 0
	}
	v.offers = offers{byID: map[proto.ServerID]offer{}}
}

// Recovery returns what this server tells others about recoveries.
func (v *Voter) Recovery(f Facts) proto.SenderRecovery {
	r := proto.SenderRecovery{Exists: true, Own: v.position(f), Joins: v.offers.taken}
	r.Epoch, r.HasAuth = f.Accepted, v.opt.HasAuth && (v.Damaged() || f.LacksKeys)
	r.Standing, r.HasContent = string(v.standing(f)), f.HasContent
	r.Reconfiguring = f.Proposed != nil && f.Proposed.Version.Counter() > 0
	if f.Proposed == nil { // others may have committed that configuration
		r.Holders = v.holders
	}
	r.Intact = f.hasHistory() && !f.LacksKeys && !v.NeedsState() && !v.Excluded()
	if own, ok := f.ownOffer(); ok && !v.Abstains() && !v.GivesUp() {
		r.Offers, r.Basis, r.Pending = true, own.basis, own.pending
	}
	return r
}

// standing sums up the states for package recovery. It ignores an offer that the member has taken.
func (v *Voter) standing(f Facts) recovery.Standing {
	switch own, isRecovered := f.ownOffer(); {
	case v.Damaged():
		return recovery.Damaged
	case f.LacksKeys || f.KeysDiffer:
		return recovery.BadKeys
	case v.data == wiped, v.reason == nothingCommitted: // no history gets its vote
		return recovery.Empty
	case v.place == outside:
		return recovery.Outside
	case v.place == superseded:
		return recovery.Superseded
	case isRecovered && own.pending:
		return recovery.Recovered
	case f.hasHistory():
		return recovery.Intact
	}
	return recovery.New
}
