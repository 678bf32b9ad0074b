package etcdflags

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"zebu/conf"
	"zebu/internal/text/textfile"
)

// etcd converts its file to JSON, and decodes that. So the case of a key does not matter, the last
// of two equal keys counts, and a whole number can have any form that YAML has for numbers.

// sections maps the sections of a configuration file to the prefix of their flags. The name of an
// inner section begins with the prefix of the outer one.
var sections = map[string]string{
	"client-transport-security": "",
	"peer-transport-security":   "peer-",
	"discovery-config":          "discovery-",
	"discovery-client":          "discovery-",
	"socket-options":            "socket-",
}

// fileNames has the keys whose flags have other names. An empty name means that there is no flag.
var fileNames = map[string]string{
	"allowed-hostname":                       "client-cert-allowed-hostname",
	"allowed-cn":                             "client-cert-allowed-cn",
	"peer-allowed-hostname":                  "peer-cert-allowed-hostname",
	"peer-allowed-cn":                        "peer-cert-allowed-cn",
	"experimental-snapshot-catch-up-entries": "snapshot-catchup-entries",
	"version":                                "",
	"config-file":                            "",
}

// maxSectionDepth ends the reading of a section that contains itself through an alias.
const maxSectionDepth = 2

// readFile reads a configuration file in YAML or JSON.
func (v *values) readFile(path string) error {
	data, err := textfile.ReadBytes(path)
	if err != nil {
		return err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(data, &document); err != nil || len(document.Content) == 0 {
		return err
	}
	return v.readSection(path, "", document.Content[0], 0)
}

// readSection reads inner sections last, because etcd reads their settings only there.
func (v *values) readSection(path, prefix string, n *yaml.Node, depth int) error {
	keys := map[string]*yaml.Node{}
	if err := collectKeys(keys, n, map[*yaml.Node]bool{}); err != nil {
		return err
	}
	var inner []string
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if _, ok := sections[prefix+key]; ok && depth < maxSectionDepth {
			inner = append(inner, key)
		} else if err := v.readKey(path, prefix, key, keys[key]); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	for _, key := range inner {
		if err := v.readSection(path, sections[prefix+key], keys[key], depth+1); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

// collectKeys adds the keys of a mapping that keys does not have yet, and then those that it merges
// with "<<".
func collectKeys(keys map[string]*yaml.Node, n *yaml.Node, seen map[*yaml.Node]bool) error {
	n = resolve(n)
	if seen[n] || n.ShortTag() == "!!null" {
		return nil
	}
	seen[n] = true
	if n.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: expected settings such as 'name: value'", n.Line)
	}
	var merged []*yaml.Node
	for i := len(n.Content) - 2; i >= 0; i -= 2 {
		key, value := resolve(n.Content[i]), resolve(n.Content[i+1])
		switch name := strings.ToLower(key.Value); {
		case key.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		case key.ShortTag() == "!!merge":
			merged = append(merged, value)
		case keys[name] == nil:
			keys[name] = value
		}
	}
	for _, other := range merged {
		if err := collectKeys(keys, other, seen); err != nil {
			return err
		}
	}
	return nil
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func (v *values) readKey(path, prefix, key string, n *yaml.Node) error {
	name := prefix + key
	if other, ok := fileNames[name]; ok {
		name = other
	}
	source := conf.Source{Kind: conf.FromFile, File: path, Line: n.Line}
	e, known := entries[name]
	if !known || e.kind == obsolete {
		v.warn(source, key, "is not a setting of etcd 3.6")
		return nil
	}
	value, err := flagValue(n, e.kind)
	if err == nil && value != "" {
		v.set(e, value, source)
	}
	return err
}

// flagValue returns a value of the file in the form of a flag.
func flagValue(n *yaml.Node, k kind) (value string, err error) {
	var list []string
	if n.Decode(&list) == nil {
		return strings.Join(list, ","), nil
	}
	var b bool
	if k == boolean && n.Decode(&b) == nil {
		return strconv.FormatBool(b), nil
	}
	digits, isNumber := decimal(n)
	switch {
	case isNumber && k == duration:
		return digits + "ns", nil
	case isNumber && (k == number || k == signed || k == retention):
		return digits, nil
	}
	err = n.Decode(&value)
	return value, err
}

// decimal returns a number without an exponent, a prefix or underscores.
func decimal(n *yaml.Node) (digits string, isNumber bool) {
	var value any
	if n.Decode(&value) != nil {
		return "", false
	}
	switch value := value.(type) {
	case int, int64, uint64:
		return fmt.Sprint(value), true
	case float64:
		return strconv.FormatFloat(value, 'f', -1, 64), true
	}
	return "", false
}
