package client

import (
	"context"

	"zebu/proto"
)

// KeeperFlags returns the extensions of ClickHouse Keeper that the server offers, or 0 after any
// error. They can be used until the connection ends.
func (c *Client) KeeperFlags(ctx context.Context) proto.KeeperFlags {
	data, stat, err := c.Absolute().Get(ctx, proto.KeeperFlagsPath, false)
	if err != nil || stat.Czxid != 0 { // a node that a client has created means nothing
		return 0
	}
	return proto.DecodeKeeperFlags(data)
}

// DeleteRecursive deletes a node and its descendants in one transaction. The connection must have
// [proto.FlagRemoveRecursive]. A missing node is no error.
func (c *Client) DeleteRecursive(ctx context.Context, path string) error {
	if err := CheckPath(path); err != nil {
		return err
	}
	const noLimit = -1 // the limit is unsigned, and has the place of a version
	return c.do(ctx, &request{op: proto.OpRemoveRecursive},
		&proto.PathVersion{Path: c.serverPath(path), Version: noLimit}, nil)
}
