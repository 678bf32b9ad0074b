package shell

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"zebu/internal/client"
	"zebu/internal/text/userinput"
	"zebu/proto"
	"zebu/storage/treecopy"
)

var quotaCommands = []command{
	{
		name:  "setquota",
		args:  "path",
		help:  "set a node count or byte quota on a subtree",
		min:   1,
		run:   setQuota,
		flags: quotaFlags("val"),
	},
	{
		name: "listquota",
		args: "path",
		help: "print the quota of a node and its usage",
		min:  1,
		run:  listQuota,
	},
	{
		name:  "delquota",
		args:  "path",
		help:  "remove the quota of a node, or one of its limits",
		min:   1,
		run:   delQuota,
		flags: quotaFlags(""),
	},
}

func quotaFlags(value string) []flag {
	return []flag{
		{"n", value, "number of nodes, soft"},
		{"b", value, "bytes, soft"},
		{"N", value, "number of nodes, hard"},
		{"B", value, "bytes, hard"},
	}
}

// Quotas are stored in these nodes (docs/protocol/client.md#quotas). The paths do not depend on the
// chroot.
const (
	quotaRoot  = proto.QuotaPath
	limitsNode = "/zookeeper_limits"
	statsNode  = "/zookeeper_stats"
)

// quotaKeys maps the flags to the keys in the text of a quota.
var quotaKeys = map[string]string{
	"n": "count",
	"b": "bytes",
	"N": "countHardLimit",
	"B": "byteHardLimit",
}

// quota is the parsed text of a limits or stats node. A limit of -1 means no limit.
type quota map[string]int64

// parseQuota parses "count=C,bytes=B" and the keys that may follow
// (docs/protocol/client.md#quotas). It skips values that are not numbers.
func parseQuota(text string) quota {
	q := quota{}
	isSeparator := func(r rune) bool { return r == ',' || r == ';' }
	for _, pair := range strings.FieldsFunc(text, isSeparator) {
		key, value, _ := strings.Cut(pair, "=")
		value = strings.TrimRight(value, "=")
		n, err := strconv.ParseInt(value, 10, 64)
		if value == "" {
			n, err = -1, nil
		}
		if err == nil {
			q[key] = n
		}
	}
	return q
}

// get returns the value of key, or -1 if there is none.
func (q quota) get(key string) int64 {
	if n, ok := q[key]; ok {
		return n
	}
	return -1
}

// String returns the text to store in the node. The keys count and bytes always come first. An "="
// separates the others from them, so that parsers of old versions ignore those.
func (q quota) String() string {
	text := fmt.Sprintf("count=%d,bytes=%d", q.get("count"), q.get("bytes"))
	sep := "=;"
	for _, key := range slices.Sorted(maps.Keys(q)) {
		if key != "count" && key != "bytes" {
			text += fmt.Sprintf("%s%s=%d", sep, key, q[key])
			sep = ";"
		}
	}
	return text
}

// quotaPath returns the node that stores the quota of path, as an absolute path without chroot.
func (c *call) quotaPath(path string) string {
	if path == "/" {
		path = ""
	}
	return quotaRoot + c.zk.Root() + path
}

func setQuota(ctx context.Context, c *call) error {
	path := c.args[0]
	if inSubtree(path, quotaRoot) {
		return &usageError{"cannot set a quota under the path: " + quotaRoot}
	}
	want := quota{"count": -1, "bytes": -1, "countHardLimit": -1, "byteHardLimit": -1}
	given := false
	for name, key := range quotaKeys {
		n, err := c.quotaLimit(name)
		if err != nil {
			return err
		}
		if !c.has(name) {
			continue
		}
		given = true
		switch nodes := name == "n" || name == "N"; {
		case nodes && n <= 0:
			return &usageError{"the num quota must be greater than zero"}
		case n < 0:
			return &usageError{"the bytes quota must be greater than or equal to zero"}
		}
		want[key] = n
	}
	if !given {
		return c.cmd.usageError()
	}
	if _, err := c.zk.Exists(ctx, path, false); err != nil {
		if isNoNode(err) {
			return withPath(path, &noSuchNode{path + " does not exist."})
		}
		return withPath(path, err)
	}
	zk, quotaPath := c.zk.Absolute(), c.quotaPath(path)
	if err := c.checkNestedQuotas(ctx, zk, path, quotaPath); err != nil {
		return err
	}
	have, err := readQuota(ctx, zk, quotaPath+limitsNode)
	if isNoNode(err) {
		return c.createQuota(ctx, zk, path, quotaPath, want)
	}
	if err != nil {
		return withPath(path, err)
	}
	for key, n := range want {
		if n > -1 {
			have[key] = n
		}
	}
	if err := c.warnQuota(ctx, zk, quotaPath, have); err != nil {
		return withPath(path, err)
	}
	_, err = zk.Set(ctx, quotaPath+limitsNode, []byte(have.String()), client.AnyVersion)
	return c.emitPath(path, err)
}

// noSuchNode has the text that zkCli's quota commands print instead of the usual message for a
// missing node.
type noSuchNode struct{ text string }

func (e *noSuchNode) Error() string { return e.text }

// Unwrap returns proto.ErrNoNode.
func (e *noSuchNode) Unwrap() error { return proto.ErrNoNode }

// checkNestedQuotas returns an error if a node above or below path has a quota, because the server
// would enforce only the deepest one.
func (c *call) checkNestedQuotas(
	ctx context.Context, zk *client.Client, path, quotaPath string,
) error {
	err := walkFrom(ctx, zk, quotaPath, walkOptions{}, func(n *node) error {
		if n.path != quotaPath && slices.Contains(n.children, limitsNode[1:]) {
			child := strings.TrimPrefix(n.path, quotaRoot)
			return &usageError{fmt.Sprintf("%s has a child %s which has a quota", path, child)}
		}
		return nil
	})
	if err != nil && !isNoNode(err) {
		return err
	}
	for up := parent(quotaPath); inSubtree(up, quotaRoot) && up != quotaRoot; up = parent(up) {
		_, err := zk.Exists(ctx, up+limitsNode, false)
		if err == nil {
			parent := strings.TrimPrefix(up, quotaRoot)
			return &usageError{fmt.Sprintf("%s has a parent %s which has a quota", path, parent)}
		}
		if !isNoNode(err) {
			return withPath(up, err)
		}
	}
	return nil
}

// createQuota creates the nodes of a quota.
func (c *call) createQuota(
	ctx context.Context, zk *client.Client, path, quotaPath string, want quota,
) error {
	acl, err := treecopy.InheritedACL(ctx, zk, quotaPath+limitsNode)
	if err == nil {
		err = treecopy.CreateParents(ctx, zk, quotaPath+limitsNode)
	}
	if err != nil {
		return withNode(quotaPath, err)
	}
	for _, n := range []struct {
		path string
		q    quota
	}{{quotaPath + limitsNode, want}, {quotaPath + statsNode, quota{"count": 0, "bytes": 0}}} {
		_, _, err := zk.Create(ctx, client.Create{
			Path: n.path,
			Data: []byte(n.q.String()),
			ACL:  acl,
		})
		if err != nil && err != proto.ErrNodeExists {
			return withPath(n.path, err)
		}
	}
	return c.emitPath(path, c.warnQuota(ctx, zk, quotaPath, want))
}

func readQuota(ctx context.Context, c *client.Client, path string) (quota, error) {
	data, _, err := c.Get(ctx, path, false)
	if err != nil {
		return nil, err
	}
	return parseQuota(string(data)), nil
}

// warnQuota prints a warning if the current usage exceeds the limits.
func (c *call) warnQuota(
	ctx context.Context, zk *client.Client, quotaPath string, limits quota,
) error {
	used, err := readQuota(ctx, zk, quotaPath+statsNode)
	if err != nil {
		return err
	}
	kinds := []struct{ soft, hard string }{{"count", "countHardLimit"}, {"bytes", "byteHardLimit"}}
	for _, kind := range kinds {
		n := used.get(kind.soft)
		exceeded := func(limit int64) bool { return limit > -1 && limit < n }
		if exceeded(limits.get(kind.soft)) || exceeded(limits.get(kind.hard)) {
			if !c.json {
				const text = "[Warning]: the %s quota you create is less than the existing %s:%d\n"
				fmt.Fprintf(c.out, text, kind.soft, kind.soft, n)
			}
		}
	}
	return nil
}

func listQuota(ctx context.Context, c *call) error {
	path := c.args[0]
	zk, quotaPath := c.zk.Absolute(), c.quotaPath(path)
	c.printInfo("absolute path is %s", quotaPath+limitsNode)
	limits, err := readQuota(ctx, zk, quotaPath+limitsNode)
	var used quota
	if err == nil {
		used, err = readQuota(ctx, zk, quotaPath+statsNode)
	}
	if isNoNode(err) {
		return c.noQuota(path, fmt.Sprintf("quota for %s does not exist.", path))
	}
	if err != nil {
		return withPath(path, err)
	}
	v := struct {
		Path   string `json:"path"`
		Limits quota  `json:"limits"`
		Used   quota  `json:"used"`
	}{path, limits, used}
	return c.emit(v,
		fmt.Sprintf("Output quota for %s %s\nOutput stat for %s %s\n", path, limits, path, used))
}

// noQuota reports that there is no quota. In [Options.Compat] mode that is not an error, as in
// zkCli.
func (c *call) noQuota(path, text string) error {
	if c.o.Compat {
		c.printInfo("%s", text)
		return nil
	}
	return &nodeError{path, &noSuchNode{text}}
}

func delQuota(ctx context.Context, c *call) error {
	path := c.args[0]
	zk, quotaPath := c.zk.Absolute(), c.quotaPath(path)
	have, err := readQuota(ctx, zk, quotaPath+limitsNode)
	if isNoNode(err) {
		if c.o.Compat {
			return c.emit(nil, "Quota does not exist for "+path+"\n")
		}
		return c.noQuota(path, "Quota does not exist for "+path)
	}
	if err != nil {
		return withPath(path, err)
	}
	some := false
	for name, key := range quotaKeys {
		if c.has(name) {
			have[key], some = -1, true
		}
	}
	if some {
		_, err := zk.Set(ctx, quotaPath+limitsNode, []byte(have.String()), client.AnyVersion)
		return c.emitPath(path, err)
	}
	for _, n := range []string{quotaPath + limitsNode, quotaPath + statsNode} {
		if err := zk.Delete(ctx, n, client.AnyVersion); err != nil && !isNoNode(err) {
			return withPath(n, err)
		}
	}
	// Delete the ancestors too, up to the first that has other children.
	for up := quotaPath; up != quotaRoot && inSubtree(up, quotaRoot); up = parent(up) {
		if err := zk.Delete(ctx, up, client.AnyVersion); errors.Is(err, proto.ErrNotEmpty) {
			break
		} else if err != nil && !isNoNode(err) {
			return withPath(up, err)
		}
	}
	return c.emitPath(path, nil)
}

// quotaLimit returns the value of a flag of setquota, or -1 if the flag is not set.
func (c *call) quotaLimit(name string) (int64, error) {
	if name == "b" || name == "B" {
		return c.quantity(name, -1, userinput.Size)
	}
	return c.number(name, -1, 64)
}
