package quorum

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"zebu/proto"
)

// ErrMalformed matches the errors for which ZooKeeper answers a reconfiguration with
// MARSHALLINGERROR, because its own checks do not detect them: ids that are not numbers, ports out
// of range, and groups with servers that do not exist. For all other errors it answers
// BADARGUMENTS.
var ErrMalformed = errors.New("malformed")

// malformed wraps an error so that it matches [ErrMalformed].
type malformed struct{ error }

func (malformed) Is(target error) bool { return target == ErrMalformed }

func (m malformed) Unwrap() error { return m.error }

// Rules contains the settings that restrict new configurations.
type Rules struct {
	Standalone   bool // standaloneEnabled: at least two participants are required
	MultiAddress bool // multiAddress.enabled: a server can have several addresses
}

// Next returns the configuration that results from applying reconfiguration r to c
// (docs/protocol/reconfiguration.md#the-reconfig-operation). The caller must set its version.
// Errors match [ErrMalformed] if ZooKeeper reports them as such.
//
// If r has new members, they replace the whole configuration. They are the lines of a dynamic
// configuration file, separated by commas or newlines.
//
// Otherwise the change is incremental, and c must have no groups or weights. Next first removes the
// leaving servers, a list of ids. It then adds or replaces the joining servers, a list of
// "server.N=...".
//
// A joining server must have a client port, secure or not, and no address of another server.
// ZooKeeper resolves host names for this comparison. Next compares the names themselves, because
// the result must not depend on the name server.
func (c *Config) Next(r *proto.ReconfigRequest, rules Rules) (*Config, error) {
	var next *Config
	var err error
	if r.NewMembers != nil {
		next, err = replacement(string(r.NewMembers), rules)
	} else {
		next, err = c.incremental(string(r.JoiningServers), string(r.LeavingServers), rules)
	}
	if err != nil {
		return nil, err
	}
	if n := next.Voters().Len(); n < 1 || (n < 2 && rules.Standalone) {
		return nil, fmt.Errorf("reconfiguration: %d participants are too few", n)
	}
	if err := next.Check(); err != nil {
		return nil, fmt.Errorf("reconfiguration: %w", err)
	}
	return next, nil
}

// replacement parses the new members of a reconfiguration that is not incremental.
func replacement(list string, rules Rules) (*Config, error) {
	next, err := parseLines(strings.ReplaceAll(list, ",", "\n"))
	if err != nil {
		return nil, err
	}
	for i := range next.Members {
		if err := next.Members[i].checkAddrs(rules); err != nil {
			return nil, err
		}
	}
	next.sort()
	if next.Hierarchical() {
		if err := next.checkGroups(); err != nil {
			return nil, fmt.Errorf("reconfiguration: %w", err)
		}
	}
	voters, observers := next.Voters().Len(), next.Observers().Len()
	needsVoter := voters == 0 && (observers > 0 || !rules.Standalone)
	standaloneWithObservers := voters == 1 && observers > 0 && rules.Standalone
	if needsVoter || standaloneWithObservers {
		return nil, malformed{fmt.Errorf("reconfiguration: %d participants and %d observers are "+
			"not an ensemble", voters, observers)}
	}
	return next, nil
}

// checkAddrs checks the member against the settings.
func (m *Member) checkAddrs(rules Rules) error {
	if len(m.Addrs) > 1 && !rules.MultiAddress {
		return fmt.Errorf("server.%d: several addresses need multiAddress.enabled=true", m.ID)
	}
	return nil
}

func (c *Config) incremental(joining, leaving string, rules Rules) (*Config, error) {
	if c.Hierarchical() {
		return nil, errors.New("reconfiguration: expected a complete configuration, because the " +
			"ensemble has groups or weights")
	}
	next := &Config{Version: c.Version, Members: slices.Clone(c.Members)}
	for _, s := range splitList(leaving, ",") {
		id, err := parseID(s)
		if err != nil {
			return nil, fmt.Errorf("leaving server: %w", err)
		}
		next.Members = slices.DeleteFunc(next.Members, func(m Member) bool { return m.ID == id })
	}
	for _, s := range splitList(joining, ",") {
		m, err := parseJoining(s, rules)
		if err != nil {
			return nil, fmt.Errorf("joining server %q: %w", truncate(s), err)
		}
		if err := next.join(m); err != nil {
			return nil, fmt.Errorf("joining server %q: %w", truncate(s), err)
		}
	}
	return next, nil
}

// parseJoining parses "server.N=...". Like ZooKeeper, it accepts any text before the last dot
// instead of "server".
func parseJoining(s string, rules Rules) (Member, error) {
	parts := splitList(s, "=")
	if len(parts) != 2 {
		return Member{}, errors.New("expected server.N=" + memberForm)
	}
	id, err := parseID(parts[0][strings.LastIndexByte(parts[0], '.')+1:])
	if err != nil {
		return Member{}, err
	}
	m, err := ParseMember(id, strings.Clone(parts[1]))
	switch {
	case err != nil:
		return Member{}, err
	case m.Client == (proto.HostPort{}) && m.SecureClient == (proto.HostPort{}):
		return Member{}, errors.New("expected a client port after a semicolon")
	}
	return m, m.checkAddrs(rules)
}

// join adds a server, or replaces the one with the same id.
func (c *Config) join(m Member) error {
	mine := m.endpoints()
	for i := range c.Members {
		other := &c.Members[i]
		if other.ID == m.ID {
			continue
		}
		for _, e := range other.endpoints() {
			if slices.Contains(mine, e) {
				return fmt.Errorf("%s:%d is an address of server %d", e.Host, e.Port, other.ID)
			}
		}
	}
	if old := c.Member(m.ID); old != nil {
		*old = m
		return nil
	}
	if len(c.Members) == maxMembers {
		return fmt.Errorf("expected no more than %d servers", maxMembers)
	}
	c.Members = append(c.Members, m)
	return nil
}

// endpoints returns the addresses that no other server may have: all except loopback addresses and
// unspecified ones such as 0.0.0.0.
func (m *Member) endpoints() []proto.HostPort {
	all := []proto.HostPort{m.Client, m.SecureClient}
	for _, a := range m.Addrs {
		all = append(all,
			proto.HostPort{Host: a.Host, Port: a.Quorum},
			proto.HostPort{Host: a.Host, Port: a.Election})
	}
	var own []proto.HostPort
	for _, e := range all {
		e.Host = strings.ToLower(e.Host)
		if a, err := netip.ParseAddr(e.Host); err == nil {
			a = a.Unmap()
			if a.IsLoopback() || a.IsUnspecified() {
				continue
			}
			e.Host = a.String()
		}
		if e.Host != "" && e.Host != "localhost" {
			own = append(own, e)
		}
	}
	return own
}

func parseID(s string) (proto.ServerID, error) {
	id, err := strconv.ParseInt(s, 10, 64)
	if err != nil || id < 0 {
		return 0, malformed{fmt.Errorf("%q: expected a server's number, 0 or more", truncate(s))}
	}
	return proto.ServerID(id), nil
}

// splitList splits s and drops blank parts.
func splitList(s, sep string) []string {
	var list []string
	for part := range strings.SplitSeq(s, sep) {
		part = strings.TrimSpace(part)
		if part != "" {
			list = append(list, part)
		}
	}
	return list
}

// truncate shortens a client's text for a message.
func truncate(s string) string { return s[:min(len(s), 80)] }
