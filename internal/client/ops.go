package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"zebu/proto"
)

// AnyVersion matches every version of a node or of an ACL.
const AnyVersion int32 = -1

// OpenACL returns an ACL that grants all permissions to everyone.
func OpenACL() []proto.ACL {
	return []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
}

// appender and decoder are implemented by the records of package proto.
type appender interface{ Append([]byte) []byte }
type decoder interface{ Decode(*proto.Decoder) }

// do sends one operation and decodes its reply into out, which may be nil. It returns a
// proto.ErrCode if the server reports an error. Otherwise it returns a ConnectionError, ErrClosed,
// or the error of ctx.
func (s *session) do(ctx context.Context, r *request, in appender, out decoder) error {
	if in != nil {
		r.body = in.Append(nil)
	}
	body, _, err := s.send(ctx, r)
	if err != nil || out == nil {
		return err
	}
	d := proto.NewDecoder(body)
	out.Decode(&d)
	if d.Err() != nil {
		return fmt.Errorf("reply to %v: %w", r.op, d.Err())
	}
	return nil
}

// Create describes a new node. TTL is in milliseconds; only the TTL modes use it.
type Create struct {
	Path string
	Data []byte // nil for null
	ACL  []proto.ACL
	Mode proto.CreateMode
	TTL  int64
}

// Create creates a node and returns its path. In a sequential mode the server adds a number to the
// path. Only container and TTL nodes come with metadata: create2 would break a member that runs
// ZooKeeper 3.4.
func (c *Client) Create(ctx context.Context, n Create) (string, proto.Stat, error) {
	check, path := n.Path, c.serverPath(n.Path)
	if n.Mode.Sequential() {
		check += "1" // the server appends a number, so the path may end with a slash
		path = c.root + n.Path
	}
	if err := CheckPath(check); err != nil {
		return "", proto.Stat{}, err
	}
	if err := c.checkMode(ctx, n.Mode); err != nil {
		return "", proto.Stat{}, err
	}
	r := &request{op: proto.OpCreate}
	var in appender = &proto.CreateRequest{Path: path, Data: n.Data, ACL: n.ACL, Flags: n.Mode}
	switch {
	case n.Mode == proto.Container:
		r.op = proto.OpCreateContainer
	case n.Mode.TTL():
		r.op = proto.OpCreateTTL
		in = &proto.CreateTTLRequest{
			Path:  path,
			Data:  n.Data,
			ACL:   n.ACL,
			Flags: n.Mode,
			TTL:   n.TTL,
		}
	}
	if r.op == proto.OpCreate {
		var out proto.PathRequest // the response has only a path too
		err := c.do(ctx, r, in, &out)
		return stripChroot(c.root, out.Path), proto.Stat{}, err
	}
	var out proto.Create2Response
	if err := c.do(ctx, r, in, &out); err != nil {
		return "", proto.Stat{}, err
	}
	return stripChroot(c.root, out.Path), out.Stat, nil
}

// Delete deletes a node without children, if it has the given version.
func (c *Client) Delete(ctx context.Context, path string, version int32) error {
	if err := CheckPath(path); err != nil {
		return err
	}
	return c.do(ctx, &request{op: proto.OpDelete},
		&proto.PathVersion{Path: c.serverPath(path), Version: version}, nil)
}

// DeleteError names the node that has made [Client.DeleteAll] fail.
type DeleteError struct {
	Path string
	Err  error
}

func (e *DeleteError) Error() string { return "delete " + e.Path + ": " + e.Err.Error() }
func (e *DeleteError) Unwrap() error { return e.Err }

// DeleteAll deletes nodes in the given order, in one transaction. If the server refuses one of
// them, the error is a [DeleteError].
func (c *Client) DeleteAll(ctx context.Context, paths []string) error {
	ops := make([]Op, len(paths))
	for i, p := range paths {
		ops[i] = Op{Op: proto.OpDelete, Path: p, Version: AnyVersion}
	}
	failed, err := c.multi(ctx, ops)
	if failed >= 0 && failed < len(paths) {
		return &DeleteError{paths[failed], err}
	}
	return err
}

// multiError returns the first error among the results of a multi (docs/protocol/client.md#multi),
// and the index of its operation, or -1.
func multiError(reply []byte) (failed int, _ error) {
	d := proto.NewDecoder(reply)
	for i := 0; ; i++ {
		var h proto.MultiHeader
		h.Decode(&d)
		if d.Err() != nil {
			return -1, fmt.Errorf("reply to multi: %w", d.Err())
		}
		if h.Done || h.Op != proto.OpError { // all results of a failed multi have OpError
			return -1, nil
		}
		if e := proto.ErrCode(d.Int32()); e != proto.OK {
			return i, e
		}
	}
}

// Exists returns a node's metadata, or proto.ErrNoNode. It sets the watch in both cases.
func (c *Client) Exists(ctx context.Context, path string, watch bool) (proto.Stat, error) {
	var out proto.StatResponse
	p := c.serverPath(path)
	r := &request{op: proto.OpExists, idempotent: true}
	if watch {
		r.onReply = func(s *session, e proto.ErrCode) {
			switch e {
			case proto.OK:
				s.watches.add(dataWatch, p)
			case proto.ErrNoNode:
				s.watches.add(existWatch, p)
			}
		}
	}
	err := c.doOnPath(ctx, path, r, &proto.PathWatchRequest{Path: p, Watch: watch}, &out)
	return out.Stat, err
}

// Get returns a node's data and metadata. The data is nil if it is null.
func (c *Client) Get(ctx context.Context, path string, watch bool) ([]byte, proto.Stat, error) {
	var out proto.GetDataResponse
	p := c.serverPath(path)
	r := &request{op: proto.OpGetData, idempotent: true, onReply: onSuccess(watch, dataWatch, p)}
	err := c.doOnPath(ctx, path, r, &proto.PathWatchRequest{Path: p, Watch: watch}, &out)
	return out.Data, out.Stat, err
}

// Children returns the sorted names of a node's children, and the node's metadata.
func (c *Client) Children(
	ctx context.Context, path string, watch bool,
) ([]string, proto.Stat, error) {
	var out proto.GetChildren2Response
	p := c.serverPath(path)
	r := &request{
		op:         proto.OpGetChildren2,
		idempotent: true,
		onReply:    onSuccess(watch, childWatch, p),
	}
	err := c.doOnPath(ctx, path, r, &proto.PathWatchRequest{Path: p, Watch: watch}, &out)
	slices.Sort(out.Children)
	return out.Children, out.Stat, err
}

func onSuccess(watch bool, k watchKind, path string) func(*session, proto.ErrCode) {
	if !watch {
		return nil
	}
	return func(s *session, e proto.ErrCode) {
		if e == proto.OK {
			s.watches.add(k, path)
		}
	}
}

// doOnPath checks the path and calls do.
func (c *Client) doOnPath(
	ctx context.Context, path string, r *request, in appender, out decoder,
) error {
	if err := CheckPath(path); err != nil {
		return err
	}
	return c.do(ctx, r, in, out)
}

// Set replaces a node's data, if the node has the given version.
func (c *Client) Set(
	ctx context.Context, path string, data []byte, version int32,
) (proto.Stat, error) {
	var out proto.StatResponse
	in := &proto.SetDataRequest{Path: c.serverPath(path), Data: data, Version: version}
	err := c.doOnPath(ctx, path, &request{op: proto.OpSetData}, in, &out)
	return out.Stat, err
}

// ACL returns a node's ACL and metadata.
func (c *Client) ACL(ctx context.Context, path string) ([]proto.ACL, proto.Stat, error) {
	var out proto.GetACLResponse
	err := c.doOnPath(ctx, path, &request{op: proto.OpGetACL, idempotent: true},
		&proto.PathRequest{Path: c.serverPath(path)}, &out)
	return out.ACL, out.Stat, err
}

// SetACL replaces a node's ACL, if the ACL has the given version.
func (c *Client) SetACL(
	ctx context.Context, path string, acl []proto.ACL, version int32,
) (proto.Stat, error) {
	var out proto.StatResponse
	in := &proto.SetACLRequest{Path: c.serverPath(path), ACL: acl, Version: version}
	err := c.doOnPath(ctx, path, &request{op: proto.OpSetACL}, in, &out)
	return out.Stat, err
}

// Sync waits until the server has caught up with the leader.
func (c *Client) Sync(ctx context.Context, path string) error {
	return c.doOnPath(ctx, path, &request{op: proto.OpSync, idempotent: true},
		&proto.PathRequest{Path: c.serverPath(path)}, nil)
}

// Ephemerals returns the session's own ephemeral nodes whose paths begin with prefix. "" selects
// all.
func (c *Client) Ephemerals(ctx context.Context, prefix string) ([]string, error) {
	p := c.root + prefix
	if prefix != "" {
		if err := CheckPath(prefix); err != nil {
			return nil, err
		}
		p = c.serverPath(prefix)
	}
	var out proto.StringsResponse
	err := c.do(ctx, &request{op: proto.OpGetEphemerals, idempotent: true},
		&proto.PathRequest{Path: p}, &out)
	for i := range out.Strings {
		out.Strings[i] = stripChroot(c.root, out.Strings[i])
	}
	slices.Sort(out.Strings)
	return out.Strings, err
}

// Descendants returns the number of nodes below path.
func (c *Client) Descendants(ctx context.Context, path string) (int, error) {
	var out proto.IntResponse
	err := c.doOnPath(ctx, path, &request{op: proto.OpGetAllChildrenNumber, idempotent: true},
		&proto.PathRequest{Path: c.serverPath(path)}, &out)
	return int(out.Value), err
}

// WhoAmI returns the identities of the connection.
func (c *Client) WhoAmI(ctx context.Context) ([]proto.ClientInfo, error) {
	var out proto.WhoAmIResponse
	err := c.do(ctx, &request{op: proto.OpWhoAmI, idempotent: true}, nil, &out)
	return out.ClientInfo, err
}

// AddAuth adds an identity to this connection and all later ones. If the server refuses it, AddAuth
// returns proto.ErrAuthFailed and the server closes the connection. The session then reconnects
// without the identity.
func (c *Client) AddAuth(ctx context.Context, scheme string, auth []byte) error {
	p := proto.AuthPacket{Scheme: scheme, Auth: auth}
	r := &request{
		op:         proto.OpAuth,
		idempotent: true,
		onReply: func(s *session, e proto.ErrCode) {
			if e == proto.OK {
				s.auths = append(s.auths, p)
			}
		},
	}
	return c.do(ctx, r, &p, nil)
}

// AddWatch sets a persistent watch. The mode is proto.AddWatchPersistent or
// proto.AddWatchRecursive.
func (c *Client) AddWatch(ctx context.Context, path string, mode int32) error {
	k := persistentWatch
	if mode == proto.AddWatchRecursive {
		k = recursiveWatch
	}
	p := c.serverPath(path)
	r := &request{op: proto.OpAddWatch, idempotent: true, onReply: onSuccess(true, k, p)}
	return c.doOnPath(ctx, path, r, &proto.AddWatchRequest{Path: p, Mode: mode}, nil)
}

// RemoveWatches removes the session's watches of a type from path. It returns proto.ErrNoWatcher if
// there are none. With local set, it removes them from the client even if no server can be reached.
func (c *Client) RemoveWatches(
	ctx context.Context, path string, t proto.WatcherType, local bool,
) error {
	p := c.serverPath(path)
	c.mu.Lock()
	known := c.watches.has(t, p)
	c.mu.Unlock()
	if !known {
		return proto.ErrNoWatcher
	}
	r := &request{
		op: proto.OpRemoveWatches,
		onReply: func(s *session, e proto.ErrCode) {
			if e == proto.OK {
				s.removeWatches(t, p)
			}
		},
	}
	err := c.doOnPath(ctx, path, r, &proto.PathWatcherType{Path: p, Type: t}, nil)
	var code proto.ErrCode
	if local && err != nil && !errors.As(err, &code) {
		c.mu.Lock()
		c.watches.remove(t, p)
		c.mu.Unlock()
		return nil
	}
	return err
}

// removeWatches removes watches and prepares the events that report it. The caller holds s.mu.
func (s *session) removeWatches(t proto.WatcherType, path string) {
	for _, e := range s.watches.remove(t, path) {
		s.removed = append(s.removed, Event{
			Type:  e,
			State: s.state,
			Path:  stripChroot(s.root, path),
			Zxid:  -1,
		})
	}
}

// Config returns the ensemble's configuration
// (docs/protocol/reconfiguration.md#configuration-text). The chroot does not matter.
func (c *Client) Config(ctx context.Context, watch bool) ([]byte, proto.Stat, error) {
	return c.Absolute().Get(ctx, proto.ConfigPath, watch)
}

// Reconfig is a change of the ensemble's configuration. Set either Members, or Joining and Leaving.
// Version is the version of the configuration to change, or -1 for any.
type Reconfig struct {
	Joining, Leaving, Members string
	Version                   int64
}

// Reconfig changes the ensemble's configuration and returns the new one.
func (c *Client) Reconfig(ctx context.Context, r Reconfig) ([]byte, proto.Stat, error) {
	null := func(s string) []byte {
		if s == "" {
			return nil
		}
		return []byte(s)
	}
	in := &proto.ReconfigRequest{
		JoiningServers: null(r.Joining),
		LeavingServers: null(r.Leaving),
		NewMembers:     null(r.Members),
		CurConfigID:    r.Version,
	}
	var out proto.GetDataResponse
	err := c.do(ctx, &request{op: proto.OpReconfig}, in, &out)
	return out.Data, out.Stat, err
}

// Join appends a child's name to a path.
func Join(path, name string) string {
	return strings.TrimSuffix(path, "/") + "/" + name
}
