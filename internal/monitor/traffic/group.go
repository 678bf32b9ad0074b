package traffic

import (
	"net/netip"
	"strings"
)

// key identifies a group of flows. Each way of grouping sets only some fields.
type key struct {
	api      API
	client   netip.AddrPort
	identity string
	op       string
	target   Target
}

// group is the flows of one interval that have something in common.
type group struct {
	Amount
	evidence int
	flows    []serverFlow

	// Only prefixes have these.
	own          float64 // of the flows whose target is this prefix itself
	largestChild float64 // of the largest longer prefix or name
}

// serverFlow is a flow and the server that has reported it.
type serverFlow struct {
	*Flow
	server string
}

type groups map[key]*group

func (all groups) add(k key, f serverFlow) *group {
	g := all[k]
	if g == nil {
		g = new(group)
		all[k] = g
	}
	g.add(f.Amount)
	g.evidence += f.Evidence
	g.flows = append(g.flows, f)
	return g
}

// groupBy leaves out the flows for which keyOf returns the zero key.
func groupBy(flows []serverFlow, keyOf func(*Flow) key) groups {
	all := groups{}
	for _, f := range flows {
		if k := keyOf(f.Flow); k != (key{}) {
			all.add(k, f)
		}
	}
	return all
}

func byClient(f *Flow) key { return key{api: f.API, client: netip.AddrPortFrom(f.Address, f.Port)} }

// byAddress sets a port, because the key of a Unix socket would be the zero key otherwise.
func byAddress(f *Flow) key { return key{client: netip.AddrPortFrom(f.Address, 1)} }

func byIdentity(f *Flow) key { return key{identity: f.Identity} }

func byOp(f *Flow) key { return key{op: f.Op} }

func byPath(f *Flow) key {
	if f.Name == "" || f.IsPrefix {
		return key{}
	}
	return key{api: f.API, target: f.Target}
}

// groupByTargets adds each flow to the groups of its name and of all its prefixes.
func groupByTargets(flows []serverFlow, order Order) groups {
	all := groups{}
	chains := make([][]*group, len(flows))
	for i, f := range flows {
		if f.Target == (Target{}) {
			continue
		}
		for prefix := range f.prefixes {
			chains[i] = append(chains[i], all.add(key{api: f.API, target: prefix}, f))
		}
		last := all.add(key{api: f.API, target: f.Target}, f)
		last.own += order.of(f.Amount)
		chains[i] = append(chains[i], last)
	}
	for _, chain := range chains {
		for i := 1; i < len(chain); i++ {
			chain[i-1].largestChild = max(chain[i-1].largestChild, order.of(chain[i].Amount))
		}
	}
	return all
}

// groupByPrefix returns the prefixes that say more than a longer prefix or a single name does.
func groupByPrefix(flows []serverFlow, order Order) groups {
	all := groupByTargets(flows, order)
	for k, g := range all {
		total, enough := order.of(g.Amount), 0.9
		if k.target.Name == "" || k.target.Name == "/" {
			enough = 0.1 // it would lead every list
		}
		isExplained := g.largestChild >= enough*total && g.own < 0.1*total
		if !k.target.IsPrefix || isExplained {
			delete(all, k)
		}
	}
	return all
}

// maxPrefixes limits the work for a name with many separators.
const maxPrefixes = 16

const separators = "/:-_.|#@=, "

// prefixes iterates over the shorter prefixes of a target, from the empty one on. A prefix ends
// after a separator, or before a number at the end of the name.
func (t Target) prefixes(yield func(Target) bool) {
	number := len(strings.TrimRight(t.Name, "0123456789"))
	for end, n := 0, 0; end <= len(t.Name) && n < maxPrefixes; end++ {
		isCut := end == 0 || strings.IndexByte(separators, t.Name[end-1]) >= 0 || end == number
		if !isCut || end == len(t.Name) {
			continue
		}
		n++
		if !yield(Target{t.Name[:end], true}) {
			return
		}
	}
}

// dominant returns the key of the group with the largest amount, if that is more than half of all.
func (all groups) dominant(order Order) (key, bool) {
	total := 0.0
	for _, g := range all {
		total += order.of(g.Amount)
	}
	for k, g := range all {
		if order.of(g.Amount) > total/2 {
			return k, true
		}
	}
	return key{}, false
}

// mainTarget returns the longest name or prefix that has two thirds of the flows with a target.
func mainTarget(flows []serverFlow, order Order) string {
	total := 0.0
	for _, f := range flows {
		if f.Target != (Target{}) {
			total += order.of(f.Amount)
		}
	}
	var best Target
	for k, g := range groupByTargets(flows, order) {
		isLonger := len(k.target.Name) > len(best.Name) || best == (Target{})
		if isLonger && order.of(g.Amount) >= total*2/3 {
			best = k.target
		}
	}
	return best.String()
}
