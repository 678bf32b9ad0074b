package shell

import (
	"context"

	"zebu/internal/client"
	"zebu/proto"
)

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
