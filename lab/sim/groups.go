package sim

import (
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// setGroups divides the voters of a configuration into groups and gives them weights from 0 to 3.
func setGroups(r random, c *quorum.Config) {
	c.Groups, c.Weights = nil, nil
	groups := make([]quorum.Group, 1+r.intn(3))
	total := int64(0)
	for _, m := range c.Members {
		if m.Observer {
			continue
		}
		g := &groups[r.intn(len(groups))]
		g.Servers = append(g.Servers, m.ID)
		weight := int64(r.oneOf(0, 1, 1, 1, 2, 3))
		total += weight
		c.Weights = append(c.Weights, quorum.Weight{ID: m.ID, Value: weight})
	}
	if total == 0 {
		c.Weights[0].Value = 1
	}
	for i := range groups {
		groups[i].ID = int64(i + 1)
	}
	c.Groups = slices.DeleteFunc(groups, func(g quorum.Group) bool { return len(g.Servers) == 0 })
}

// hasQuorum reports whether a set of servers is a quorum. Without groups, that is more than half of
// the voters. With groups, it is more than half of the weight in more than half of the groups that
// have any weight. It shares no code with the servers, because it checks them.
func hasQuorum(c *quorum.Config, acks quorum.Set) bool {
	if len(c.Groups) == 0 {
		voters, yes := 0, 0
		for i := range c.Members {
			if c.Members[i].Observer {
				continue
			}
			voters++
			if acks.Has(c.Members[i].ID) {
				yes++
			}
		}
		return 2*yes > voters
	}
	groups, won := 0, 0
	for _, g := range c.Groups {
		total, yes := int64(0), int64(0)
		for _, id := range g.Servers {
			total += weightOf(c, id)
			if acks.Has(id) {
				yes += weightOf(c, id)
			}
		}
		if total > 0 {
			groups++
		}
		if 2*yes > total {
			won++
		}
	}
	return 2*won > groups
}

// weightOf returns the weight of a server in a configuration with groups. Observers have weight 0.
func weightOf(c *quorum.Config, id proto.ServerID) int64 {
	if m := c.Member(id); m == nil || m.Observer {
		return 0
	}
	for _, w := range c.Weights {
		if w.ID == id {
			return w.Value
		}
	}
	return 1
}

// canLead reports whether a configuration allows a server to be elected.
func canLead(c *quorum.Config, id proto.ServerID) bool {
	return len(c.Groups) == 0 || weightOf(c, id) > 0
}

// changeGroups requests a configuration with the same servers but other groups and weights, or
// without groups. One server may change between voter and observer. A configuration with groups can
// only be replaced as a whole.
func (c *client) changeGroups(rnd random) {
	next := *c.w.check.config
	next.Members = slices.Clone(next.Members)
	m := &next.Members[rnd.intn(len(next.Members))]
	if rnd.chance(2) && (m.Observer || next.Voters().Len() > 1) {
		m.Observer = !m.Observer
	}
	next.Groups, next.Weights = nil, nil
	if !rnd.chance(4) {
		setGroups(rnd, &next)
	}
	if raisesZeroWeight(c.w.check.config, &next) {
		c.changeGroups(rnd)
		return
	}
	c.w.tracef("client %d requests\n%v", c.index, &next)
	r := proto.ReconfigRequest{
		CurConfigID: int64(c.w.check.config.Version),
		NewMembers:  []byte(next.String()),
	}
	c.send(request{op: proto.OpReconfig}, r.Append(nil))
}

// raisesZeroWeight reports whether a change gives a weight to a voter that has none. If it is
// interrupted, ZAB may allow no leader, so the manual advises two steps through an observer
// (docs/recovery.md#no-leader).
func raisesZeroWeight(from, to *quorum.Config) bool {
	return slices.ContainsFunc(from.Voters().IDs(), func(id proto.ServerID) bool {
		return !canLead(from, id) && weightOf(to, id) > 0
	})
}
