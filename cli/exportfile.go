package cli

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"zebu/internal/client"
	"zebu/internal/sys/textfile"
	"zebu/proto"
)

// exportFile is an exported subtree. The paths of its nodes are relative to Root.
type exportFile struct {
	Root  string     `json:"root" yaml:"root"`
	Nodes []fileNode `json:"nodes" yaml:"nodes"`
}

// fileNode is a node of an export. Its data is in Data if it is text, and otherwise in Base64.
// Both are nil if the node's data is null.
type fileNode struct {
	Path   string    `json:"path" yaml:"path"`
	Data   *string   `json:"data,omitempty" yaml:"data,omitempty"`
	Base64 *string   `json:"base64,omitempty" yaml:"base64,omitempty"`
	ACL    []aclJSON `json:"acl,omitempty" yaml:"acl,omitempty"`
}

// exportNode converts a node for an export.
func exportNode(path string, c content, acl bool) fileNode {
	var v nodeJSON
	v.setData(c.data)
	n := fileNode{Path: path, Data: v.Data, Base64: v.Base64}
	if acl {
		n.ACL = aclsOf(c.acl)
	}
	return n
}

// encode returns an export in format "json" or "yaml".
func encode(doc exportFile, format string) ([]byte, error) {
	var b bytes.Buffer
	if format == "yaml" {
		e := yaml.NewEncoder(&b)
		e.SetIndent(2)
		err := errors.Join(e.Encode(doc.tree()), e.Close())
		return b.Bytes(), err
	}
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(doc)
	return b.Bytes(), err
}

// tree returns the export as YAML nodes. [textNode] quotes the strings so that every YAML library
// reads them back unchanged.
func (f exportFile) tree() *yaml.Node {
	nodes := &yaml.Node{Kind: yaml.SequenceNode}
	for _, n := range f.Nodes {
		fields := []*yaml.Node{textNode("path"), textNode(n.Path)}
		if n.Data != nil {
			fields = append(fields, textNode("data"), textNode(*n.Data))
		}
		if n.Base64 != nil {
			fields = append(fields, textNode("base64"), textNode(*n.Base64))
		}
		acl := &yaml.Node{Kind: yaml.SequenceNode}
		for _, a := range n.ACL {
			entry := []*yaml.Node{
				textNode("scheme"),
				textNode(a.Scheme),
				textNode("id"),
				textNode(a.ID),
			}
			if a.Base64 != "" {
				entry = append(entry, textNode("base64"), textNode(a.Base64))
			}
			acl.Content = append(acl.Content,
				mappingNode(append(entry, textNode("perms"), textNode(a.Perms))...))
		}
		if len(acl.Content) > 0 {
			fields = append(fields, textNode("acl"), acl)
		}
		nodes.Content = append(nodes.Content, mappingNode(fields...))
	}
	return mappingNode(textNode("root"), textNode(f.Root), textNode("nodes"), nodes)
}

func mappingNode(keysAndValues ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Content: keysAndValues}
}

func textNode(s string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}
	switch {
	case isBlock(s):
		n.Style = yaml.LiteralStyle
	case !isLine(s) || otherInYAML11.MatchString(s):
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

// otherInYAML11 matches text that is a string in YAML 1.2, but a boolean, a number or a default
// value (=) in YAML 1.1.
var otherInYAML11 = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|=|[-+]?[0-9][0-9_:]*(\.[0-9_]*)?)$`)

// isLine reports whether YAML can write s on one line without escapes.
func isLine(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r != ' ' && !unicode.IsPrint(r) })
}

// isBlock reports whether s can be written as a literal block, which keeps several lines readable.
// Every YAML library must read the block back unchanged, even after an editor has removed spaces at
// the ends of lines and empty lines at the end of the file.
func isBlock(s string) bool {
	lines := strings.Split(strings.TrimSuffix(s, "\n"), "\n")
	if !strings.Contains(s, "\n") || lines[0] == "" || lines[0][0] == ' ' || lines[0][0] == '\t' ||
		lines[len(lines)-1] == "" {
		return false
	}
	for _, line := range lines {
		if !isLine(strings.ReplaceAll(line, "\t", "")) || strings.TrimRight(line, " \t") != line {
			return false
		}
	}
	return true
}

// decode parses an export in JSON or YAML. It also returns the contents of the nodes by their
// relative paths.
func decode(text []byte) (exportFile, map[string]content, error) {
	var doc exportFile
	text, err := textfile.Decode(text)
	if err != nil {
		return doc, nil, err
	}
	tree, err := parse(text)
	if err == nil {
		err = checkExport(tree)
	}
	if err != nil {
		return doc, nil, err
	}
	if err := tree.Decode(&doc); err != nil {
		return doc, nil, plainError(err)
	}
	if err := client.CheckPath(doc.Root); err != nil {
		return doc, nil, fmt.Errorf("root: %w", err)
	}
	nodes := make(map[string]content, len(doc.Nodes))
	for i, n := range doc.Nodes {
		if err := client.CheckPath(n.Path); err != nil {
			return doc, nil, fmt.Errorf("node %d: %w", i+1, err)
		}
		if _, twice := nodes[n.Path]; twice {
			return doc, nil, fmt.Errorf("%s occurs twice", n.Path)
		}
		c, err := n.content()
		if err != nil {
			return doc, nil, fmt.Errorf("%s: %w", n.Path, err)
		}
		nodes[n.Path] = c
	}
	return doc, nodes, nil
}

func (n fileNode) content() (content, error) {
	var c content
	switch {
	case n.Data != nil && n.Base64 != nil:
		return c, errors.New("data and base64 cannot be used together")
	case n.Data != nil:
		c.data = []byte(*n.Data)
	case n.Base64 != nil:
		data, err := base64.StdEncoding.DecodeString(*n.Base64)
		if err != nil {
			return c, err
		}
		c.data = data
	}
	for _, a := range n.ACL {
		perms, err := parsePerms(a.Perms)
		if err != nil {
			return c, err
		}
		id := a.ID
		if a.Base64 != "" {
			exact, err := base64.StdEncoding.DecodeString(a.Base64)
			if err != nil {
				return c, fmt.Errorf("acl: %w", err)
			}
			id = string(exact)
		}
		c.acl = append(c.acl, proto.ACL{Perms: perms, ID: proto.ID{Scheme: a.Scheme, ID: id}})
	}
	return c, nil
}
