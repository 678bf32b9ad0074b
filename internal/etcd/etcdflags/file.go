package etcdflags

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"zebu/conf"
)

// sections maps the sections of a configuration file to the prefix of their flags.
var sections = map[string]string{
	"client-transport-security": "",
	"peer-transport-security":   "peer-",
	"discovery-config":          "discovery-",
	"socket-options":            "socket-",
}

// fileNames has the keys whose flags have other names.
var fileNames = map[string]string{
	"allowed-hostname":      "client-cert-allowed-hostname",
	"allowed-cn":            "client-cert-allowed-cn",
	"peer-allowed-hostname": "peer-cert-allowed-hostname",
	"peer-allowed-cn":       "peer-cert-allowed-cn",
}

// readFile reads a configuration file in YAML or JSON.
func (v *values) readFile(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var root yaml.Node
	if err := yaml.Unmarshal(data, &root); err != nil {
		return err
	}
	return v.readSection(path, "", &root, sections)
}

func (v *values) readSection(path, prefix string, n *yaml.Node, inner map[string]string) error {
	var keys map[string]yaml.Node
	if err := n.Decode(&keys); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		node := keys[key]
		if prefix, ok := inner[key]; ok {
			if err := v.readSection(path, prefix, &node, nil); err != nil {
				return err
			}
			continue
		}
		name := prefix + key
		if other, ok := fileNames[name]; ok {
			name = other
		}
		source := conf.Source{Kind: conf.FromFile, File: path, Line: node.Line}
		e, known := entries[name]
		if !known {
			v.warn(source, key, "is not a setting of etcd 3.6")
			continue
		}
		value, err := flagValue(&node, e.kind)
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		if value != "" {
			v.set(e, value, source)
		}
	}
	return nil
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
	err = n.Decode(&value)
	if k == duration && n.ShortTag() == "!!int" {
		value += "ns"
	}
	return value, err
}
