package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strconv"

	"zebu/internal/client"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/treecopy"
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
			{"a", "", "include all ACLs, and let import set them on existing nodes too"},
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
			{"counter-steps", "n", "advance sequence counters by at most n; 0 disables this"},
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

// withNode adds the path of the node that has failed to an error of package treecopy, or else root.
func withNode(root string, err error) error {
	if failed, ok := errors.AsType[*treecopy.NodeError](err); ok {
		root, err = failed.Path, failed.Err
	}
	if errors.Is(err, treecopy.ErrHiddenACL) {
		return &hintedError{withPath(root, err), "Missing parents inherit the ACL of this node, so " +
			"you need admin permission on it. Otherwise create them first, each with its ACL."}
	}
	return withPath(root, err)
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
	options := treecopy.ReadOptions{ACLs: true, Ephemerals: c.has("e")}
	nodes, err := treecopy.Read(ctx, c.zk, root, options)
	if err != nil {
		return withNode(root, err)
	}
	doc := exportFile{Root: root, Nodes: make([]fileNode, 0, len(nodes))}
	for _, p := range slices.Sorted(maps.Keys(nodes)) {
		n := nodes[p]
		n.DefaultACL = !c.has("a")
		if n.DefaultACL && client.SameACL(n.ACL, client.OpenACL()) {
			n.ACL = nil
		}
		doc.Nodes = append(doc.Nodes, exportNode(p, n))
	}
	c.reportHashes(nodes)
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

// reportHashes says if an export has password hashes, or an x in their place.
func (c *call) reportHashes(nodes treecopy.Tree) {
	masked, hashes := 0, 0
	isDigest := func(a proto.ACL) bool { return a.ID.Scheme == "digest" }
	for _, n := range nodes {
		if client.IsMasked(n.ACL) {
			masked++
		} else if slices.ContainsFunc(n.ACL, isDigest) {
			hashes++
		}
	}
	if masked > 0 {
		c.printInfo("%s a password hash that the server does not show to you. The export has an x "+
			"instead. To export the hash, first use addauth to add an identity with admin "+
			"permission.", formatCount(masked, "ACL has", "ACLs have"))
	}
	if hashes > 0 {
		c.printInfo("%s a password hash. Keep the export secret.",
			formatCount(hashes, "ACL has", "ACLs have"))
	}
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
func (c *call) readExportFile(file string) (exportFile, treecopy.Tree, error) {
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

// difference is a line that diff prints, and a step of an import.
type difference struct {
	Change string `json:"change"` // added, removed or changed, from the first subtree to the second
	Path   string `json:"path"`
}

func (d difference) text() string {
	signs := map[string]string{"added": "+ ", "removed": "- ", "changed": "~ "}
	return signs[d.Change] + d.Path + "\n"
}

func differenceOf(s treecopy.Step) difference {
	changes := map[string]string{"create": "added", "delete": "removed"}
	return difference{cmp.Or(changes[s.What], "changed"), s.Path}
}

func diff(ctx context.Context, c *call) error {
	first := c.args[0]
	if _, err := c.zk.Exists(ctx, first, false); err != nil {
		return withPath(first, err)
	}
	to, err := c.readSecondTree(ctx)
	if err != nil {
		return err
	}
	plan, err := treecopy.NewPlan(ctx, c.zk, first, to, treecopy.PlanOptions{Compare: true})
	if err != nil {
		return withNode(first, err)
	}
	steps := plan.Steps()
	slices.SortFunc(steps, func(a, b treecopy.Step) int { return cmp.Compare(a.Path, b.Path) })
	for _, s := range steps {
		d := differenceOf(s)
		if err := c.emit(d, d.text()); err != nil {
			return err
		}
	}
	return exitStatusOf(nil, len(steps) == 0)
}

// readSecondTree reads the tree that diff compares with.
func (c *call) readSecondTree(ctx context.Context) (treecopy.Tree, error) {
	path := c.args[min(1, len(c.args)-1)]
	switch {
	case c.has("f") && (c.has("server") || len(c.args) > 1):
		return nil, &usageError{"-f and a second path cannot be used together"}
	case c.has("f"):
		_, nodes, err := c.readExportFile(c.flags["f"])
		for p, n := range nodes {
			n.DefaultACL = n.DefaultACL && !c.has("a")
			nodes[p] = n
		}
		return nodes, err
	case c.has("server"):
		return c.readRemoteSubtree(ctx, c.flags["server"], path)
	case len(c.args) < 2:
		return nil, &usageError{"expected a second path, -f file or -server host:port"}
	}
	nodes, err := treecopy.Read(ctx, c.zk, path, treecopy.ReadOptions{ACLs: c.has("a")})
	return nodes, withNode(path, err)
}

// readRemoteSubtree reads a subtree from another server.
func (c *call) readRemoteSubtree(ctx context.Context, server, path string) (treecopy.Tree, error) {
	zk, err := c.open(server)
	if err != nil {
		return nil, &usageError{err.Error()}
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		_ = zk.Close(ctx) // if this fails, the session ends after its timeout
	}()
	nodes, err := treecopy.Read(ctx, zk, path, treecopy.ReadOptions{ACLs: c.has("a")})
	return nodes, withNode(path, err)
}
