package client

import (
	"context"

	"zebu/proto"
)

// Op is one operation of a transaction:
//
//   - proto.OpCreate creates Path with Data and ACL, in Mode, which must not be sequential.
//   - proto.OpSetData replaces the data if the node has Version.
//   - proto.OpDelete deletes the node if it has Version.
type Op struct {
	Op      proto.OpCode
	Path    string
	Data    []byte // nil for null
	ACL     []proto.ACL
	Version int32
	Mode    proto.CreateMode
	TTL     int64 // milliseconds
}

// Multi executes operations in order, in one transaction. If one fails, none takes effect, and
// Multi returns the error of the first one that failed.
func (c *Client) Multi(ctx context.Context, ops []Op) error {
	_, err := c.multi(ctx, ops)
	return err
}

// multi also returns the index of the operation that the server has refused, or -1.
func (c *Client) multi(ctx context.Context, ops []Op) (failed int, _ error) {
	var body []byte
	for _, o := range ops {
		if err := c.checkMode(ctx, o.Mode); err != nil {
			return -1, err
		}
		h := proto.MultiHeader{Op: o.Op, Err: -1}
		switch {
		case o.Mode == proto.Container:
			h.Op = proto.OpCreateContainer
		case o.Mode.TTL():
			h.Op = proto.OpCreateTTL
		}
		body = h.Append(body)
		switch o.Op {
		case proto.OpCreate:
			r := proto.CreateRequest{Data: o.Data, ACL: o.ACL, Flags: o.Mode}
			r.Path = c.serverPath(o.Path)
			body = r.Append(body)
			if o.Mode.TTL() {
				body = proto.AppendInt64(body, o.TTL)
			}
		case proto.OpSetData:
			r := proto.SetDataRequest{Path: c.serverPath(o.Path), Data: o.Data, Version: o.Version}
			body = r.Append(body)
		default:
			r := proto.PathVersion{Path: c.serverPath(o.Path), Version: o.Version}
			body = r.Append(body)
		}
	}
	end := proto.MultiHeader{Op: -1, Done: true, Err: -1}
	reply, _, err := c.send(ctx, &request{op: proto.OpMulti, body: end.Append(body)})
	if err != nil {
		return -1, err
	}
	return multiError(reply)
}
