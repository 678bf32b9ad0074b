package recipes

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// yamlRule is a rule in the configuration center of Dubbo 2.7 and 3. Each kind of rule uses one of
// the lists.
type yamlRule struct {
	Enabled    string         `yaml:"enabled"`
	Force      string         `yaml:"force"`
	Configs    []yamlOverride `yaml:"configs"`
	Conditions []any          `yaml:"conditions"`
	Tags       []yamlTag      `yaml:"tags"`
}

// ruleKey is the name of a rule without its kind: an application, or INTERFACE:VERSION:GROUP.
type ruleKey string

// subject returns the application, or the directory of the interface.
func (k ruleKey) subject() string {
	name, _, _ := strings.Cut(string(k), ":")
	return dubboDir(name)
}

// isServiceOf reports whether the key names the interface that an instance provides.
func (k ruleKey) isServiceOf(i *Instance) bool {
	service, rest, _ := strings.Cut(string(k), ":")
	version, group, _ := strings.Cut(rest, ":")
	return dubboDir(i.Service) == dubboDir(service) && i.isProviderOf(version, group)
}

// isApplicationOf reports whether the key names the application of a provider.
func (k ruleKey) isApplicationOf(i *Instance) bool {
	if i.isApplication {
		return i.Service == string(k)
	}
	return i.Protocol != "" && i.Params["application"] == string(k)
}

// parseYAMLRule reads the node KEY.KIND.
func parseYAMLRule(key ruleKey, kind string, data []byte) (*Rule, error) {
	stage, ok := map[string]ruleStage{
		".configurators":    yamlOverrides,
		".tag-router":       tagRouters,
		".condition-router": conditionRouters,
	}[kind]
	if !ok || key.subject() == "" {
		return nil, nil
	}
	var r yamlRule
	if err := r.decode(data); err != nil {
		return nil, err
	}
	steps := r.steps(stage, key)
	if len(steps) == 0 {
		return nil, nil
	}
	apply := func(list []*Instance) {
		for _, step := range steps {
			step(list)
		}
	}
	return &Rule{stage: stage, subject: key.subject(), apply: apply}, nil
}

// decode reads the YAML of a rule, if that is within the limits.
func (r *yamlRule) decode(data []byte) error {
	if len(data) > maxRuleSize {
		return errLargeRule
	}
	var root yaml.Node
	if err := yaml.Unmarshal(data, &root); err != nil {
		return err
	}
	left := maxRuleSize
	if err := checkYAML(&root, &left); err != nil {
		return err
	}
	if err := root.Decode(r); err != nil {
		return fmt.Errorf("%.200s", err) // it has a line for each wrong value
	}
	if len(r.Configs)+len(r.Conditions)+len(r.Tags) > maxRuleParts {
		return errLargeRule
	}
	return nil
}

// checkYAML subtracts the size of a node from left, and returns an error if decoding it would take
// long. The decoder compares all pairs of keys, and makes an error for each pair that is equal.
func checkYAML(n *yaml.Node, left *int) error {
	*left -= 1 + len(n.Value)
	if *left < 0 {
		return errLargeRule
	}
	if n.Alias != nil {
		return checkYAML(n.Alias, left)
	}
	if n.Kind == yaml.MappingNode {
		keys := map[string]bool{}
		for pair := range slices.Chunk(n.Content, 2) {
			keys[pair[0].Value] = true
		}
		if 2*len(keys) < len(n.Content) {
			return fmt.Errorf("line %d: the mapping has a duplicate key", n.Line)
		}
		if len(keys) > maxRuleParts {
			return errLargeRule
		}
	}
	for _, child := range n.Content {
		if err := checkYAML(child, left); err != nil {
			return err
		}
	}
	return nil
}

// steps returns what the parts of the rule do that are for all consumers.
func (r *yamlRule) steps(stage ruleStage, key ruleKey) (all []func([]*Instance)) {
	switch {
	case stage == yamlOverrides:
		for _, o := range r.Configs {
			if matches := o.matcher(key); matches != nil && o.isEnabled(r) {
				all = append(all, override(matches, o.Parameters, false))
			}
		}
	case !javaBool(r.Enabled, true):
	case stage == tagRouters:
		for _, t := range r.Tags {
			matches := func(i *Instance) bool { return key.isApplicationOf(i) && t.matches(i) }
			all = append(all, override(matches, map[string]string{DubboTag: t.Name}, false))
		}
	default:
		for _, c := range r.Conditions {
			text, _ := c.(string) // conditions with several destinations are objects
			step := conditionRouter(text, javaBool(r.Force, false), key.isServiceOf)
			if step != nil {
				all = append(all, step)
			}
		}
	}
	return all
}

// yamlOverride is an element of "configs".
type yamlOverride struct {
	Type              string            `yaml:"type"`
	Enabled           string            `yaml:"enabled"`
	Side              string            `yaml:"side"`
	Addresses         []string          `yaml:"addresses"`
	Applications      []string          `yaml:"applications"`
	Services          []string          `yaml:"services"`
	ProviderAddresses []string          `yaml:"providerAddresses"`
	Parameters        map[string]string `yaml:"parameters"`
	Match             struct {
		ProviderAddress *addressMatch  `yaml:"providerAddress"`
		Address         *addressMatch  `yaml:"address"`
		Others          map[string]any `yaml:",inline"`
	} `yaml:"match"`
}

// isEnabled reports whether the override is switched on. One with a type has its own switch.
func (o *yamlOverride) isEnabled(r *yamlRule) bool {
	if o.Type == "" || o.Type == "general" {
		return javaBool(r.Enabled, true)
	}
	return javaBool(o.Enabled, false)
}

// matcher returns the test for the instances that the override changes, or nil if it is only for
// some consumers or services. Its addresses are those of the side that applies it.
//
// A provider applies the overrides for its side itself, and registers the result with each
// interface. The registration of its application does not show the result.
func (o *yamlOverride) matcher(key ruleKey) func(*Instance) bool {
	hasAll := func(list []string, all string) bool {
		return len(list) == 0 || slices.Contains(list, all)
	}
	isProvider := func(i *Instance) bool {
		isListed := len(o.ProviderAddresses) == 0 || hasAddress(o.ProviderAddresses, i)
		return isListed && o.Match.ProviderAddress.matches(i)
	}
	forAllHosts := hasAll(o.Addresses, anyHost) && o.Match.Address.matchesAll()
	switch {
	case len(o.Match.Others) > 0:
	case o.Side == "consumer" && forAllHosts && hasAll(o.Applications, "*"):
		return func(i *Instance) bool { return key.isServiceOf(i) && isProvider(i) }
	case o.Side == "provider" && hasAll(o.Services, "*"):
		return func(i *Instance) bool {
			isListed := len(o.Addresses) == 0 || hasAddress(o.Addresses, i)
			applies := isListed && o.Match.Address.matches(i) && isProvider(i)
			return i.isApplication && key.isApplicationOf(i) && applies
		}
	}
	return nil
}

// hasAddress reports whether one of the addresses is that of a provider. An address is a host with
// or without a port, a pattern, or a network.
func hasAddress(addresses []string, i *Instance) bool {
	own, anyWithPort := dubboAddress(i), anyHost+":"+strconv.Itoa(i.Port)
	return slices.ContainsFunc(addresses, func(a string) bool {
		switch a {
		case anyHost, anyHost + ":*", anyWithPort:
			return true
		}
		if strings.Contains(a, "/") {
			network, _ := netip.ParsePrefix(a) // an invalid one contains nothing
			ip, _ := netip.ParseAddr(i.Address)
			return network.Contains(ip)
		}
		return matchesGlob(a, i.Address) || matchesGlob(a, own)
	})
}

// addressMatch selects addresses. If it is nil, it selects all.
type addressMatch struct {
	Exact    string `yaml:"exact"`
	Wildcard string `yaml:"wildcard"`
	Network  string `yaml:"cird"` // Dubbo spells it so
}

func (m *addressMatch) matchesAll() bool {
	return m == nil || m.Wildcard == "*" || m.Wildcard == anyHost
}

func (m *addressMatch) matches(i *Instance) bool {
	return m.matchesAll() || hasAddress([]string{m.Exact, m.Wildcard, m.Network}, i)
}

// yamlTag is an element of "tags". It gives a tag to providers, by address or by parameters.
type yamlTag struct {
	Name      string   `yaml:"name"`
	Addresses []string `yaml:"addresses"`
	Match     []struct {
		Key   string      `yaml:"key"`
		Value stringMatch `yaml:"value"`
	} `yaml:"match"`
}

func (t *yamlTag) matches(i *Instance) bool {
	if len(t.Addresses) > 0 {
		return hasAddress(t.Addresses, i)
	}
	for _, m := range t.Match {
		if !m.Value.matches(i.Params[m.Key]) {
			return false
		}
	}
	return len(t.Match) > 0
}

// stringMatch selects values of a parameter, with one of its fields.
type stringMatch struct {
	Exact    string       `yaml:"exact"`
	Prefix   string       `yaml:"prefix"`
	Regex    *wholeRegexp `yaml:"regex"`
	Wildcard string       `yaml:"wildcard"`
	Empty    *string      `yaml:"empty"`
	NotEmpty *string      `yaml:"noempty"`
}

func (m *stringMatch) matches(value string) bool {
	switch {
	case value == "":
		return m.Empty != nil
	case m.Prefix != "":
		return strings.HasPrefix(value, m.Prefix)
	case m.Regex != nil:
		return len(value) <= maxRegexpSize && m.Regex.compiled.MatchString(value)
	}
	return value == m.Exact || value == m.Wildcard || m.Wildcard == "*" || m.NotEmpty != nil
}

// wholeRegexp is a regular expression that must match a whole value, as in Java.
type wholeRegexp struct{ compiled *regexp.Regexp }

func (r *wholeRegexp) UnmarshalYAML(n *yaml.Node) (err error) {
	var text string
	if err := n.Decode(&text); err != nil {
		return err
	}
	parsed, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return err
	}
	if regexpSize(parsed) > maxRegexpSize {
		return errors.New("the regular expression is too large")
	}
	r.compiled, err = regexp.Compile("^(?:" + text + ")$")
	return err
}

// maxRegexpSize limits regular expressions and the values that they match. Matching takes time in
// proportion to both.
const maxRegexpSize = 512

// regexpSize estimates the size of an expression with its repetitions written out.
func regexpSize(r *syntax.Regexp) int {
	size := max(1, len(r.Rune))
	for _, sub := range r.Sub {
		size += regexpSize(sub)
	}
	return size * max(1, r.Min, r.Max)
}
