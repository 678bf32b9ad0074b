package reads

import (
	"strings"

	"zebu/proto"
	"zebu/replica/internal/requests"
	"zebu/znode"
)

// The filters of filteredList and listWithData requests, which select the children to list.
const (
	allChildren = iota
	persistentChildren
	ephemeralChildren
)

// visitCost is the number of bytes that each visited child is charged against maxMultiReadBytes.
// Filters and ACLs can omit children from the reply, so the reply's size alone would not limit the
// work.
const visitCost = 16

// keeperRead builds the reply to one read in Keeper's dialect (docs/protocol/keeper.md#reads). The
// read fails with a marshalling error if the reply would exceed maxMultiReadBytes.
type keeperRead struct {
	r    *Reader
	tree *znode.Tree
	c    Client
	d    *proto.Decoder // the rest of the request
	buf  []byte         // the reply is appended to it
	end  int            // the limit on len(buf); shared parts and visited children lower it
}

// readKeeper handles the reads that only Keeper has, or that differ from ZooKeeper's.
func (r *Reader) readKeeper(c *Client, op proto.OpCode, body, dst []byte) ([]byte, Effect) {
	// This decoder escapes to the heap. Using the caller's would make every read allocate.
	d := proto.NewDecoder(body)
	k := keeperRead{
		r:    r,
		tree: r.State.Tree,
		c:    *c, // a copy, so that the Client of other reads stays on the stack
		d:    &d,
		buf:  dst,
		end:  len(dst) + maxMultiReadBytes,
	}
	var effect Effect
	switch op {
	case proto.OpCheck, proto.OpCheckNotExists, proto.OpCheckStat:
		effect.Err = r.State.Tree.Check(op, &d, c.IDs)
	case proto.OpMultiRead:
		effect = k.multi()
	case proto.OpFilteredList, proto.OpListWithData, proto.OpListRecursive:
		effect = k.readOne(op)
	default:
		effect = Effect{Err: proto.ErrUnimplemented, Close: true}
	}
	return k.buf, effect
}

// readOne handles one of the reads that can be part of a multiRead.
func (k *keeperRead) readOne(op proto.OpCode) (effect Effect) {
	switch op {
	case proto.OpGetData, proto.OpExists, proto.OpGetChildren, proto.OpGetChildren2:
		k.buf, effect = k.r.readNode(&k.c, op, k.d, k.buf)
	case proto.OpFilteredList, proto.OpListWithData:
		effect = k.list(op)
	case proto.OpListRecursive:
		effect.Err = k.listRecursive()
	default:
		return fail(proto.ErrMarshalling)
	}
	if k.tooLarge() {
		return fail(proto.ErrMarshalling)
	}
	return effect
}

func (k *keeperRead) tooLarge() bool { return len(k.buf) > k.end }

// multi handles Keeper's multiRead. Unlike in ZooKeeper, the operations can set watches, and the
// result of a failed one has the operation's type instead of OpError, and no body. If the request
// fails as a whole, no watch is set.
func (k *keeperRead) multi() (all Effect) {
	for {
		var h proto.MultiHeader
		h.Decode(k.d)
		if k.d.Err() != nil {
			return fail(proto.ErrMarshalling)
		}
		if h.Done {
			k.buf = requests.AppendMultiEnd(k.buf)
			return all
		}
		result := proto.MultiHeader{Op: h.Op}
		if h.Op == proto.OpFilteredList {
			result.Op = proto.OpGetChildren2
		}
		at := len(k.buf)
		k.buf = result.Append(k.buf)
		effect := k.readOne(h.Op)
		k.end -= effect.Shared.Size()
		if effect.Err == proto.ErrMarshalling || k.tooLarge() {
			return fail(proto.ErrMarshalling)
		}
		all.Shared = all.Shared.join(effect.Shared)
		result.Err = effect.Err
		if result.Err != proto.OK {
			k.buf = result.Append(k.buf[:at])
		}
		if effect.Watch.Path != "" {
			all.Watch = all.Watch.with(effect.Watch)
		}
	}
}

// with returns the linked list w with other prepended. A w without a path is the empty list.
func (w Watch) with(other Watch) Watch {
	if w.Path != "" {
		other.next = &w
	}
	return other
}

func (k *keeperRead) readable(n *znode.Node) bool {
	return k.tree.Permits(k.tree.ACL(n), proto.PermRead, k.c.IDs)
}

// lookup returns the node at path. It fails if the request was malformed, or if the node is missing
// or the client may not read it.
func (k *keeperRead) lookup(path string) (*znode.Node, proto.ErrCode) {
	n := k.tree.Lookup(path)
	switch {
	case k.d.Err() != nil:
		return nil, proto.ErrMarshalling
	case n == nil:
		return nil, proto.ErrNoNode
	case !k.readable(n):
		return nil, proto.ErrNoAuth
	}
	return n, proto.OK
}

// list handles filteredList and listWithData.
func (k *keeperRead) list(op proto.OpCode) Effect {
	path, watch, kind := k.d.Str(), k.d.Bool(), k.d.Byte()
	var withStat, withData bool
	if op == proto.OpListWithData {
		withStat, withData = k.d.Bool(), k.d.Bool()
	}
	parent, err := k.lookup(path)
	switch {
	case err != proto.OK:
		return fail(err)
	case kind > ephemeralChildren:
		return fail(proto.ErrBadArguments)
	}
	var children []*znode.Node
	var effect Effect
	if kind == allChildren && !withStat && !withData {
		k.buf, effect.Shared = k.r.appendChildren(k.buf, path, parent)
	} else {
		if children, err = k.filter(parent, kind); err != proto.OK {
			return fail(err)
		}
		k.appendEach(true, children, func(n *znode.Node) {
			k.buf = proto.AppendStr(k.buf, n.Name())
		})
	}
	k.appendStat(parent)
	if op == proto.OpListWithData {
		k.appendEach(withStat, children, k.appendStat)
		k.appendEach(withData, children, func(n *znode.Node) {
			k.buf = proto.AppendBuf(k.buf, n.Data())
		})
	}
	if watch {
		effect.Watch = Watch{Path: path, Child: true}
	}
	return effect
}

// filter returns the children that kind selects: all, persistent or ephemeral ones. It fails unless
// the client may read every child, because whether a node is ephemeral is part of its Stat.
func (k *keeperRead) filter(parent *znode.Node, kind byte) (found []*znode.Node, _ proto.ErrCode) {
	k.end -= parent.NumChildren() * visitCost
	if k.tooLarge() {
		return nil, proto.ErrMarshalling
	}
	for n := range k.tree.Children(parent) {
		if !k.readable(n) {
			return nil, proto.ErrNoAuth
		}
		var st proto.Stat
		k.tree.Stat(n, &st)
		if kind == allChildren || (kind == ephemeralChildren) == (st.EphemeralOwner != 0) {
			found = append(found, n)
		}
	}
	return found, proto.OK
}

// appendEach appends a Jute vector with one element per node, or an empty vector if wanted is
// false.
func (k *keeperRead) appendEach(wanted bool, nodes []*znode.Node, add func(*znode.Node)) {
	if !wanted {
		nodes = nil
	}
	k.buf = proto.AppendInt32(k.buf, int32(len(nodes)))
	for i := 0; i < len(nodes) && !k.tooLarge(); i++ {
		add(nodes[i])
	}
}

func (k *keeperRead) appendStat(n *znode.Node) {
	var st proto.Stat
	k.tree.Stat(n, &st)
	k.buf = st.Append(k.buf)
}

// listRecursive appends the paths of the readable descendants of a node, level by level.
func (k *keeperRead) listRecursive() proto.ErrCode {
	type directory struct {
		node *znode.Node
		path string
	}
	path, limit := k.d.Str(), uint32(k.d.Int32())
	top, err := k.lookup(path)
	if err != proto.OK {
		return err
	}
	start, count := len(k.buf), uint32(0)
	k.buf = proto.AppendInt32(k.buf, 0)
	queue := []directory{{top, strings.TrimSuffix(path, "/")}}
	for ; len(queue) > 0; queue = queue[1:] {
		for n := range k.tree.Children(queue[0].node) {
			if count == limit || k.tooLarge() {
				break
			}
			k.end -= visitCost
			if !k.readable(n) {
				continue
			}
			child := queue[0].path + "/" + n.Name()
			k.buf = proto.AppendStr(k.buf, child)
			count++
			if n.NumChildren() > 0 {
				queue = append(queue, directory{n, child})
			}
		}
	}
	proto.PutInt32(k.buf[start:], int32(count))
	return proto.OK
}
