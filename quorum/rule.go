package quorum

import (
	"fmt"
	"strings"

	"zebu/proto"
)

// Rule is the part of a configuration that defines its quorums. It has no addresses or observers.
type Rule struct {
	Voters  []proto.ServerID `json:"voters"`
	Groups  []Group          `json:"groups,omitempty"`
	Weights []Weight         `json:"weights,omitempty"`
	Version proto.Zxid       `json:"version,omitempty"` // of the configuration
	// Standalone says that the only voter was a standalone server. It may continue its history
	// without entering an epoch.
	Standalone bool `json:"standalone,omitempty"`
}

// Rule returns the part of c that defines its quorums.
func (c *Config) Rule() Rule {
	return Rule{Voters: c.Voters().IDs(), Groups: c.Groups, Weights: c.Weights, Version: c.Version}
}

// Verifier returns the quorums of r.
func (r Rule) Verifier() Verifier {
	c := Config{Groups: r.Groups, Weights: r.Weights}
	for _, id := range r.Voters {
		c.Members = append(c.Members, Member{ID: id})
	}
	return c.Verifier()
}

// Without returns the voters of r that are not among these servers.
func (r Rule) Without(ids Set) (rest Set) {
	for _, id := range r.Voters {
		if !ids.Has(id) {
			rest.Add(id)
		}
	}
	return rest
}

// String returns the voters, and any groups and weights in the syntax of zoo.cfg.
func (r Rule) String() string {
	voters := NewSet(r.Voters...).String()
	c := Config{Groups: r.Groups, Weights: r.Weights}
	if lines, _, _ := strings.Cut(c.String(), "version="); lines != "" {
		return fmt.Sprintf("%s (%s)", voters, strings.Join(strings.Fields(lines), ", "))
	}
	return voters
}
