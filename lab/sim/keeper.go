package sim

import (
	"fmt"
	"slices"
	"strings"

	"zebu/proto"
)

// opReadFlags marks a pending getData of Keeper's feature flags.
const opReadFlags proto.OpCode = -500

// chooseKeeper returns a value for Options.Keeper. Most ensembles with ClickHouse Keeper's dialect
// have it on all servers.
func chooseKeeper(r random) uint64 {
	switch {
	case !r.chance(3):
		return 0
	case r.chance(4):
		return r.Uint64() | r.Uint64()
	}
	return ^uint64(0)
}

// useKeeper sends a request with Keeper's writes. It first reads the flags, until the connection
// has them. Only special nodes are created and deleted, because the histories of the other keys
// know only ZooKeeper's operations.
func (c *client) useKeeper() {
	w, o := c.w, &c.w.o
	if c.keeperConn != c.e {
		body := proto.PathWatchRequest{Path: proto.KeeperFlagsPath}
		c.send(request{op: proto.OpGetData, key: -1}, body.Append(nil))
		c.pending[len(c.pending)-1].op = opReadFlags
		return
	}
	steps := c.randomKeeperWrites()
	if w.chance(3) {
		c.sendAction(steps[0])
		return
	}
	key := o.key(multiParent)
	if w.chance(2) {
		key = w.intn(o.Keys)
		set := action{op: proto.OpSetData, key: key, value: c.newValue(), version: -1}
		steps = append(steps, set)
	}
	if w.chance(2) {
		checked := w.intn(o.paths())
		check := action{op: proto.OpCheckNotExists, key: checked, version: c.versions[checked]}
		if w.chance(2) {
			check.op, check.value = proto.OpCheckStat, c.newValue()
		}
		steps = append(steps, check)
	}
	c.sendMulti(key, steps...)
}

// randomKeeperWrites returns writes that either only create nodes or only delete them.
func (c *client) randomKeeperWrites() []action {
	w, o := c.w, &c.w.o
	parent, child := o.key(multiParent), o.key(multiChild)
	ensure := func(key int, mode proto.CreateMode) action {
		a := create(key, c.newValue(), mode, c.chooseACL(key))
		a.op = proto.OpCreateIfNotExists
		return a
	}
	try := func(key, version int) action {
		return action{op: proto.OpTryRemove, key: key, version: int32(version)}
	}
	// The version of a recursive delete is its limit.
	recursive := action{op: proto.OpRemoveRecursive, key: parent, version: int32(w.intn(6))}
	switch w.intn(6) {
	case 0:
		return []action{ensure(o.Keys+c.index, proto.Ephemeral)}
	case 1:
		return []action{try(child, w.intn(3)-1), try(parent, -1)}
	case 2:
		return []action{recursive, try(child, -1)}
	case 3:
		return []action{try(child, -1), recursive}
	}
	return []action{ensure(parent, proto.Persistent), ensure(child, proto.Persistent)}
}

// handleFlags handles the reply to opReadFlags.
func (c *client) handleFlags(hdr *proto.ReplyHeader, d *proto.Decoder) {
	if hdr.Err == proto.OK && proto.DecodeKeeperFlags(d.Buf())&proto.KeeperWriteFlags != 0 {
		c.keeperConn = c.e
	}
}

// keeperBody appends the request for one of Keeper's operations. A checkStat expects the length of
// its value.
func (a *action) keeperBody(w *World, b []byte) []byte {
	plain := *a
	plain.op = proto.OpCheck
	if a.op == proto.OpCreateIfNotExists {
		plain.op = proto.OpCreate2
	}
	b = plain.body(w, b)
	if a.op != proto.OpCheckStat {
		return b
	}
	const beforeLength, afterLength = 52, 12 // bytes of a Stat; its other fields are -1
	b = append(b, strings.Repeat("\xff", beforeLength)...)
	b = proto.AppendInt32(b, int32(len(a.value)))
	return append(b, strings.Repeat("\xff", afterLength)...)
}

// doKeeper is [model.do] for Keeper's operations.
func (m *model) doKeeper(a *action) (body []byte, err proto.ErrCode) {
	switch a.op {
	case proto.OpCreateIfNotExists:
		if _, err = m.create(a); err == proto.OK || err == proto.ErrNodeExists {
			body, err = proto.AppendStr(nil, m.w.path(a.key)), proto.OK
		}
	case proto.OpTryRemove:
		if err = m.remove(a); err != proto.ErrNoAuth {
			err = proto.OK
		}
	case proto.OpRemoveRecursive:
		err = m.removeRecursive(a)
	default:
		err = m.check(a)
	}
	m.w.check.count(fmt.Sprintf("%v %v", a.op, err.String()))
	return body, err
}

// removeRecursive deletes multiParent. That needs the permission DELETE on each node itself.
func (m *model) removeRecursive(a *action) proto.ErrCode {
	n, child := &m.nodes[a.key], m.w.o.key(multiChild)
	denies := func(list acl) bool { return !list.permits(m.user, proto.PermDelete) }
	switch {
	case !n.exists:
		return proto.OK
	case 1+n.stat.NumChildren > max(a.version, 1):
		return proto.ErrNotEmpty
	case denies(n.acl), denies(m.nodes[child].acl),
		slices.ContainsFunc(m.sequential, func(s sequentialNode) bool { return denies(s.acl) }):
		return proto.ErrNoAuth
	}
	m.unordered = true
	m.dropSequential(func(sequentialNode) bool { return true })
	if m.nodes[child].exists {
		m.drop(child)
	}
	m.drop(a.key)
	return proto.OK
}

func (m *model) check(a *action) proto.ErrCode {
	n := &m.nodes[a.key]
	matches := n.exists && (a.version == -1 || a.version == n.stat.Version)
	switch {
	case n.exists && !n.acl.permits(m.user, proto.PermRead):
		return proto.ErrNoAuth
	case a.op == proto.OpCheckNotExists && matches:
		return proto.ErrNodeExists
	case a.op == proto.OpCheckNotExists:
		return proto.OK
	case !n.exists:
		return proto.ErrNoNode
	case !matches || len(a.value) != len(n.value):
		return proto.ErrBadVersion
	}
	return proto.OK
}
