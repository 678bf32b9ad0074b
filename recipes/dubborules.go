package recipes

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

// dubboConfigDir is the directory of Dubbo's configuration center, which all services share.
const dubboConfigDir = "config/dubbo"

// anyHost stands for all hosts in Dubbo's rules.
const anyHost = "0.0.0.0"

// Any client can write a rule, and servers apply it at each change of a service. These limits keep
// that short.
const (
	maxRuleSize  = 64 << 10 // bytes, with aliases expanded
	maxRuleParts = 256      // overrides, tags or conditions; keys of a mapping or of a condition
)

var errLargeRule = fmt.Errorf(
	"a rule may have at most %d bytes and %d parts", maxRuleSize, maxRuleParts)

// parseDubboRule reads a rule in one of Dubbo's two forms: YAML in a node of the configuration
// center, or a URL as the name of a node below an interface.
func parseDubboRule(node string, data []byte) (*Rule, error) {
	name := path.Base(node)
	if isInConfigCenter(node) {
		kind := path.Ext(name)
		return parseYAMLRule(ruleKey(strings.TrimSuffix(name, kind)), kind, data)
	}
	if !strings.Contains(strings.ToUpper(name), "%3A%2F%2F") {
		return nil, nil
	}
	if len(name) > maxRuleSize {
		return nil, errLargeRule
	}
	u, err := parseDubboURL(name)
	if err != nil || !javaBool(u.Params["enabled"], true) {
		return nil, err
	}
	inScope := func(i *Instance) bool {
		return i.isProviderOf(u.Params["version"], u.Params["group"])
	}
	r := &Rule{priority: atoi(u.Params["priority"])}
	switch cmp.Or(u.Params["router"], u.Protocol) {
	case "override", "absent":
		r.stage, r.host, r.apply = urlOverrides, u.Address, urlOverride(&u, inScope)
	case "condition":
		force := javaBool(u.Params["force"], false)
		r.stage, r.apply = conditionRouters, conditionRouter(u.Params["rule"], force, inScope)
	}
	if r.apply == nil {
		return nil, nil
	}
	return r, nil
}

func isInConfigCenter(node string) bool {
	return strings.HasSuffix(path.Dir(node), "/"+dubboConfigDir)
}

// isProviderOf reports whether Dubbo has registered the instance by interface, with a version and a
// group.
func (i *Instance) isProviderOf(version, group string) bool {
	byInterface := i.Protocol != "" && !i.isApplication
	return byInterface && i.Params["version"] == version && i.Params["group"] == group
}

// urlOverride returns what the override u does, or nil if it is only for some consumers. With a
// port, its address is that of a provider. Without one, it is that of a consumer.
func urlOverride(u *Instance, inScope func(*Instance) bool) func([]*Instance) {
	forAllHosts := u.Port != 0 || u.Address == anyHost
	forConsumers := isAny(u.Params["side"]) || u.Params["side"] == "consumer"
	if !forAllHosts || !forConsumers || !isAny(u.Params["application"]) {
		return nil
	}
	conditions := map[string]string{}
	for key, value := range u.Params {
		if name, ok := strings.CutPrefix(key, "~"); ok && !isAny(value) {
			conditions[name] = value
		}
	}
	matches := func(i *Instance) bool {
		hasHost := u.Address == anyHost || u.Address == i.Address
		hasPort := u.Port == 0 || u.Port == i.Port
		return hasHost && hasPort && inScope(i) && i.hasParams(conditions)
	}
	return override(matches, u.Params, u.Protocol == "absent")
}

func isAny(value string) bool { return value == "" || value == "*" }

// override returns a function that gives those of params to the matching instances that decide
// about the choice of instances.
func override(
	matches func(*Instance) bool, params map[string]string, onlyIfAbsent bool,
) func([]*Instance) {
	edit := func(i *Instance) {
		i.Params = cloneParams(i.Params)
		for _, key := range []string{"disabled", "weight", DubboTag} {
			if params[key] != "" && (!onlyIfAbsent || i.Params[key] == "") {
				i.Params[key] = params[key]
			}
		}
		i.readDubboParams()
	}
	return func(list []*Instance) { editInstances(list, matches, edit) }
}

// cloneParams returns a copy that is not nil.
func cloneParams(params map[string]string) map[string]string {
	clone := make(map[string]string, len(params)+1)
	maps.Copy(clone, params)
	return clone
}

// conditionRouter returns what a condition such as "=> host != 192.0.2.1" does, or nil if it
// depends on the consumer or on the call. Without force, a condition that no provider meets is
// ignored.
func conditionRouter(rule string, force bool, inScope func(*Instance) bool) func([]*Instance) {
	when, then, hasWhen := strings.Cut(strings.ReplaceAll(rule, "provider.", ""), "=>")
	if !hasWhen {
		when, then = "", when
	}
	when, then = strings.TrimSpace(when), strings.TrimSpace(then)
	if rule == "" || (when != "" && when != "true") {
		return nil
	}
	if then == "" || then == "false" {
		return func(list []*Instance) { editInstances(list, inScope, disable) }
	}
	terms, ok := parseTerms(then)
	if !ok {
		return nil
	}
	fails := func(i *Instance) bool {
		return inScope(i) && slices.ContainsFunc(terms, func(t term) bool { return !t.holds(i) })
	}
	remains := func(i *Instance) bool { return inScope(i) && !i.Disabled && !fails(i) }
	return func(list []*Instance) {
		if force || slices.ContainsFunc(list, remains) {
			editInstances(list, fails, disable)
		}
	}
}

// term is what a condition says about one key: KEY = A,B and KEY != C,D.
type term struct {
	key                string
	allowed, forbidden []string // patterns
}

// parseTerms reads terms that are joined by &. It returns false if one is invalid, refers to the
// consumer ($) or the call, or has a range (~), or if there are too many.
func parseTerms(text string) (terms []term, ok bool) {
	if strings.ContainsAny(text, "$~[") || strings.Count(text, "&") >= maxRuleParts {
		return nil, false
	}
	for part := range strings.SplitSeq(strings.Join(strings.Fields(text), ""), "&") {
		key, values, _ := strings.Cut(part, "=")
		key, negated := strings.CutSuffix(key, "!")
		if key == "" || values == "" || key == "method" || key == "methods" {
			return nil, false
		}
		at := slices.IndexFunc(terms, func(t term) bool { return t.key == key })
		if at < 0 {
			at, terms = len(terms), append(terms, term{key: key})
		}
		if t := &terms[at]; negated {
			t.forbidden = append(t.forbidden, strings.Split(values, ",")...)
		} else {
			t.allowed = append(t.allowed, strings.Split(values, ",")...)
		}
	}
	return terms, true
}

func (t term) holds(i *Instance) bool {
	value := i.Params[t.key]
	switch t.key {
	case "host":
		value = i.Address
	case "port":
		value = strconv.Itoa(i.Port)
	case "address":
		value = dubboAddress(i)
	case "protocol":
		value = i.Protocol
	}
	matches := func(pattern string) bool { return value != "" && matchesGlob(pattern, value) }
	isAllowed := len(t.allowed) == 0 || slices.ContainsFunc(t.allowed, matches)
	return isAllowed && !slices.ContainsFunc(t.forbidden, matches)
}

// dubboAddress returns host and port as Dubbo joins them, without brackets.
func dubboAddress(i *Instance) string { return i.Address + ":" + strconv.Itoa(i.Port) }

// matchesGlob reports whether a value matches a pattern, whose last * stands for any text.
func matchesGlob(pattern, value string) bool {
	n := strings.LastIndexByte(pattern, '*')
	if n < 0 {
		return pattern == value
	}
	return strings.HasPrefix(value, pattern[:n]) && strings.HasSuffix(value, pattern[n+1:])
}
