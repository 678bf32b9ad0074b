package shell

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/treecopy"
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
	// DefaultACL is set only if an import creates the node.
	DefaultACL []aclJSON `json:"defaultAcl,omitempty" yaml:"defaultAcl,omitempty"`
	Counter    int32     `json:"counter,omitempty" yaml:"counter,omitempty"`
	Ephemeral  bool      `json:"ephemeral,omitempty" yaml:"ephemeral,omitempty"`
}

// exportNode converts a node for an export.
func exportNode(path string, from treecopy.Node) fileNode {
	var v nodeJSON
	v.setData(from.Data)
	n := fileNode{Path: path, Data: v.Data, Base64: v.Base64, ACL: aclsOf(from.ACL)}
	n.Counter, n.Ephemeral = from.Counter, from.Ephemeral
	if from.DefaultACL {
		n.ACL, n.DefaultACL = nil, n.ACL
	}
	return n
}

// encode returns an export in format "json" or "yaml".
func encode(doc exportFile, format string) ([]byte, error) {
	if format == "yaml" {
		return encodeYAML(doc)
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(doc)
	return b.Bytes(), err
}

// yamlChunk is the number of nodes that are encoded together. The YAML library keeps a whole
// document in memory several times.
const yamlChunk = 64

func encodeYAML(doc exportFile) ([]byte, error) {
	root := []*yaml.Node{textNode("root"), textNode(doc.Root)}
	if len(doc.Nodes) == 0 {
		root = append(root, textNode("nodes"), &yaml.Node{Kind: yaml.SequenceNode})
	}
	text, err := marshalYAML(root...)
	if err != nil || len(doc.Nodes) == 0 {
		return text, err
	}
	const head = "nodes:\n"
	parts := [][]byte{text, []byte(head)}
	for chunk := range slices.Chunk(doc.Nodes, yamlChunk) {
		list := &yaml.Node{Kind: yaml.SequenceNode}
		for _, n := range chunk {
			list.Content = append(list.Content, n.tree())
		}
		if text, err = marshalYAML(textNode("nodes"), list); err != nil {
			return nil, err
		}
		parts = append(parts, bytes.Clone(text[len(head):]))
	}
	return bytes.Join(parts, nil), nil
}

func marshalYAML(keysAndValues ...*yaml.Node) ([]byte, error) {
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	err := errors.Join(e.Encode(mappingNode(keysAndValues...)), e.Close())
	return b.Bytes(), err
}

// tree returns n as YAML nodes. [textNode] quotes the strings so that every YAML library reads them
// back unchanged.
func (n fileNode) tree() *yaml.Node {
	fields := []*yaml.Node{textNode("path"), textNode(n.Path)}
	add := func(key string, value *yaml.Node) { fields = append(fields, textNode(key), value) }
	if n.Data != nil {
		add("data", textNode(*n.Data))
	}
	if n.Base64 != nil {
		add("base64", textNode(*n.Base64))
	}
	if len(n.ACL) > 0 {
		add("acl", aclTree(n.ACL))
	}
	if len(n.DefaultACL) > 0 {
		add("defaultAcl", aclTree(n.DefaultACL))
	}
	if n.Counter > 0 {
		add("counter", &yaml.Node{Kind: yaml.ScalarNode, Value: strconv.Itoa(int(n.Counter))})
	}
	if n.Ephemeral {
		add("ephemeral", &yaml.Node{Kind: yaml.ScalarNode, Value: "true"})
	}
	return mappingNode(fields...)
}

func aclTree(acl []aclJSON) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, a := range acl {
		entry := []*yaml.Node{textNode("scheme"), textNode(a.Scheme), textNode("id"), textNode(a.ID)}
		if a.Base64 != "" {
			entry = append(entry, textNode("base64"), textNode(a.Base64))
		}
		entry = append(entry, textNode("perms"), textNode(a.Perms))
		list.Content = append(list.Content, mappingNode(entry...))
	}
	return list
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
func decode(text []byte) (exportFile, treecopy.Tree, error) {
	var doc exportFile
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
	nodes := make(treecopy.Tree, len(doc.Nodes))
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

func (n fileNode) content() (treecopy.Node, error) {
	c := treecopy.Node{Counter: n.Counter, Ephemeral: n.Ephemeral, DefaultACL: n.DefaultACL != nil}
	acl := n.ACL
	if c.DefaultACL {
		acl = n.DefaultACL
	}
	switch {
	case n.Counter < 0:
		return c, errors.New("counter must not be negative")
	case n.ACL != nil && n.DefaultACL != nil:
		return c, errors.New("acl and defaultAcl cannot be used together")
	case acl != nil && len(acl) == 0:
		return c, errors.New("an ACL must have at least one entry")
	case n.Data != nil && n.Base64 != nil:
		return c, errors.New("data and base64 cannot be used together")
	case n.Data != nil:
		c.Data = []byte(*n.Data)
	case n.Base64 != nil:
		data, err := base64.StdEncoding.DecodeString(*n.Base64)
		if err != nil {
			return c, err
		}
		c.Data = data
	}
	for _, a := range acl {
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
		c.ACL = append(c.ACL, proto.ACL{Perms: perms, ID: proto.ID{Scheme: a.Scheme, ID: id}})
	}
	return c, nil
}
