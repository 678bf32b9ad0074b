package discovery

import (
	"maps"
	"path"
	"slices"
	"strings"

	"zebu/proto"
	"zebu/recipes"
)

// applyRule reads a znode that can be a rule.
func (u *updater) applyRule(r *nodeState, parent, e *entry) {
	name := r.elems[len(r.elems)-1]
	var rule *recipes.Rule
	var err error
	if r.isLeaf(e.role) {
		node := path.Join(r.place.Path, path.Join(r.elems...))
		rule, err = recipes.ParseRule(r.place.layout.format, node, r.data)
	}
	u.setInvalid(e, err != nil)
	if err != nil {
		u.logInvalid(r, err)
	}
	u.advanceIndex(parent, r.mzxid)
	u.setRule(parent, name, rule)
}

// setRule replaces a rule of a directory, or removes it if rule is nil.
func (u *updater) setRule(dir *entry, name string, rule *recipes.Rule) {
	if rule == dir.childRules[name] {
		return
	}
	if dir.childRules == nil {
		dir.childRules = map[string]*recipes.Rule{}
	}
	dir.childRules[name] = rule
	if rule == nil {
		delete(dir.childRules, name)
	}
	if dir.service != "" {
		u.changed[dir.service] = struct{}{}
	}
}

// markRuleUsers marks the services as changed that have a directory of rules at, above or below a
// znode. That is the service whose name begins the path, or all if they share the directory.
func (u *updater) markRuleUsers(p *place, elems []string) {
	if p.layout.format != recipes.DubboServices {
		return
	}
	node := path.Join(p.Path, path.Join(elems...)) + "/"
	hasRulesOf := func(service string) bool {
		dirs := recipes.RuleDirs(p.layout.format, p.Path, service)
		return slices.ContainsFunc(dirs, func(dir string) bool {
			return strings.HasPrefix(node, dir+"/") || strings.HasPrefix(dir+"/", node)
		})
	}
	const otherService = "\x00" // no znode has this name
	if hasRulesOf(otherService) {
		for name := range u.serviceDirs {
			u.changed[name] = struct{}{}
		}
	} else if hasRulesOf(elems[0]) && u.serviceDirs[elems[0]] != nil {
		u.changed[elems[0]] = struct{}{}
	}
}

// choose returns the sorted instances of a directory after the rules, and the zxid of the last
// change of both.
func (u *updater) choose(d serviceDir) ([]*Instance, proto.Zxid) {
	instances := slices.Clone(d.dir.instances())
	rules, index := slices.Collect(maps.Values(d.dir.childRules)), d.dir.index
	// Only Dubbo has directories of rules. They must not move the indexes of other services.
	if slices.ContainsFunc(instances, func(i *Instance) bool { return i.source.Protocol != "" }) {
		for _, dir := range recipes.RuleDirs(d.place.layout.format, d.place.Path, d.dir.service) {
			e := u.findRuleDir(dir)
			rules, index = slices.AppendSeq(rules, maps.Values(e.childRules)), max(index, e.index)
		}
	}
	sources := make([]*recipes.Instance, len(instances))
	for n, i := range instances {
		sources[n] = i.source
	}
	for n, chosen := range recipes.Choose(sources, rules) {
		if chosen != sources[n] {
			instances[n] = d.place.layout.newInstance(instances[n].node, chosen)
		}
	}
	return instances, index
}

// findRuleDir returns a directory of rules. A missing one is empty, and has the index of its
// parent, which shows its removal.
func (u *updater) findRuleDir(dir string) *entry {
	for _, p := range u.places {
		elems, _ := p.relativePath(dir)
		if len(elems) == 0 || p.layout.format != recipes.DubboServices {
			continue
		}
		if e := p.find(elems); e != nil {
			return e
		}
		if parent := p.find(elems[:len(elems)-1]); parent != nil {
			return &entry{index: parent.index}
		}
	}
	return &entry{}
}
