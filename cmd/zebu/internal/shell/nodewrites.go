package shell

import (
	"context"
	"encoding/base64"
	"strconv"

	"zebu/internal/client"
	"zebu/internal/text/userinput"
	"zebu/proto"
	"zebu/storage/treecopy"
)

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
	n := client.Create{Path: path}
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
	if err := c.checkInherit(ctx, parent(path), n.ACL); err != nil {
		return err
	}
	made, err := c.createNode(ctx, n)
	if err == proto.ErrNoNode && c.has("p") {
		if err := treecopy.CreateParents(ctx, c.zk, path); err != nil {
			return withNode(path, err)
		}
		made, err = c.createNode(ctx, n)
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

// createNode creates n and returns its path. If n has no ACL, it gets the default.
func (c *call) createNode(ctx context.Context, n client.Create) (made string, err error) {
	if n.ACL == nil {
		if n.ACL, err = c.defaultACL(ctx, n.Path); err != nil {
			return "", err
		}
	}
	made, _, err = c.zk.Create(ctx, n)
	return made, err
}

// missingParent is the error of a create whose parent node does not exist.
type missingParent struct {
	error
	parent string
}

func (e *missingParent) Unwrap() error { return e.error }
