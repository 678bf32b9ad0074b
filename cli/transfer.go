package cli

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"zebu/internal/client"
	"zebu/internal/sys/vfs"
	"zebu/proto"
)

var transferCommands = []command{
	{
		name:      "export",
		args:      "path [file]",
		help:      "write a subtree as JSON or YAML",
		min:       1,
		extension: true,
		run:       export,
		flags: []flag{
			{"format", "json|yaml",
				"file format (default: from the file extension, otherwise JSON)"},
			{"a", "", "include ACLs"},
			{"e", "", "include ephemeral nodes"},
		},
	},
	{
		name:      "import",
		args:      "file [path]",
		help:      "create and update nodes from an export",
		min:       1,
		extension: true,
		run:       importTree,
		flags: []flag{
			dryRunFlag,
			{"d", "", "delete nodes that are not in the file"},
		},
	},
	{
		name:      "diff",
		args:      "path [path2]",
		help:      "compare two subtrees, or a subtree with an export",
		min:       1,
		extension: true,
		run:       diff,
		flags: []flag{
			{"f", "file", "compare with an export"},
			{"server", "host:port,…", "compare with a subtree on another server"},
			{"a", "", "also compare ACLs"},
		},
	},
}

// content is what export, import and diff read of a node.
type content struct {
	data      []byte
	acl       []proto.ACL // nil if the ACL is not compared
	ephemeral bool
}

// readLimit is the number of nodes that are read concurrently.
const readLimit = 128

// readSubtree reads a node and everything below it, and returns the nodes by relative path. It
// leaves out ZooKeeper's own nodes. It also leaves out ephemeral nodes, which belong to their
// sessions, unless ephemerals is set.
func readSubtree(
	ctx context.Context, c *client.Client, root string, acl, ephemerals bool,
) (map[string]content, error) {
	nodes := map[string]content{}
	for level := []string{root}; len(level) > 0; {
		found := make([]*node, len(level))
		group, gctx := errgroup.WithContext(ctx)
		group.SetLimit(readLimit)
		for i, path := range level {
			group.Go(func() (err error) {
				found[i], err = fetchContent(gctx, c, path, acl)
				if isNoNode(err) && path != root { // deleted after its parent was read
					return nil
				}
				return withPath(path, err)
			})
		}
		if err := group.Wait(); err != nil {
			return nil, err
		}
		level = level[:0:0]
		for _, n := range found {
			if n == nil || (n.path != root && isSystemPath(c.Root(), n.path)) {
				continue
			}
			if ephemeral := n.stat.EphemeralOwner != 0; !ephemeral || ephemerals {
				nodes[relative(root, n.path)] = content{n.data, n.acl, ephemeral}
			}
			for _, name := range n.children {
				level = append(level, client.Join(n.path, name))
			}
		}
	}
	return nodes, nil
}

func fetchContent(ctx context.Context, c *client.Client, path string, acl bool) (*node, error) {
	n := &node{path: path}
	var aclErr error
	var reading sync.WaitGroup
	if acl {
		reading.Go(func() { n.acl, _, aclErr = c.ACL(ctx, path) })
	}
	var err error
	n.data, n.stat, err = c.Get(ctx, path, false)
	if err == nil && n.stat.NumChildren > 0 {
		n.children, _, err = c.Children(ctx, path, false)
	}
	reading.Wait()
	if err = cmp.Or(err, aclErr); err != nil {
		return nil, err
	}
	return n, nil
}

// relative returns path relative to root, and "/" for root itself.
func relative(root, path string) string {
	if path == root {
		return "/"
	}
	return path[len(strings.TrimSuffix(root, "/")):]
}

// absolute is the reverse of relative.
func absolute(root, path string) string {
	if path == "/" {
		return root
	}
	return strings.TrimSuffix(root, "/") + path
}

// pathsByDepth returns the paths, with parents before their children.
func pathsByDepth(nodes map[string]content) []string {
	paths := make([]string, 0, len(nodes))
	for p := range nodes {
		paths = append(paths, p)
	}
	slices.SortFunc(paths, func(a, b string) int {
		return cmp.Or(cmp.Compare(pathDepth(a), pathDepth(b)), cmp.Compare(a, b))
	})
	return paths
}

func pathDepth(path string) int {
	if path == "/" {
		return 0
	}
	return strings.Count(path, "/")
}

func export(ctx context.Context, c *call) error {
	format := c.flags["format"]
	if format == "" && len(c.args) > 1 {
		format = formatOf(c.args[1])
	}
	if format == "" {
		format = "json"
	}
	if format != "json" && format != "yaml" {
		return &usageError{"-format " + format + ": expected json or yaml"}
	}
	root := c.args[0]
	nodes, err := readSubtree(ctx, c.zk, root, c.has("a"), c.has("e"))
	if err != nil {
		return err
	}
	doc := exportFile{Root: root, Nodes: make([]fileNode, 0, len(nodes))}
	paths := pathsByDepth(nodes)
	slices.Sort(paths)
	for _, p := range paths {
		doc.Nodes = append(doc.Nodes, exportNode(p, nodes[p], c.has("a")))
	}
	if n := countMasked(nodes); n > 0 && c.has("a") {
		c.printInfo("%s a password hash that the server does not show to you. The export has an x "+
			"instead. To export the hash, first use addauth to add an identity with admin "+
			"permission.", formatCount(n, "ACL has", "ACLs have"))
	}
	text, err := encode(doc, format)
	if err != nil {
		return err
	}
	if len(c.args) < 2 || c.args[1] == "-" {
		_, err := c.out.Write(text)
		return err
	}
	if err := vfs.WriteFile(c.args[1], text, 0o600); err != nil { // data may be secret
		return err
	}
	if c.json {
		return c.emit(map[string]any{"path": root, "file": c.args[1], "nodes": len(doc.Nodes)}, "")
	}
	c.printInfo("Wrote %d nodes to %s", len(doc.Nodes), c.args[1])
	return nil
}

// countMasked counts the nodes whose ACL has a password hash that the server has replaced with "x".
func countMasked(nodes map[string]content) (n int) {
	for _, c := range nodes {
		if client.IsMasked(c.acl) {
			n++
		}
	}
	return n
}

// formatCount returns n with the matching word.
func formatCount(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}

// formatOf returns the format that the name of a file implies, or "".
func formatOf(file string) string {
	switch filepath.Ext(file) {
	case ".yaml", ".yml":
		return "yaml"
	case ".json":
		return "json"
	}
	return ""
}

// readExportFile reads an export from a file, or from the input if file is "-".
func (c *call) readExportFile(file string) (exportFile, map[string]content, error) {
	text, err := c.readFile(file, func(r io.Reader) ([]byte, error) {
		return readExportText(r, inputName(file))
	})
	if err != nil {
		return exportFile{}, nil, err
	}
	doc, nodes, err := decode(text)
	if err != nil {
		return doc, nil, &usageError{fmt.Sprintf("%s is not an export: %v", inputName(file), err)}
	}
	return doc, nodes, nil
}

// sameContent reports whether two nodes are equal. It compares their ACLs only if both are known.
func sameContent(a, b content) bool {
	return sameData(a.data, b.data) && (a.acl == nil || b.acl == nil || sameACL(a.acl, b.acl))
}

// sameData compares data. Null differs from empty data.
func sameData(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

// difference is a line that diff prints, and a step of an import.
type difference struct {
	Change string `json:"change"` // added, removed or changed, from the first subtree to the second
	Path   string `json:"path"`
}

func (d difference) text() string {
	signs := map[string]string{"added": "+ ", "removed": "- ", "changed": "~ "}
	return signs[d.Change] + d.Path + "\n"
}

// differences returns the steps that turn one subtree into another. Nodes are added and changed
// first, parents before children. Then nodes are removed, children before parents.
func differences(from, to map[string]content) []difference {
	var steps []difference
	for _, p := range pathsByDepth(to) {
		if have, ok := from[p]; !ok {
			steps = append(steps, difference{"added", p})
		} else if !sameContent(have, to[p]) {
			steps = append(steps, difference{"changed", p})
		}
	}
	old := pathsByDepth(from)
	slices.Reverse(old)
	for _, p := range old {
		if _, ok := to[p]; !ok {
			steps = append(steps, difference{"removed", p})
		}
	}
	return steps
}

func diff(ctx context.Context, c *call) error {
	first := c.args[0]
	second := first
	if len(c.args) > 1 {
		second = c.args[1]
	}
	from, err := readSubtree(ctx, c.zk, first, c.has("a") || c.has("f"), false)
	if err != nil {
		return err
	}
	var to map[string]content
	switch {
	case c.has("f") && (c.has("server") || len(c.args) > 1):
		return &usageError{"-f and a second path cannot be used together"}
	case c.has("f"):
		_, to, err = c.readExportFile(c.flags["f"])
	case c.has("server"):
		to, err = c.readRemoteSubtree(ctx, c.flags["server"], second)
	case len(c.args) < 2:
		return &usageError{"expected a second path, -f file or -server host:port"}
	default:
		to, err = readSubtree(ctx, c.zk, second, c.has("a"), false)
	}
	if err != nil {
		return err
	}
	steps := differences(from, to)
	slices.SortFunc(steps, func(a, b difference) int { return cmp.Compare(a.Path, b.Path) })
	for _, d := range steps {
		if err := c.emit(d, d.text()); err != nil {
			return err
		}
	}
	return exitStatusOf(nil, len(steps) == 0)
}

// readRemoteSubtree reads a subtree from another server.
func (c *call) readRemoteSubtree(
	ctx context.Context, server, path string,
) (map[string]content, error) {
	zk, err := c.open(server)
	if err != nil {
		return nil, &usageError{err.Error()}
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		_ = zk.Close(ctx) // if this fails, the session ends after its timeout
	}()
	return readSubtree(ctx, zk, path, c.has("a"), false)
}
