package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"zebu/proto"
)

// Config is the configuration of an ensemble (docs/protocol/reconfiguration.md#configuration-text):
// the content of its server.N, group.G and weight.N lines.
//
// [ParseConfig] and [Config.Check] sort all lists in ascending order of ids. A Config that is in
// use must not be changed. A reconfiguration creates a new one.
type Config struct {
	// Version is the zxid of the reconfiguration that created this configuration, or 0 for the
	// first one.
	Version proto.Zxid
	Members []Member
	// Groups and Weights make quorums hierarchical. If both are empty, majorities are quorums.
	Groups  []Group
	Weights []Weight
}

// Member is a server of the ensemble, defined by a server.N line.
type Member struct {
	ID       proto.ServerID
	Addrs    []PeerAddr // at least one; several require multiAddress.enabled
	Observer bool
	// Client is the address for clients, or the zero value if the line contains none.
	Client proto.HostPort
	// SecureClient is the address for TLS clients, or the zero value if the line contains none.
	// ZooKeeper supports it since 3.10.
	SecureClient proto.HostPort
}

// PeerAddr is an address for other servers, with the ports for the quorum protocol and for
// elections.
type PeerAddr struct {
	Host     string // name or IP address, without brackets
	Quorum   int
	Election int
}

// Group is the content of a group.G line.
type Group struct {
	ID      int64
	Servers []proto.ServerID
}

// Weight is the content of a weight.N line. Voters without such a line have weight 1.
type Weight struct {
	ID    proto.ServerID
	Value int64
}

const (
	// maxWeight prevents overflows in sums of weights.
	maxWeight = 1 << 32
	// maxMembers limits the work that a configuration from another server can cause.
	maxMembers = 1024
)

// Hierarchical reports whether c has groups or weights.
func (c *Config) Hierarchical() bool { return len(c.Groups) > 0 || len(c.Weights) > 0 }

// Member returns the member with this id, or nil if there is none.
func (c *Config) Member(id proto.ServerID) *Member {
	for i := range c.Members {
		if c.Members[i].ID == id {
			return &c.Members[i]
		}
	}
	return nil
}

// Voters returns the participants.
func (c *Config) Voters() Set { return c.members(false) }

// Observers returns the members that do not vote.
func (c *Config) Observers() Set { return c.members(true) }

func (c *Config) members(observer bool) Set {
	var s Set
	for i := range c.Members {
		if c.Members[i].Observer == observer {
			s.Add(c.Members[i].ID)
		}
	}
	return s
}

// weight returns a server's weight in a hierarchical configuration.
func (c *Config) weight(id proto.ServerID) int64 {
	for _, w := range c.Weights {
		if w.ID == id {
			return w.Value
		}
	}
	return 1
}

// Verifier returns the rule for quorums of c. c must have passed [Config.Check].
func (c *Config) Verifier() Verifier {
	if c.Hierarchical() {
		return hierarchical(c)
	}
	return NewMajority(c.Voters())
}

// SameMembers reports whether c and o differ only in the version. A change from one to the other
// then needs no new election.
func (c *Config) SameMembers(o *Config) bool { return c == o || c.lines() == o.lines() }

// Check sorts the lists of c. It returns an error if ZooKeeper would not run with c.
func (c *Config) Check() error {
	c.sort()
	if c.Voters().Len() == 0 {
		return errors.New("expected a participant")
	}
	if max(len(c.Members), len(c.Groups), len(c.Weights)) > maxMembers {
		return fmt.Errorf("expected no more than %d servers", maxMembers)
	}
	if !c.Hierarchical() {
		return nil
	}
	return c.checkGroups()
}

func (c *Config) sort() {
	slices.SortFunc(c.Members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(c.Groups, func(a, b Group) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(c.Weights, func(a, b Weight) int { return cmp.Compare(a.ID, b.ID) })
}

func (c *Config) checkGroups() error {
	var grouped Set
	for _, g := range c.Groups {
		slices.Sort(g.Servers)
		for _, id := range g.Servers {
			if !grouped.Add(id) {
				return fmt.Errorf("server %d is in more than one group", id)
			}
			m := c.Member(id)
			if m == nil {
				return malformed{fmt.Errorf("group %d names server %d, which has no server line",
					g.ID, id)}
			}
			hasWeight := slices.ContainsFunc(c.Weights, func(w Weight) bool { return w.ID == id })
			if m.Observer && !hasWeight {
				return malformed{fmt.Errorf("group %d names server %d, an observer without a "+
					"weight", g.ID, id)}
			}
		}
	}
	for _, id := range c.Voters().ids {
		if !grouped.Has(id) {
			return fmt.Errorf("server %d is in no group, but the configuration has groups or "+
				"weights", id)
		}
	}
	return nil
}

// String returns the text of c as ZooKeeper writes it to /zookeeper/config, notifications and
// NEWLEADER. The version is the last line and has no newline. The lines are in ascending order of
// ids. ZooKeeper uses the order of its hash tables, which is the same for ids up to 15.
func (c *Config) String() string {
	return c.lines() + "version=" + strconv.FormatUint(uint64(c.Version), 16)
}

// lines returns the text without the version.
func (c *Config) lines() string {
	var b strings.Builder
	for i := range c.Members {
		m := &c.Members[i]
		fmt.Fprintf(&b, "server.%d=%v\n", m.ID, m)
	}
	for _, g := range c.Groups {
		fmt.Fprintf(&b, "group.%d=", g.ID)
		for i, id := range g.Servers {
			if i > 0 {
				b.WriteByte(':')
			}
			b.WriteString(strconv.FormatInt(int64(id), 10))
		}
		b.WriteByte('\n')
	}
	c.writeWeights(&b)
	return b.String()
}

// writeWeights writes the weights of all voters, including the default ones, and the weights of
// other servers that have one.
func (c *Config) writeWeights(b *strings.Builder) {
	if !c.Hierarchical() {
		return
	}
	weighted := c.Voters()
	for _, w := range c.Weights {
		weighted.Add(w.ID)
	}
	for _, id := range weighted.ids {
		fmt.Fprintf(b, "weight.%d=%d\n", id, c.weight(id))
	}
}

// String returns the value of the member's server.N line.
func (m *Member) String() string {
	addrs := slices.Clone(m.Addrs)
	slices.SortStableFunc(addrs, func(a, b PeerAddr) int {
		return strings.Compare(hostText(a.Host), hostText(b.Host))
	})
	var b strings.Builder
	for i, a := range addrs {
		if i > 0 {
			b.WriteByte('|')
		}
		fmt.Fprintf(&b, "%s:%d:%d", formatHost(a.Host), a.Quorum, a.Election)
	}
	if m.Observer {
		b.WriteString(":observer")
	} else {
		b.WriteString(":participant")
	}
	if m.Client != (proto.HostPort{}) {
		fmt.Fprintf(&b, ";%s:%d", formatHost(m.Client.Host), m.Client.Port)
	}
	if m.SecureClient != (proto.HostPort{}) {
		if m.Client == (proto.HostPort{}) {
			b.WriteByte(';')
		}
		fmt.Fprintf(&b, ";%s:%d", formatHost(m.SecureClient.Host), m.SecureClient.Port)
	}
	return b.String()
}

func formatHost(host string) string {
	host = hostText(host)
	if strings.Contains(host, ":") {
		return "[" + host + "]"
	}
	return host
}

// hostText returns host in Java's format, in which an IPv6 address always has eight numbers.
func hostText(host string) string {
	a, err := netip.ParseAddr(host)
	if err != nil || a.Is4() || a.Zone() != "" {
		return host
	}
	if a.Is4In6() {
		return a.Unmap().String()
	}
	var parts []string
	for b := a.As16(); len(parts) < 8; {
		i := 2 * len(parts)
		parts = append(parts, strconv.FormatUint(uint64(b[i])<<8|uint64(b[i+1]), 16))
	}
	return strings.Join(parts, ":")
}
