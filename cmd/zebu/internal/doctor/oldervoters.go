package doctor

import (
	"context"
	"slices"
	"sync"

	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/journal"
	"zebu/proto"
)

var olderVoter = rule{Warning, accessCheck,
	"While Apache ZooKeeper or an older zebu leads, new znodes below these ACLs are open to " +
		"anyone. Upgrade these voters. See docs/protocol/authentication.md#inheritance."}

// collectOlderVoters finds the voters that would ignore the tree's markers for inheritance.
func (c *Collector) collectOlderVoters(ctx context.Context, state *State) {
	if state.tree == nil || !state.tree.hasMarker {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	found, errs := make([][]proto.ServerID, len(state.Servers)), make([]error, len(state.Servers))
	var group sync.WaitGroup
	for i, s := range state.Servers {
		group.Go(func() { found[i], errs[i] = fourletter.OlderVoters(ctx, c.Dial, s.Addr) })
	}
	group.Wait()
	var names []string
	for i, s := range state.Servers {
		if !slices.Contains(errs, nil) {
			s.failures["the voters' support for inherit"] = errs[i]
		}
		for _, id := range found[i] {
			if id == proto.NoServer && s.id != nil && *s.id > 0 {
				id = proto.ServerID(*s.id)
			}
			name := s.Addr
			if id != proto.NoServer {
				name = "server " + journal.ServerName(id)
			}
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		state.tree.findings.add(olderVoter, "ACLs have inherit, which %s does not support", name)
	}
}
