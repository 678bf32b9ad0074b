package quorum

import (
	"encoding/json"
	"slices"
)

// Lineage has the rules under which a history may have been continued: that of the last leader
// that is known to have served, and then those of later leaders. A new leader needs the consent of
// each (docs/protocol/election.md#consent).
type Lineage []Rule

// StandaloneIsAhead says why a leader lacks consent if a standalone server has written between two
// attempts to grow. The added servers then have only an older copy of its data.
const StandaloneIsAhead = "the former standalone server has taken writes since an interrupted " +
	"attempt to grow. Stop the added servers, move their version-2 directories away, and start them"

// ParseLineage reads the result of [Lineage.Encode]. It returns nil for any other text.
func ParseLineage(text string) (l Lineage) {
	if json.Unmarshal([]byte(text), &l) != nil {
		return nil
	}
	return l
}

// Encode returns l as one line, or "" if it is empty.
func (l Lineage) Encode() string {
	if len(l) == 0 {
		return ""
	}
	text, _ := json.Marshal(l) // all its types can be encoded
	return string(text)
}

// With returns l with the rule of c, unless it has that already or c is nil.
func (l Lineage) With(c *Config) Lineage {
	if c == nil || slices.ContainsFunc(l, c.hasRule) {
		return l
	}
	return append(slices.Clip(l), c.Rule())
}

// Includes reports whether l has each rule of other.
func (l Lineage) Includes(other Lineage) bool {
	return !slices.ContainsFunc(other, func(r Rule) bool {
		return !slices.ContainsFunc(l, func(own Rule) bool { return own.String() == r.String() })
	})
}

// LeadsTo reports whether the dynamic configuration c continues l: it was committed after each
// rule, or has the only one. Otherwise the files of c have been edited or replaced.
func (l Lineage) LeadsTo(c *Config) bool {
	isNoOlder := func(r Rule) bool { return r.Version >= c.Version }
	return !slices.ContainsFunc(l, isNoOlder) || (len(l) == 1 && c.hasRule(l[0]))
}

// hasRule reports whether c has the voters, groups and weights of r.
func (c *Config) hasRule(r Rule) bool { return r.String() == c.Rule().String() }

// HasQuorums reports whether the servers are a quorum of each rule.
func (l Lineage) HasQuorums(ids Set) bool {
	return !slices.ContainsFunc(l, func(r Rule) bool { return !r.Verifier().HasQuorum(ids) })
}
