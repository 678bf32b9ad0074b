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
	Running quorum.Set
	Intact  quorum.Set // the running servers that vote with their history
}

// MayLackCommit reports whether the last voters may have committed without any intact server.
func (c Census) MayLackCommit(lines *quorum.Config) bool {
	return c.hasUnknownWeight(lines) || c.isLastQuorum(Without(c.Last, c.Intact), lines)
}

// HasLastQuorum reports whether the intact servers are a quorum of the last voters.
func (c Census) HasLastQuorum(lines *quorum.Config) bool {
	return !c.hasUnknownWeight(lines) && c.isLastQuorum(c.Intact, lines)
}

// hasUnknownWeight reports whether lines with groups or weights have lost a last voter, and not all
// last voters are intact.
func (c Census) hasUnknownWeight(lines *quorum.Config) bool {
	isComplete := Without(c.Last, c.Intact).Len() == 0
	return lines.Hierarchical() && Without(c.Last, lines.Voters()).Len() > 0 && !isComplete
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

// Advice returns the edit of the lines that brings a leader without a loss, or names the servers
// that rule out such an edit. It returns "" if no edit is needed, or none can help.
func (c Census) Advice(lines *quorum.Config) string {
	voters, rule := lines.Voters(), lines.Verifier()
	missing := Without(c.Last.Union(voters), c.Running)
	mayMissWrites := !c.HasLastQuorum(lines) || rule.HasQuorum(missing)
	switch {
	case c.Last.Len() == 0 || rule.HasQuorum(c.Intact) || (mayMissWrites && missing.Len() == 0):
		return ""
	case mayMissWrites:
		return "the only copy of the latest writes may be on " + list("server ", " or ", missing) +
			". Start every server that you can"
	}
	advice := fmt.Sprintf("stop any added servers, and restart the others with their old server "+
		"lines, in which the voters are %v. That loses no data", c.Last)
	if gone := c.linesToRemove(lines); gone.Len() > 0 {
		advice = "remove " + list("server.", " and ", gone) + " from the server lines of all " +
			"servers, and restart them one at a time. That loses no data"
	}
	if missing.Len() > 0 {
		advice = "if you cannot start " + list("server ", " and ", missing) + ", " + advice
		if rule.HasQuorum(Without(voters, c.Intact)) {
			advice += ", unless an added server was wiped after it had joined"
		}
	}
	return advice + "; see docs/reference/recovery.md#growing-a-static-ensemble"
}

// linesToRemove returns the missing voters without which the intact ones are a quorum, or none. It
// returns no more than necessary, so that the next election needs each intact voter.
func (c Census) linesToRemove(lines *quorum.Config) quorum.Set {
	voters := lines.Voters()
	c.Intact = Without(c.Intact, Without(c.Intact, voters))
	missing, excess := Without(voters, c.Running).IDs(), voters.Len()-2*c.Intact.Len()+1
	if lines.Hierarchical() || excess > len(missing) || !c.HasLastQuorum(lines) {
		return quorum.Set{}
	}
	return quorum.NewSet(missing[:excess]...)
}

func list(prefix, separator string, ids quorum.Set) string {
	return prefix + strings.ReplaceAll(ids.String(), ",", separator+prefix)
}

// Without returns the servers in all that are not in some.
func Without(all, some quorum.Set) quorum.Set {
	return quorum.NewSet(slices.DeleteFunc(slices.Clone(all.IDs()), some.Has)...)
}
