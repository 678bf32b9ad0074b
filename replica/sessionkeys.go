package replica

import (
	"crypto/hmac"
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/requests"
	"zebu/session"
	"zebu/znode"
)

// This file decides when sessions have secret passwords, and checks them
// (docs/protocol/sessions.md#secret-passwords). The tree has keys only while all members support
// them, because other servers accept only the password that follows from a session's id.

// SessionPassword returns the password that this server gives to the client of a session. The
// caller must hold the state lock.
func (r *Replica) SessionPassword(id proto.SessionID) [session.PasswordLen]byte {
	return r.state.SessionPassword(id)
}

// TakeKeyRemoval reports whether this server has planned to remove the keys since the last call.
func (r *Replica) TakeKeyRemoval() (removed bool) {
	removed, r.removedKeys = r.removedKeys, false
	return removed
}

// GuessableSessions counts the sessions whose passwords follow from their ids. The caller must hold
// the state lock.
func (r *Replica) GuessableSessions() (n int) {
	keys := r.state.SessionKeys()
	for id := range r.state.Sessions.All {
		if _, isSecret := keys.Of(id); !isSecret {
			n++
		}
	}
	return n
}

// EnsembleID returns the random id of the ensemble or standalone server that has written this
// state, or "" if it has none yet (docs/protocol/election.md#consent).
func (r *Replica) EnsembleID() string { return session.EnsembleID(r.Tree().SessionKeys()) }

// checkPassword reports whether a client may resume a session. known is false if this server cannot
// tell, because it may have missed the creation or the removal of the session's key.
func (r *Replica) checkPassword(id proto.SessionID, password []byte) (ok, known bool) {
	if !session.IsMarked(id) {
		return session.CheckPassword(id, password), true
	}
	if key, found := r.state.SessionKeys().Of(id); found {
		want := key.Password(id)
		ok = hmac.Equal(want[:], password)
		return ok, ok || r.mode != readOnly || r.conns.IsLocal(id)
	}
	// A key precedes its sessions in the history, so if the session is here, its key was removed.
	// The client may still have the secret password. Accepting any is no weaker than accepting the
	// derived one, which is public.
	_, exists := r.state.Sessions.Timeout(id)
	exists = exists || r.conns.IsLocal(id)
	return exists, exists
}

// nextSessionID returns an id for a new session, which is marked if it gets a secret password.
func (r *Replica) nextSessionID() proto.SessionID {
	keys := r.state.SessionKeys()
	if r.standalone { // its first session follows the key in the same batch
		keys = session.ParseKeys(r.planning.planner.SessionKeys())
	}
	if len(keys) == 0 || r.leaderLacksKeys {
		return r.ids.Next()
	}
	return r.ids.NextMarked(keys[len(keys)-1])
}

// planSessionKeys plans the transaction that creates, replaces or removes the keys, if one is due.
// all says that all other members are known to support keys, and lacking that a learner does not.
// The transaction also gives the ensemble an id, if mayName is set. That is never removed.
func (r *Replica) planSessionKeys(all, lacking, mayName bool) {
	before := r.planning.planner.SessionKeys()
	keys := session.ParseKeys(before)
	// A restore or a recovery starts a later epoch. Its data may have been anywhere.
	start := r.state.Tree.Origin()
	if r.standalone {
		start = r.state.Applied
	}
	isRestored := len(keys) > 0 && keys[len(keys)-1].Epoch < start.Epoch()
	switch {
	case lacking || r.opt.DerivedPasswords:
		keys, r.removedKeys = nil, r.removedKeys || len(keys) > 0
	case r.opt.KeySeed == "":
	case isRestored, all && len(keys) == 0:
		keys = keys.WithNew(r.opt.KeySeed, r.proposed+1, &r.state.Sessions)
	}
	id := session.EnsembleID(before)
	if id == "" && mayName && !r.opt.DerivedPasswords {
		id = r.opt.NewEnsembleID
	}
	if after := session.WithEnsembleID(id, keys.Encode()); after != before {
		r.planOwn(0, &requests.Request{Op: znode.OpSessionKeys, Body: []byte(after)})
	}
}

// sessionKeys is the protocol by which a leader finds out whether all members support keys.
type sessionKeys struct{ *memberState }

// recordLearner notes the support of a learner, if p is the first packet of its link. An observer
// master passes it on to the leader, which has no link to that observer.
func (s sessionKeys) recordLearner(from proto.ServerID, p *proto.QuorumPacket) {
	if !p.Type.HasServerInfo() {
		return
	}
	report := proto.Ask{Kind: extension.AskSessionKeys, ID: int64(from)}
	if s.peers.Has(from, proto.ExtSessionKeys) {
		report.Value = 1
	}
	if s.leader != nil {
		s.handleReport(report)
	} else if s.peers.Has(s.leaderID, proto.ExtSessionKeys) {
		s.learner.Send(extension.AskPacket(report))
	}
}

// handleReport records on the leader whether one server supports keys.
func (s sessionKeys) handleReport(a proto.Ask) {
	s.leader.supportsKeys[proto.ServerID(a.ID)] = a.Value == 1
	s.leader.keysDecidedFor = [2]*quorum.Config{}
}

// update lets a leader plan the change of the keys that a report or a reconfiguration requires.
// Only reports from this role count, because a member may have been downgraded since an earlier
// one.
func (s sessionKeys) update() {
	if s.r.mode != leading || s.transferring() {
		return
	}
	committed, newest := s.leader.Configs()
	configs := [2]*quorum.Config{committed, newest}
	if s.leader.keysDecidedFor == configs {
		return
	}
	var awaited, lacking quorum.Set
	voters := s.members.Voters()
	mayName := session.EnsembleID(s.r.planning.planner.SessionKeys()) == ""
	for _, m := range slices.Concat(committed.Members, newest.Members) {
		if has, known := s.leader.supportsKeys[m.ID]; !has && m.ID != s.o.ID {
			awaited.Add(m.ID)
			mayName = mayName && !known && !voters.Has(m.ID)
		}
	}
	for id, has := range s.leader.supportsKeys { // a learner serves clients even if no line lists it
		if !has {
			lacking.Add(id)
		}
	}
	if s.r.opt.DerivedPasswords {
		lacking.Add(s.o.ID)
	}
	s.leader.keyObstacles = KeyObstacles{Lacking: lacking.IDs()}
	if lacking.Len() == 0 && len(s.r.state.SessionKeys()) == 0 && s.r.opt.KeySeed != "" {
		s.leader.keyObstacles.Awaited = awaited.IDs()
	}
	// Until a voter is in sync, it may have logged an id that was never committed.
	if mayName && !voters.IsSubsetOf(s.leader.InSync()) {
		return
	}
	s.leader.keysDecidedFor = configs
	s.r.planSessionKeys(awaited.Len() == 0, lacking.Len() > 0, mayName)
}

// KeyObstacles are the servers that keep a leader from creating keys.
type KeyObstacles struct {
	Lacking []proto.ServerID // they do not support keys
	Awaited []proto.ServerID // they have not connected to this leader
}

// KeyObstacles returns the servers for whose sake new sessions get derived passwords. Only a leader
// knows them.
func (m *Member) KeyObstacles() KeyObstacles {
	if m.leader == nil {
		return KeyObstacles{}
	}
	return m.leader.keyObstacles
}
