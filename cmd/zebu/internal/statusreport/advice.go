package statusreport

import (
	"cmp"
	"slices"

	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum"
)

// adviseRecovery adds the steps that lead out of a quorum loss, or out of diverged histories.
func (r *Report) adviseRecovery(add func(format string, args ...any)) {
	var running []memberinfo.Seen
	for _, s := range r.Servers {
		seen := memberinfo.Seen{Address: s.Address, ID: proto.NoServer, Remains: s.remains}
		seen.Serves = s.follows() || s.Role == status.Leader
		if s.ID != nil {
			seen.ID = proto.ServerID(*s.ID)
		}
		if s.Summary != nil {
			seen.Zxid = &s.LastZxid
		}
		if s.Role != Down && s.Role != status.Standalone {
			running = append(running, seen)
		}
	}
	for _, line := range memberinfo.Advise(running) {
		add("%s", line)
	}
}

// checkVoters warns of learners that the leader's configuration lacks, and of a recovery that has
// left only observers beside the leader.
func (r *Report) checkVoters(leader *Server) {
	const advice = "Add it with 'zebu rejoin' or a reconfiguration; see docs/recovery.md"
	unnamed, _ := leader.Monitor.Int("synced_non_voting_followers")
	var named quorum.Set
	for _, s := range r.Servers {
		l := leader.remains
		if s.Role == status.Follower && l != nil && s.ID != nil &&
			!slices.Contains(l.VoterIDs, proto.ServerID(*s.ID)) {
			r.warn("%s follows, but does not vote: the voters are %v. %s", s.Address, l.VoterIDs, advice)
			unnamed--
			named.Add(proto.ServerID(*s.ID))
		}
	}
	for _, s := range r.Servers {
		for _, id := range cmp.Or(s.remains, &memberinfo.RecoveryReport{}).Unlisted {
			if !named.Has(id) {
				r.warn("server %d receives all data from %s, but no server line lists it. If it is "+
					"yours, list it. Otherwise restrict the quorum ports; see docs/security.md",
					id, s.Address)
			}
		}
	}
	if unnamed > 0 {
		r.warn("a server follows %s, but does not vote. %s", leader.Address, advice)
	}
	observers, _ := leader.Monitor.Int("synced_observers")
	if l := leader.remains; l != nil && l.Origin != 0 && len(l.VoterIDs) == 1 && observers > 0 {
		r.warn("%s is the only voter, as after a recovery, and the others are observers. Its "+
			"failure stops the ensemble. Make them participants with 'zebu cli reconfig', or in "+
			"the server lines of each zoo.cfg", leader.Address)
	}
}
