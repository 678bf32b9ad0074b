package recovery

import (
	"fmt"
	"slices"
	"strings"

	"zebu/proto"
	"zebu/quorum"
)

// Census describes an ensemble with static server lines that has no leader.
type Census struct {
	Last    quorum.Set // the voters of the last leader; empty if they are unknown
	IsGuess bool       // Last may also have observers, and voters of earlier lines
	Running quorum.Set
	Intact  quorum.Set // the running servers that vote with their history
	Waits   bool       // a voter has abstained in this election

	intactEnd, otherEnd proto.Zxid // the latest positions of the running servers
}

// Add records a running server, and the end of its history.
func (c *Census) Add(id proto.ServerID, isIntact bool, end proto.Zxid) {
	c.Running.Add(id)
	if isIntact {
		c.Intact.Add(id)
		c.intactEnd = max(c.intactEnd, end)
	} else {
		c.otherEnd = max(c.otherEnd, end)
	}
}

// IntactLag reports whether a running server that is not intact is ahead of all intact ones.
func (c Census) IntactLag() bool { return c.otherEnd > c.intactEnd }

// MayLackCommit reports whether the last voters may have committed without any intact server.
func (c Census) MayLackCommit(lines *quorum.Config) bool {
	return c.hasUnknownWeight(lines) || c.isLastQuorum(c.Last.Minus(c.Intact), lines)
}

func (c Census) hasLastQuorum(lines *quorum.Config) bool {
	return !c.hasUnknownWeight(lines) && c.isLastQuorum(c.Intact, lines)
}

// hasUnknownWeight reports whether lines with groups or weights have lost a last voter, and not all
// last voters are intact.
func (c Census) hasUnknownWeight(lines *quorum.Config) bool {
	isComplete := c.Last.IsSubsetOf(c.Intact)
	return lines.Hierarchical() && !c.Last.IsSubsetOf(lines.Voters()) && !isComplete
}

// isLastQuorum applies the groups and weights of the lines, because no server records old ones.
func (c Census) isLastQuorum(ids quorum.Set, lines *quorum.Config) bool {
	old := quorum.Config{Weights: lines.Weights}
	for _, id := range c.Last.IDs() {
		old.Members = append(old.Members, quorum.Member{ID: id})
	}
	for _, g := range lines.Groups {
		g.Servers = slices.DeleteFunc(slices.Clone(g.Servers), func(id proto.ServerID) bool {
			return !c.Last.Has(id)
		})
		old.Groups = append(old.Groups, g)
	}
	return old.Verifier().HasQuorum(ids)
}

// Advice names the missing servers that may have the only copy of a write, and returns the edit of
// the lines that brings a leader, if there is one that keeps all writes. It may return "".
func (c Census) Advice(lines *quorum.Config) string {
	voters, rule := lines.Voters(), lines.Verifier()
	if c.Last.Len() == 0 || rule.HasQuorum(c.Intact) {
		return ""
	}
	missing := c.Last.Union(voters).Minus(c.Running)
	hasLostVoter := !c.Last.IsSubsetOf(c.Intact.Union(missing))
	notIntact := voters.Minus(c.Intact)
	mayHideCommit := hasLostVoter && missing.Len() > 0 && rule.HasQuorum(notIntact)
	mayHaveGoneOn := c.IntactLag() || rule.HasQuorum(missing) || mayHideCommit
	var parts []string
	if missing.Len() > 0 && (mayHaveGoneOn || c.MayLackCommit(lines)) {
		parts = append(parts, "the only copy of the latest writes may be on "+
			list("server ", " or ", missing)+". Start every server that you can")
	}
	if c.IsGuess && missing.Len() > 0 && !c.hasLastQuorum(lines) {
		// Holders that are empty, or are no voters now, may not have been voters then.
		doubtful := c.Last.Minus(voters).Union(c.Running)
		c.Last = c.Last.Minus(doubtful.Minus(c.Intact))
	}
	if !mayHaveGoneOn && c.hasLastQuorum(lines) {
		parts = append(parts, c.edit(lines))
	}
	return strings.Join(parts, "; ")
}

// edit returns an edit of the lines, and the condition under which it loses nothing. No record
// proves that condition, because the last leader may be among the missing servers.
func (c Census) edit(lines *quorum.Config) string {
	advice := "stop any added servers, and restart the others with their old server lines"
	if gone := c.linesToRemove(lines); gone.Len() > 0 {
		// A server with other lines must not merely lose these, or it may form a quorum of its own.
		advice = fmt.Sprint("remove ", list("server.", " and ", gone), " from the server lines, give "+
			"all servers the same lines, with the voters ", lines.Voters().Minus(gone),
			", and restart them one at a time")
	}
	if missing := c.Last.Union(lines.Voters()).Minus(c.Running); missing.Len() > 0 {
		advice = "if you cannot start " + list("server ", " and ", missing) + ", " + advice
	}
	advice += fmt.Sprint(". If the last leader's voters were ", c.Last)
	if lines.Hierarchical() {
		advice += ", with the same groups and weights as now"
	} else {
		advice += ", without groups or weights"
	}
	if lines.Verifier().HasQuorum(lines.Voters().Minus(c.Intact)) {
		advice += ", and no empty or corrupt server has served with the new lines"
	}
	return advice + ", that loses no data; see docs/reference/recovery.md#growing-a-static-ensemble"
}

// linesToRemove returns the missing voters without which the intact ones are a quorum, or none. It
// returns no more than necessary, so that the next election needs each intact voter.
func (c Census) linesToRemove(lines *quorum.Config) quorum.Set {
	voters := lines.Voters()
	c.Intact = c.Intact.Intersect(voters)
	missing, excess := voters.Minus(c.Running).IDs(), voters.Len()-2*c.Intact.Len()+1
	if lines.Hierarchical() || excess > len(missing) || !c.hasLastQuorum(lines) {
		return quorum.Set{}
	}
	return quorum.NewSet(missing[:excess]...)
}

func list(prefix, separator string, ids quorum.Set) string {
	return prefix + strings.ReplaceAll(ids.String(), ",", separator+prefix)
}
