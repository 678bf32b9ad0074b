package shell

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"zebu/internal/text/userinput"
)

var treeCommands = []command{
	{
		name:      "tree",
		args:      "[path]",
		help:      "show the subtree",
		extension: true,
		run:       tree,
		flags:     []flag{depthFlag, {"s", "", "print the size of the data"}},
	},
	{
		name:      "find",
		args:      "[path]",
		help:      "list the nodes of a subtree that meet all conditions",
		extension: true,
		run:       find,
		flags: []flag{
			depthFlag,
			{"name", "glob", "the name matches this pattern"},
			{"type", "p|e", "only persistent or only ephemeral nodes"},
			{"min", "bytes", "minimum data size"},
			{"empty", "", "no data and no children"},
		},
	},
	{
		name:      "grep",
		args:      "pattern [path]",
		help:      "search the data of a subtree for a regular expression",
		min:       1,
		extension: true,
		run:       grep,
		flags: []flag{
			{"i", "", "ignore case"},
			{"F", "", "the pattern is plain text"},
			{"l", "", "print only paths"},
			depthFlag,
		},
	},
	{
		name:      "du",
		args:      "[path]",
		help:      "print the number of bytes and nodes in subtrees",
		extension: true,
		run:       du,
		flags: []flag{
			{"d", "depth", "number of levels to print (default 1); 0 prints only the total"},
		},
	},
}

var depthFlag = flag{"d", "depth", "maximum number of levels"}

// pathArg returns argument i, or else the current node.
func (c *call) pathArg(i int) string {
	if i < len(c.args) {
		return c.args[i]
	}
	return cmp.Or(c.dir, "/")
}

// depth returns the value of -d, or 0 for all levels.
func (c *call) depth() (int, error) {
	n, err := c.number("d", 0, 32)
	if err == nil && c.has("d") && n < 1 {
		return 0, &usageError{"-d " + c.flags["d"] + ": expected at least 1"}
	}
	return int(n), err
}

func tree(ctx context.Context, c *call) error {
	depth, err := c.depth()
	if err != nil {
		return err
	}
	o := walkOptions{depth: depth, skipProtected: true}
	return c.walk(ctx, c.pathArg(0), o, func(n *node) error {
		var b strings.Builder
		for i, last := range n.last {
			switch inner := i < len(n.last)-1; {
			case inner && last:
				b.WriteString("    ")
			case inner:
				b.WriteString("│   ")
			case last:
				b.WriteString("└── ")
			default:
				b.WriteString("├── ")
			}
		}
		name := n.path
		if n.depth > 0 {
			name = path.Base(n.path)
		}
		b.WriteString(name)
		if n.stat.EphemeralOwner != 0 {
			b.WriteString(" (ephemeral)")
		}
		if c.has("s") {
			fmt.Fprintf(&b, " [%d]", n.stat.DataLength)
		}
		return c.emit(nodeJSON{Path: n.path, Stat: statOf(n.stat)}, b.String()+"\n")
	})
}

func find(ctx context.Context, c *call) error {
	depth, err := c.depth()
	if err != nil {
		return err
	}
	least, err := c.quantity("min", 0, userinput.Size)
	if err != nil {
		return err
	}
	glob, kind := c.flags["name"], c.flags["type"]
	if _, err := path.Match(glob, ""); err != nil {
		return &usageError{"-name " + glob + ": not a pattern"}
	}
	if c.has("type") && kind != "p" && kind != "e" {
		return &usageError{"-type " + kind + ": expected p or e"}
	}
	found := false
	o := walkOptions{depth: depth, skipProtected: true}
	err = c.walk(ctx, c.pathArg(0), o, func(n *node) error {
		named := true
		if c.has("name") {
			named, _ = path.Match(glob, path.Base(n.path)) // the pattern is valid, see above
		}
		switch {
		case !named,
			kind != "" && (kind == "e") != (n.stat.EphemeralOwner != 0),
			int64(n.stat.DataLength) < least,
			c.has("empty") && (n.stat.DataLength > 0 || len(n.children) > 0):
			return nil
		}
		found = true
		return c.emit(nodeJSON{Path: n.path, Stat: statOf(n.stat)}, n.path+"\n")
	})
	return exitStatusOf(err, found)
}

// exitStatusOf returns errExitNo if err is nil and ok is false. Otherwise it returns err.
func exitStatusOf(err error, ok bool) error {
	if err == nil && !ok {
		return errExitNo
	}
	return err
}

func grep(ctx context.Context, c *call) error {
	depth, err := c.depth()
	if err != nil {
		return err
	}
	expr := c.args[0]
	if c.has("F") {
		expr = regexp.QuoteMeta(expr)
	}
	if c.has("i") {
		expr = "(?i)" + expr
	}
	pattern, err := regexp.Compile(expr)
	if err != nil {
		return &usageError{err.Error()}
	}
	found := false
	o := walkOptions{data: true, depth: depth, skipProtected: true}
	err = c.walk(ctx, c.pathArg(1), o, func(n *node) error {
		lines := bytes.Split(n.data, []byte("\n"))
		if !pattern.Match(n.data) && !slices.ContainsFunc(lines, pattern.Match) {
			return nil
		}
		found = true
		if c.has("l") {
			return c.emit(nodeJSON{Path: n.path}, n.path+"\n")
		}
		if !isText(string(n.data)) {
			return c.emit(nodeJSON{Path: n.path}, n.path+": binary data matches\n")
		}
		for i, line := range lines {
			if !pattern.Match(line) {
				continue
			}
			v := struct {
				Path string `json:"path"`
				Line int    `json:"line"`
				Text string `json:"text"`
			}{n.path, i + 1, string(line)}
			if err := c.emit(v, fmt.Sprintf("%s:%d:%s\n", n.path, i+1, line)); err != nil {
				return err
			}
		}
		return nil
	})
	return exitStatusOf(err, found)
}

// usage is the total size of a subtree.
type usage struct {
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"`
	Nodes int64  `json:"nodes"`
}

func du(ctx context.Context, c *call) error {
	depth, err := c.number("d", 1, 32)
	if err != nil || depth < 0 {
		return &usageError{"-d " + c.flags["d"] + ": expected a number of levels"}
	}
	var all, open []*usage // open has the subtrees that contain the current node
	err = c.walk(ctx, c.pathArg(0), walkOptions{skipProtected: true}, func(n *node) error {
		open = open[:min(len(open), n.depth)]
		if int64(n.depth) <= depth {
			u := &usage{Path: n.path}
			all, open = append(all, u), append(open, u)
		}
		for _, u := range open {
			u.Bytes += int64(n.stat.DataLength)
			u.Nodes++
		}
		return nil
	})
	if err != nil && !errors.As(err, new(*skippedError)) {
		return err
	}
	if !c.json {
		if err := c.emit(nil, fmt.Sprintf("%10s %8s  %s\n", "BYTES", "NODES", "PATH")); err != nil {
			return err
		}
	}
	for _, u := range all {
		if err := c.emit(u, fmt.Sprintf("%10d %8d  %s\n", u.Bytes, u.Nodes, u.Path)); err != nil {
			return err
		}
	}
	return err
}
