package quorum

import (
	"slices"

	"zebu/proto"
)

// Verifier determines which sets of servers are quorums. Any two quorums of a Verifier have a
// server in common. Verifiers are immutable.
type Verifier interface {
	// HasQuorum reports whether acks contains a quorum. It ignores servers that do not vote.
	HasQuorum(acks Set) bool
	// Voters returns the servers whose acknowledgements count. The caller must not modify the set.
	Voters() Set
	// Weight returns the weight of a server's vote. A server with weight 0 cannot be elected.
	Weight(id proto.ServerID) int64
}

// Majority is the rule that a quorum has more than half of the voters.
type Majority struct {
	voters Set
}

// NewMajority returns a [Majority] of voters.
func NewMajority(voters Set) *Majority { return &Majority{voters: voters.Clone()} }

// Voters implements [Verifier].
func (m *Majority) Voters() Set { return m.voters }

// Weight implements [Verifier]. As in ZooKeeper, it is 1 for all servers, because a candidate may
// be a voter only in the next configuration.
func (m *Majority) Weight(proto.ServerID) int64 { return 1 }

// HasQuorum implements [Verifier].
func (m *Majority) HasQuorum(acks Set) bool {
	n := 0
	for _, id := range acks.ids {
		if m.voters.Has(id) {
			n++
		}
	}
	return n > m.voters.Len()/2
}

// Hierarchical is the rule that a quorum has more than half of the weight in more than half of the
// groups. Groups with a total weight of 0 do not count.
type Hierarchical struct {
	voters  Set
	weights []weight // has all servers in groups, in ascending order of ids
	totals  []int64  // total weight of each group
	counted int      // number of groups whose total is not 0
}

type weight struct {
	id    proto.ServerID
	group int // index in totals
	value int64
}

// hierarchical returns the rule for c. c must have groups and have passed [Config.Check].
func hierarchical(c *Config) *Hierarchical {
	h := &Hierarchical{voters: c.Voters(), totals: make([]int64, len(c.Groups))}
	for g, group := range c.Groups {
		for _, id := range group.Servers {
			w := c.weight(id)
			h.weights = append(h.weights, weight{id, g, w})
			h.totals[g] += w
		}
		if h.totals[g] > 0 {
			h.counted++
		}
	}
	slices.SortFunc(h.weights, func(a, b weight) int { return int(a.id - b.id) })
	return h
}

// Voters implements [Verifier].
func (h *Hierarchical) Voters() Set { return h.voters }

func (h *Hierarchical) find(id proto.ServerID) (weight, bool) {
	at, found := slices.BinarySearchFunc(h.weights, id, func(w weight, id proto.ServerID) int {
		return int(w.id - id)
	})
	if !found {
		return weight{}, false
	}
	return h.weights[at], true
}

// Weight implements [Verifier]. A server that is in no group has weight 0.
func (h *Hierarchical) Weight(id proto.ServerID) int64 {
	w, _ := h.find(id)
	return w.value
}

// HasQuorum implements [Verifier].
func (h *Hierarchical) HasQuorum(acks Set) bool {
	// HasQuorum is called for every acknowledgement, so it allocates only if there are many groups.
	var buf [8]int64
	sums := buf[:]
	if len(h.totals) > len(buf) {
		sums = make([]int64, len(h.totals))
	}
	sums = sums[:len(h.totals)]
	for _, id := range acks.ids {
		if w, ok := h.find(id); ok && h.voters.Has(id) {
			sums[w.group] += w.value
		}
	}
	won := 0
	for g, sum := range sums {
		if sum > h.totals[g]/2 {
			won++
		}
	}
	return won > h.counted/2
}

// Joint is the rule that a quorum contains a quorum of each of several verifiers. While a
// reconfiguration is pending, these are the verifiers of the committed and the proposed
// configuration.
type Joint struct {
	parts  []Verifier
	voters Set
}

// NewJoint returns a [Joint] of one or more verifiers.
func NewJoint(first Verifier, more ...Verifier) *Joint {
	j := &Joint{parts: append([]Verifier{first}, more...), voters: first.Voters()}
	for _, v := range more {
		j.voters = j.voters.Union(v.Voters())
	}
	return j
}

// Voters implements [Verifier]. It returns the voters of all parts.
func (j *Joint) Voters() Set { return j.voters }

// Weight implements [Verifier]. It returns the weight in the first part in which the server is a
// voter. A server that votes only in the proposed configuration can therefore be elected.
func (j *Joint) Weight(id proto.ServerID) int64 {
	for _, v := range j.parts {
		if v.Voters().Has(id) {
			return v.Weight(id)
		}
	}
	return j.parts[0].Weight(id)
}

// HasQuorum implements [Verifier].
func (j *Joint) HasQuorum(acks Set) bool {
	for _, v := range j.parts {
		if !v.HasQuorum(acks) {
			return false
		}
	}
	return true
}

// Oracle is the answer of an external authority (oraclePath) that can let one of two servers
// continue alone. The zero value means that there is no oracle.
type Oracle struct {
	// Needed is set while no server follows this one: from the start on, and on a leader without
	// followers.
	Needed bool
	// Grants is the last answer of the oracle. It is set if the first character of the oracle's
	// file is '1'.
	Grants bool
}

// Applies reports whether the oracle's answer counts: an ensemble must have at most two voters, and
// this server must need the oracle.
func (o Oracle) Applies(v Verifier) bool { return o.Needed && v.Voters().Len() <= 2 }

// HasQuorum reports whether acks contains a quorum of v or the oracle replaces it.
func (o Oracle) HasQuorum(v Verifier, acks Set) bool {
	return v.HasQuorum(acks) || (o.Applies(v) && o.Grants)
}
