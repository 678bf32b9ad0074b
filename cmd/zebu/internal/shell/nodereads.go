package shell

import (
	"context"
	"encoding/base64"
	"strconv"
	"strings"

	"zebu/internal/client"
)

// legacyWatch reports whether to set a watch: with -w, or in zkCli's old form "path watch".
func (c *call) legacyWatch(usage string) bool {
	if len(c.args) > 1 {
		c.printInfo("'%s path [watch]' has been deprecated. Please use '%s' instead.",
			c.cmd.name, usage)
		return true
	}
	return c.has("w")
}

func ls(ctx context.Context, c *call) error {
	path := c.args[0]
	watch := c.legacyWatch("ls [-w] path")
	if c.has("R") {
		if _, _, err := c.zk.Get(ctx, path, watch); err != nil {
			return withPath(path, err)
		}
		return c.walk(ctx, path, walkOptions{watch: watch}, c.listChildren)
	}
	children, s, err := c.zk.Children(ctx, path, watch)
	if err != nil {
		return withPath(path, err)
	}
	if children == nil {
		children = []string{}
	}
	return c.emitWithStat(nodeJSON{Path: path, Children: &children},
		"["+strings.Join(children, ", ")+"]\n", s)
}

// listChildren prints the paths of a node's children, so they precede their own descendants. This
// is zkCli's order.
func (c *call) listChildren(n *node) error {
	if n.depth == 0 {
		if err := c.emit(nodeJSON{Path: n.path}, n.path+"\n"); err != nil {
			return err
		}
	}
	for _, name := range n.children {
		p := client.Join(n.path, name)
		if err := c.emit(nodeJSON{Path: p}, p+"\n"); err != nil {
			return err
		}
	}
	return nil
}

func get(ctx context.Context, c *call) error {
	path := c.args[0]
	data, s, err := c.zk.Get(ctx, path, c.legacyWatch("get [-s] [-w] path"))
	if err != nil {
		return withPath(path, err)
	}
	v := nodeJSON{Path: path}
	v.setData(data)
	if data == nil {
		data = []byte("null")
	}
	text := string(data)
	if c.o.Compat {
		text = strings.ToValidUTF8(text, "\ufffd")
	}
	switch {
	case c.has("x"):
		text = hexDump(data)
	case c.has("b"):
		text = base64.StdEncoding.EncodeToString(data)
	}
	return c.emitWithStat(v, text+"\n", s)
}

func stat(ctx context.Context, c *call) error {
	path := c.args[0]
	s, err := c.zk.Exists(ctx, path, c.legacyWatch("stat [-w] path"))
	if err != nil {
		return withPath(path, err)
	}
	return c.emit(nodeJSON{Path: path, Stat: statOf(s)}, statText(s))
}

func syncPath(ctx context.Context, c *call) error {
	if err := c.zk.Sync(ctx, c.args[0]); err != nil {
		return withPath(c.args[0], err)
	}
	return c.emit(nodeJSON{Path: c.args[0]}, "Sync is OK\n")
}

func getEphemerals(ctx context.Context, c *call) error {
	prefix := ""
	if len(c.args) > 0 {
		prefix = c.args[0]
	}
	paths, err := c.zk.Ephemerals(ctx, prefix)
	if err != nil {
		return withPath(prefix, err)
	}
	if paths == nil {
		paths = []string{}
	}
	return c.emit(map[string]any{"paths": paths}, "["+strings.Join(paths, ", ")+"]\n")
}

func getAllChildrenNumber(ctx context.Context, c *call) error {
	n, err := c.zk.Descendants(ctx, c.args[0])
	if err != nil {
		return withPath(c.args[0], err)
	}
	return c.emit(map[string]any{"path": c.args[0], "count": n}, strconv.Itoa(n)+"\n")
}
