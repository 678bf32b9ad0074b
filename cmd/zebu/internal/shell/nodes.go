package shell

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/encoding/charmap"

	"zebu/internal/client"
	"zebu/internal/text/userinput"
	"zebu/proto"
)

var nodeCommands = []command{
	{
		name:  "ls",
		args:  "path",
		help:  "list the children of a node",
		min:   1,
		run:   ls,
		flags: []flag{statFlag, watchFlag, {"R", "", "list the whole subtree"}},
	},
	{
		name: "get",
		args: "path",
		help: "print the data of a node",
		min:  1,
		run:  get,
		flags: []flag{
			statFlag,
			watchFlag,
			{"b", "", "print the data in base64"},
			{"x", "", "print the data as a hex dump"},
		},
	},
	{
		name:  "set",
		args:  "path data",
		help:  "replace the data of a node",
		min:   1,
		run:   set,
		flags: []flag{statFlag, versionFlag, {"b", "", "the data is in base64"}, fileFlag},
	},
	{
		name:     "create",
		args:     "path [data] [acl]",
		help:     "create a node",
		min:      1,
		run:      create,
		harmless: proto.ErrNodeExists,
		flags: []flag{
			{"s", "", "append a sequence number to the name"},
			{"e", "", "ephemeral: deleted when the session closes or expires"},
			{"c", "", "container: deleted when its last child is deleted"},
			{
				"t",
				"ttl",
				"deleted when it has no children and has not changed for this many milliseconds",
			},
			fileFlag,
			{"p", "", "also create missing parents: persistent, empty and with the open ACL"},
		},
	},
	{
		name:     "delete",
		args:     "path",
		help:     "delete a node without children",
		min:      1,
		run:      deleteNode,
		harmless: proto.ErrNoNode,
		flags:    []flag{versionFlag, dryRunFlag},
	},
	{
		name:     "deleteall",
		args:     "path",
		help:     "delete a node and its descendants",
		min:      1,
		run:      deleteAll,
		harmless: proto.ErrNoNode,
		flags: []flag{
			{
				"b",
				"batch",
				"nodes per transaction (default 1000); 0 deletes them one by one",
			},
			dryRunFlag,
		},
	},
	{
		name:      "rm",
		args:      "path",
		help:      "delete a node, or with -r a subtree",
		min:       1,
		extension: true,
		run:       rm,
		harmless:  proto.ErrNoNode,
		flags:     []flag{{"r", "", "delete recursively"}, versionFlag, dryRunFlag},
	},
	{
		name:      "edit",
		args:      "path",
		help:      "edit the data of a node in $VISUAL or $EDITOR",
		min:       1,
		extension: true,
		run:       edit,
	},
	{
		name:  "stat",
		args:  "path",
		help:  "print the metadata of a node",
		min:   1,
		run:   stat,
		flags: []flag{watchFlag},
	},
	{
		name: "sync",
		args: "path",
		help: "wait until the server is in sync with the leader",
		min:  1,
		run:  syncPath,
	},
	{
		name: "getEphemerals",
		args: "[path]",
		help: "list this session's ephemeral nodes",
		run:  getEphemerals,
	},
	{
		name: "getAllChildrenNumber",
		args: "path",
		help: "count the descendants of a node",
		min:  1,
		run:  getAllChildrenNumber,
	},
}

// javaDate is the format of java.util.Date.
const javaDate = "Mon Jan 02 15:04:05 MST 2006"

func millis(m proto.Millis) time.Time { return time.UnixMilli(int64(m)) }

// statText returns a node's metadata as zkCli prints it.
func statText(s proto.Stat) string {
	return fmt.Sprintf("cZxid = %v\nctime = %s\nmZxid = %v\nmtime = %s\npZxid = %v\n"+
		"cversion = %d\ndataVersion = %d\naclVersion = %d\n"+
		"ephemeralOwner = %v\ndataLength = %d\nnumChildren = %d\n",
		s.Czxid, millis(s.Ctime).Format(javaDate), s.Mzxid, millis(s.Mtime).Format(javaDate),
		s.Pzxid, s.Cversion, s.Version, s.Aversion, s.EphemeralOwner, s.DataLength, s.NumChildren)
}

// statJSON is a node's metadata as JSON. Zxids and session ids have the format of zkCli. Times are
// in UTC.
type statJSON struct {
	Czxid          string `json:"czxid"`
	Ctime          string `json:"ctime"`
	Mzxid          string `json:"mzxid"`
	Mtime          string `json:"mtime"`
	Pzxid          string `json:"pzxid"`
	Cversion       int32  `json:"cversion"`
	Version        int32  `json:"version"`
	Aversion       int32  `json:"aversion"`
	EphemeralOwner string `json:"ephemeralOwner"`
	DataLength     int32  `json:"dataLength"`
	NumChildren    int32  `json:"numChildren"`
}

func statOf(s proto.Stat) *statJSON {
	stamp := func(m proto.Millis) string {
		return millis(m).UTC().Format("2006-01-02T15:04:05.000Z07:00")
	}
	return &statJSON{
		Czxid:          s.Czxid.String(),
		Ctime:          stamp(s.Ctime),
		Mzxid:          s.Mzxid.String(),
		Mtime:          stamp(s.Mtime),
		Pzxid:          s.Pzxid.String(),
		Cversion:       s.Cversion,
		Version:        s.Version,
		Aversion:       s.Aversion,
		EphemeralOwner: s.EphemeralOwner.String(),
		DataLength:     s.DataLength,
		NumChildren:    s.NumChildren,
	}
}

// nodeJSON is a node as JSON. Data that is not text is in Base64. Data and Base64 are both absent
// if the data is null.
type nodeJSON struct {
	Path     string    `json:"path" yaml:"path"`
	Data     *string   `json:"data,omitempty" yaml:"data,omitempty"`
	Base64   *string   `json:"base64,omitempty" yaml:"base64,omitempty"`
	Children *[]string `json:"children,omitempty" yaml:"-"`
	Stat     *statJSON `json:"stat,omitempty" yaml:"-"`
}

// emitWithStat prints v or text. With -s it adds the metadata s.
func (c *call) emitWithStat(v nodeJSON, text string, s proto.Stat) error {
	if c.has("s") {
		v.Stat = statOf(s)
		text += statText(s)
	}
	return c.emit(v, text)
}

// legacyVersion returns the version from -v, or from argument i, where ZooKeeper 3.4 expected it.
// In [Options.Compat] mode it ignores the argument, as zkCli has done since 3.5.
func (c *call) legacyVersion(i int, usage string) (int32, error) {
	if len(c.args) <= i || c.has("v") {
		return c.version()
	}
	c.printInfo("'%s [version]' has been deprecated. Please use '%s' instead.",
		c.cmd.name+" "+c.cmd.args, usage)
	if c.o.Compat {
		return client.AnyVersion, nil
	}
	version, err := strconv.ParseInt(c.args[i], 10, 32)
	if err != nil {
		const problem = ": expected the version of the node. Put quotes around data with spaces.\n"
		return 0, &usageError{c.args[i] + problem + c.cmd.synopsis()}
	}
	return int32(version), nil
}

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

// setData sets Data if data is text, and otherwise Base64.
func (n *nodeJSON) setData(data []byte) {
	if data == nil {
		return
	}
	if text := string(data); isText(text) {
		n.Data = &text
		return
	}
	b := base64.StdEncoding.EncodeToString(data)
	n.Base64 = &b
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

// hexDump returns a hex dump in zkCli's format: 16 bytes a line, with their offset and their ASCII
// characters.
func hexDump(data []byte) string {
	if len(data) == 0 {
		return ""
	}
	const rule = "+--------+-------------------------------------------------+----------------+"
	var b strings.Builder
	b.WriteString("         +-------------------------------------------------+\n         |")
	for i := range 16 {
		fmt.Fprintf(&b, "  %x", i)
	}
	b.WriteString(" |\n" + rule)
	for at := 0; at < len(data); at += 16 {
		row := data[at:min(at+16, len(data))]
		chars, _ := charmap.ISO8859_1.NewDecoder().Bytes(row) // every byte is a character
		printable := bytes.Map(func(r rune) rune {
			if r <= 0x1f || r >= 0x7f {
				return '.'
			}
			return r
		}, chars)
		fmt.Fprintf(&b, "\n|%08x| %-48s|%-16s|",
			at, strings.TrimSpace(fmt.Sprintf("% x", row)), printable)
	}
	return b.String() + "\n" + rule
}

// data returns the data for set and create: argument i, or the file from -f.
func (c *call) data(i int) ([]byte, error) {
	if name, ok := c.flags["f"]; ok {
		return c.readData(name)
	}
	if i >= len(c.args) {
		return nil, nil
	}
	if c.cmd.lookupFlag("b") != nil && c.has("b") {
		data, err := base64.StdEncoding.DecodeString(c.args[i])
		if err != nil {
			return nil, &usageError{"the data is not base64: " + err.Error()}
		}
		return data, nil
	}
	return []byte(c.args[i]), nil
}

func set(ctx context.Context, c *call) error {
	if len(c.args) < 2 && !c.has("f") {
		return c.cmd.usageError()
	}
	path := c.args[0]
	data, err := c.data(1)
	if err != nil {
		return err
	}
	after := 2
	if c.has("f") {
		after = 1
	}
	version, err := c.legacyVersion(after, "set [-s] [-v version] path data")
	if err != nil {
		return err
	}
	s, err := c.zk.Set(ctx, path, data, version)
	if err != nil {
		return withSizeHint(withPath(path, err), len(data))
	}
	if c.json {
		return c.emit(nodeJSON{Path: path, Stat: statOf(s)}, "")
	}
	return c.emitWithStat(nodeJSON{Path: path}, "", s)
}

// mode returns the create mode and the TTL that the flags select.
func (c *call) mode() (proto.CreateMode, int64, error) {
	ephemeral, sequential, container := c.has("e"), c.has("s"), c.has("c")
	ttl, err := c.quantity("t", 0, userinput.Millis)
	switch {
	case err != nil:
		return 0, 0, &usageError{"-t argument must be a long value"}
	case container && (ephemeral || sequential):
		return 0, 0, &usageError{
			"-c cannot be combined with -s or -e. Containers cannot be ephemeral or sequential.",
		}
	case c.has("t") && ephemeral:
		return 0, 0, &usageError{"TTLs cannot be used with Ephemeral znodes"}
	case c.has("t") && container:
		return 0, 0, &usageError{"TTLs cannot be used with Container znodes"}
	case c.has("t") && (ttl <= 0 || ttl > proto.MaxTTL):
		limit := strconv.FormatInt(proto.MaxTTL, 10)
		return 0, 0, &usageError{"ttl must be positive and cannot be larger than: " + limit}
	case c.has("t") && sequential:
		return proto.SequentialTTL, ttl, nil
	case c.has("t"):
		return proto.PersistentTTL, ttl, nil
	case container:
		return proto.Container, 0, nil
	case ephemeral && sequential:
		return proto.EphemeralSequential, 0, nil
	case ephemeral:
		return proto.Ephemeral, 0, nil
	case sequential:
		return proto.PersistentSequential, 0, nil
	}
	return proto.Persistent, 0, nil
}

func create(ctx context.Context, c *call) error {
	path := c.args[0]
	n := client.Create{Path: path, ACL: client.OpenACL()}
	var err error
	if n.Mode, n.TTL, err = c.mode(); err != nil {
		return err
	}
	acl := 2
	if c.has("f") {
		acl = 1
	}
	if n.Data, err = c.data(1); err != nil {
		return err
	}
	if len(c.args) > acl {
		if n.ACL, err = c.newACL(c.args[acl]); err != nil {
			return err
		}
	}
	made, _, err := c.zk.Create(ctx, n)
	if err == proto.ErrNoNode && c.has("p") {
		if err := c.createParents(ctx, path); err != nil {
			return err
		}
		made, _, err = c.zk.Create(ctx, n)
	}
	if err != nil {
		if p := parent(path); err == proto.ErrNoNode {
			return &missingParent{withPath(path, err), p}
		}
		return withSizeHint(withPath(path, err), len(n.Data))
	}
	if c.json {
		return c.emit(nodeJSON{Path: made}, "")
	}
	c.printInfo("Created %s", made)
	return nil
}

// createParents creates the missing nodes above path. It does not try those that exist, because
// their parents may forbid that.
func (c *call) createParents(ctx context.Context, path string) error {
	above := path[:strings.LastIndexByte(path, '/')]
	if above == "" {
		return nil
	}
	n := client.Create{Path: above, ACL: client.OpenACL()}
	_, _, err := c.zk.Create(ctx, n)
	if err == proto.ErrNoNode {
		if err := c.createParents(ctx, above); err != nil {
			return err
		}
		_, _, err = c.zk.Create(ctx, n)
	}
	if err == nil || err == proto.ErrNodeExists {
		return nil
	}
	return withPath(above, err)
}

// missingParent is the error of a create whose parent node does not exist.
type missingParent struct {
	error
	parent string
}

func (e *missingParent) Unwrap() error { return e.error }

func deleteNode(ctx context.Context, c *call) error {
	version, err := c.legacyVersion(1, "delete [-v version] path")
	if err != nil {
		return err
	}
	path := c.args[0]
	if !c.has("n") {
		return c.emitPath(path, c.zk.Delete(ctx, path, version))
	}
	s, err := c.zk.Exists(ctx, path, false)
	switch {
	case err != nil:
		return withPath(path, err)
	case version != client.AnyVersion && version != s.Version:
		return withPath(path, proto.ErrBadVersion)
	case s.NumChildren > 0:
		return withPath(path, proto.ErrNotEmpty)
	}
	return c.emitDryRun(&node{path: path})
}

func rm(ctx context.Context, c *call) error {
	switch {
	case len(c.args) > 1:
		return c.cmd.usageError()
	case !c.has("r"):
		return deleteNode(ctx, c)
	case c.has("v"):
		return &usageError{"-r and -v cannot be used together"}
	case c.args[0] == "/":
		return &usageError{"rm does not delete the root"}
	}
	return deleteAll(ctx, c)
}

// emitDryRun prints a node that would be deleted, as import does.
func (c *call) emitDryRun(n *node) error {
	return c.emit(map[string]any{"path": n.path, "dryRun": true}, "- "+n.path+"\n")
}

// emitPath ends a command that has no text output. In JSON it prints the path.
func (c *call) emitPath(path string, err error) error {
	if err != nil {
		return withPath(path, err)
	}
	if c.json {
		return c.emit(nodeJSON{Path: path}, "")
	}
	return nil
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
