package shell

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// Examples of an export, for error messages.
const (
	sampleJSON = `{"root": "/app", "nodes": [{"path": "/", "data": "hello"}, {"path": "/bin", "base64": "AAH/"}]}`
	sampleYAML = `{root: /app, nodes: [{path: /, data: hello}, {path: /bin, base64: AAH/}]}`
)

// formatError reports that the structure of a file is not that of an export. The message has an
// example, in JSON if json is set.
type formatError struct {
	text string
	json bool
}

func (e *formatError) Error() string {
	sample := sampleYAML
	if e.json {
		sample = sampleJSON
	}
	return e.text + "\nAn export looks like this: " + sample +
		"\nPaths are relative to root. 'export PATH FILE' writes such a file."
}

func formatErrorf(n *yaml.Node, format string, args ...any) error {
	return &formatError{text: fmt.Sprintf("line %d: ", n.Line) + fmt.Sprintf(format, args...)}
}

func lineError(line int, format string, args ...any) error {
	return fmt.Errorf("line %d: %s", line, fmt.Sprintf(format, args...))
}

// parse parses JSON or YAML. It does not use the YAML parser for JSON, because YAML has no
// surrogate pairs and forbids some characters that JSON allows.
func parse(text []byte) (*yaml.Node, error) {
	if at := invalidUTF8(text); at >= 0 {
		return nil, lineError(lineAt(text, at), "the text is not valid UTF-8")
	}
	start := bytes.TrimLeft(text, " \t\r\n")
	if len(start) == 0 {
		return nil, &formatError{text: "it is empty"}
	}
	if start[0] != '{' && start[0] != '[' {
		return parseYAML(text)
	}
	tree, jsonErr := parseJSON(text)
	var syntax *json.SyntaxError
	if !errors.As(jsonErr, &syntax) {
		return tree, jsonErr
	}
	// The text may still be YAML, which also has braces, but allows comments and a comma at the end
	// of a list. However, YAML reads a line break in a string as a space, and JSON forbids it. What
	// the author meant is then unclear, so that is an error.
	at := min(max(int(syntax.Offset)-1, 0), len(text)-1) // the first byte that is not JSON
	if text[at] == '\n' || text[at] == '\r' {
		return nil, lineError(lineAt(text, at), `a line break in a string must be written as \n`)
	}
	tree, err := parseYAML(text)
	if err != nil {
		return nil, lineError(lineAt(text, at), "%v", syntax)
	}
	return tree, nil
}

// invalidUTF8 returns the offset of the first byte that is not valid UTF-8, or -1.
func invalidUTF8(text []byte) int {
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && n == 1 {
			return i
		}
		i += n
	}
	return -1
}

func lineAt(text []byte, offset int) int { return bytes.Count(text[:offset], []byte("\n")) + 1 }

func parseYAML(text []byte) (*yaml.Node, error) {
	d := yaml.NewDecoder(bytes.NewReader(text))
	var tree, more yaml.Node
	err := d.Decode(&tree)
	if err == nil {
		if err = d.Decode(&more); err == nil {
			return nil, lineError(more.Line, "an export must have only one document")
		}
	}
	switch {
	case errors.Is(err, io.EOF) && tree.IsZero():
		return nil, &formatError{text: "it is empty"}
	case errors.Is(err, io.EOF):
		return &tree, nil
	}
	return nil, plainError(err)
}

// plainError rewrites an error of the YAML library in the style of the other errors in this file.
func plainError(err error) error {
	var values *yaml.TypeError
	if !errors.As(err, &values) {
		return errors.New(strings.TrimPrefix(err.Error(), "yaml: "))
	}
	text := values.Errors[0]
	if line, _, found := strings.Cut(text, "cannot "); found { // the rest names Go types
		text = line + "unexpected value"
	}
	return errors.New(text)
}

// parseJSON parses JSON into the same tree that the YAML library returns, but without a document
// node.
func parseJSON(text []byte) (*yaml.Node, error) {
	var all json.RawMessage
	// This checks the whole syntax and the nesting depth.
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, err
	}
	if at := halfSurrogate(text); at >= 0 {
		return nil, lineError(lineAt(text, at),
			`%s is half of a surrogate pair: the other \u escape is missing`, text[at:at+6])
	}
	p := jsonParser{text: text, decoder: json.NewDecoder(bytes.NewReader(text)), line: 1}
	p.decoder.UseNumber()
	return p.value()
}

// halfSurrogate returns the offset of the first \u escape that is only half of a surrogate pair, or
// -1.
func halfSurrogate(text []byte) int {
	unit := func(at int) rune {
		if at+6 > len(text) || text[at] != '\\' || text[at+1] != 'u' {
			return 0
		}
		n, err := strconv.ParseUint(string(text[at+2:at+6]), 16, 16)
		if err != nil {
			return 0
		}
		return rune(n)
	}
	for at := 0; at < len(text); at++ {
		if text[at] != '\\' {
			continue
		}
		if r := unit(at); utf16.IsSurrogate(r) {
			if utf16.DecodeRune(r, unit(at+6)) == utf8.RuneError {
				return at
			}
			at += 6
		}
		at++ // skip the escaped character
	}
	return -1
}

type jsonParser struct {
	text    []byte
	decoder *json.Decoder
	offset  int // line is the line number at this offset
	line    int
}

func (p *jsonParser) value() (*yaml.Node, error) {
	token, err := p.decoder.Token()
	if err != nil {
		return nil, err
	}
	end := int(p.decoder.InputOffset())
	p.line += bytes.Count(p.text[p.offset:end], []byte("\n"))
	p.offset = end
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: p.line}
	switch token := token.(type) {
	case nil:
		n.Tag, n.Value = "!!null", "null"
	case string:
		n.Tag, n.Style, n.Value = "!!str", yaml.DoubleQuotedStyle, token
	case json.Delim:
		n.Kind, n.Tag = yaml.SequenceNode, "!!seq"
		if token == '{' {
			n.Kind, n.Tag = yaml.MappingNode, "!!map"
		}
		for p.decoder.More() {
			below, err := p.value()
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, below)
		}
		_, err = p.decoder.Token()
	default: // a number or a boolean
		n.Value = fmt.Sprint(token)
	}
	return n, err
}

// The keys of an export, of its nodes and of their ACL entries. Required keys come first.
var (
	exportKeys = []string{"root", "nodes"}
	nodeKeys   = []string{"path", "data", "base64", "acl", "defaultAcl", "counter", "ephemeral"}
	aclKeys    = []string{"scheme", "perms", "id", "base64"}
)

// checkExport returns an error if the structure of a file is not that of an export.
func checkExport(tree *yaml.Node) error {
	isJSON := tree.Kind != yaml.DocumentNode // parseJSON returns no document node
	if !isJSON {
		tree = tree.Content[0]
	}
	err := checkRoot(tree)
	var formatErr *formatError
	if errors.As(err, &formatErr) {
		formatErr.json = isJSON
	}
	return err
}

func checkRoot(tree *yaml.Node) error {
	fields, err := fieldsOf(tree, "the file", exportKeys, 2)
	if err != nil {
		return err
	}
	if err := checkText(fields, "root"); err != nil {
		return err
	}
	return checkList(fields["nodes"], "nodes", func(n *yaml.Node) error {
		fields, err := fieldsOf(n, "a node", nodeKeys, 1)
		if err != nil {
			return err
		}
		if err := checkText(fields, "path", "data", "base64", "counter", "ephemeral"); err != nil {
			return err
		}
		return errors.Join(checkACL(fields, "acl"), checkACL(fields, "defaultAcl"))
	})
}

func checkACL(node map[string]*yaml.Node, key string) error {
	if node[key] == nil || node[key].ShortTag() == "!!null" {
		return nil
	}
	return checkList(node[key], key, func(n *yaml.Node) error {
		fields, err := fieldsOf(n, "an ACL entry", aclKeys, 2)
		if err != nil {
			return err
		}
		if perms := fields["perms"]; perms != nil && perms.ShortTag() == "!!null" {
			return formatErrorf(perms, "perms is empty, but must be text")
		}
		return checkText(fields, aclKeys...)
	})
}

// fieldsOf returns the values of an object by key. The object must have keys[:required], and may
// have the other keys.
func fieldsOf(
	n *yaml.Node, what string, keys []string, required int,
) (map[string]*yaml.Node, error) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if n.Kind != yaml.MappingNode {
		return nil, formatErrorf(n, "%s is %s, but must be an object with %s",
			what, kindOf(n), listOf(keys))
	}
	fields := map[string]*yaml.Node{}
	merged := false
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		if value.Kind == yaml.AliasNode {
			value = value.Alias
		}
		if key.ShortTag() == "!!merge" {
			merged = true
			continue
		}
		if !slices.Contains(keys, key.Value) {
			return nil, formatErrorf(key, "%s has %q, but can have only %s",
				what, key.Value, listOf(keys))
		}
		fields[key.Value] = value
	}
	for _, key := range keys[:required] {
		if fields[key] == nil && !merged {
			return nil, formatErrorf(n, "%s has no %q", what, key)
		}
	}
	return fields, nil
}

// listOf joins words with commas and "and".
func listOf(words []string) string {
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " and " + words[last]
}

func checkText(fields map[string]*yaml.Node, keys ...string) error {
	for _, key := range keys {
		if n := fields[key]; n != nil && n.Kind != yaml.ScalarNode {
			return formatErrorf(n, "%s is %s, but must be text", key, kindOf(n))
		}
	}
	return nil
}

func checkList(n *yaml.Node, name string, check func(*yaml.Node) error) error {
	if n == nil { // a merge key may supply the list
		return nil
	}
	if n.Kind != yaml.SequenceNode {
		return formatErrorf(n, "%s is %s, but must be a list", name, kindOf(n))
	}
	for _, below := range n.Content {
		if err := check(below); err != nil {
			return err
		}
	}
	return nil
}

// kindOf describes the type of a value for error messages.
func kindOf(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "an object"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case n.ShortTag() == "!!null":
		return "empty"
	}
	return "a single value"
}
