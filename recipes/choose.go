package recipes

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
)

// ParseInstance returns the instance that a node in the directory of a service describes.
//
// [Registry.Discover] calls ParseInstance, [ParseRule] and [Choose]. They are exported for programs
// that read the nodes in another way.
func ParseInstance(layout RegistryLayout, service, name string, data []byte) (Instance, error) {
	i, err := layout.decode(name, data)
	if err != nil {
		return Instance{}, err
	}
	for _, port := range []int{i.Port, i.SSLPort} {
		if port < 0 || port > math.MaxUint16 {
			return Instance{}, fmt.Errorf("invalid port %d", port)
		}
	}
	i.Service, i.Address, i.node = service, trimBrackets(i.Address), name
	return i, nil
}

// trimBrackets removes the brackets around an IPv6 address.
func trimBrackets(host string) string {
	return strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
}

// Rule is a node with which operators take instances out of service or change their weights: an
// override or a router of Dubbo, or a vector of weights in a serverset.
type Rule struct {
	// Rules are applied in the order of these fields.
	stage    ruleStage
	host     string
	priority int
	node     string

	// subject is the service or application that the rule is about, or "" if that is the service in
	// whose directory it is.
	subject string
	// apply replaces the instances that the rule changes with copies.
	apply func([]*Instance)
}

type ruleStage int

const (
	urlOverrides ruleStage = iota
	yamlOverrides
	tagRouters
	conditionRouters
)

// RuleDirs returns the directories with rules for a service. Rules can also be among the instances:
// in a serverset, those are the nodes vector_N.
func RuleDirs(layout RegistryLayout, base, service string) []string {
	switch layout {
	case CuratorServices: // for the applications of Dubbo
		return []string{path.Join("/dubbo", dubboConfigDir)}
	case DubboServices:
		dir := path.Join(base, dubboDir(service))
		return []string{dir + "/configurators", dir + "/routers", path.Join(base, dubboConfigDir)}
	}
	return nil
}

// ParseRule returns the rule in the node with the given path. It returns nil if the node has no
// effect on the choice of instances, or only for some consumers.
func ParseRule(layout RegistryLayout, node string, data []byte) (rule *Rule, err error) {
	name := path.Base(node)
	switch {
	case layout == DubboServices || layout == CuratorServices:
		rule, err = parseDubboRule(node, data)
	case isVector(layout, name):
		rule, err = parseVector(data)
	}
	if rule != nil {
		rule.node = name
	}
	return rule, err
}

// Choose returns the instances of one service as the consumers of their framework see them: after
// the rules, and with each standby instance disabled while another instance can take its requests.
// The result has the same order. Instances that change are copied; the arguments stay as they are.
func Choose(instances []*Instance, rules []*Rule) []*Instance {
	list := slices.Clone(instances)
	for _, r := range rulesAbout(list, rules) {
		r.apply(list)
	}
	disableStandbys(list)
	if slices.ContainsFunc(list, func(i *Instance) bool { return i.springWeight }) {
		hasNoWeight := func(i *Instance) bool { return i.Weight == 0 }
		editInstances(list, hasNoWeight, func(i *Instance) { i.Weight = 1 })
	}
	return list
}

// rulesAbout returns the rules that can apply to the instances, sorted. Most rules of Dubbo's
// configuration center are about other services.
func rulesAbout(list []*Instance, rules []*Rule) (found []*Rule) {
	if len(rules) == 0 {
		return nil
	}
	subjects := map[string]bool{"": true}
	for _, i := range list {
		subjects[dubboDir(i.Service)], subjects[dubboDir(i.Params["application"])] = true, true
	}
	for _, r := range rules {
		if subjects[r.subject] {
			found = append(found, r)
		}
	}
	slices.SortFunc(found, compareRules)
	return found
}

func compareRules(a, b *Rule) int {
	return cmp.Or(
		cmp.Compare(a.stage, b.stage),
		cmp.Compare(a.host, b.host),
		cmp.Compare(a.priority, b.priority),
		cmp.Compare(a.node, b.node),
	)
}

// disableStandbys disables the standby instances for which there is an active one. In Dubbo, that
// must have the same group, version and tag.
func disableStandbys(list []*Instance) {
	if !slices.ContainsFunc(list, func(i *Instance) bool { return i.Standby }) {
		return
	}
	pool := func(i *Instance) [3]string {
		if i.Protocol == "" {
			return [3]string{}
		}
		return [3]string{i.Params["group"], i.Params["version"], i.tag()}
	}
	active := map[[3]string]bool{}
	for _, i := range list {
		if !i.Disabled && !i.Standby {
			active[pool(i)] = true
		}
	}
	editInstances(list, func(i *Instance) bool { return i.Standby && active[pool(i)] }, disable)
}

// editInstances replaces each instance that matches with an edited copy.
func editInstances(list []*Instance, matches func(*Instance) bool, edit func(*Instance)) {
	for n, i := range list {
		if matches(i) {
			edited := *i
			edit(&edited)
			list[n] = &edited
		}
	}
}

func disable(i *Instance) { i.Disabled = true }

// tag returns the [DubboTag] of an instance. It means nothing to other frameworks.
func (i *Instance) tag() string {
	if i.Protocol == "" {
		return ""
	}
	return i.Params[DubboTag]
}

func (i *Instance) hasParams(params map[string]string) bool {
	for key, value := range params {
		if i.Params[key] != value {
			return false
		}
	}
	return true
}
