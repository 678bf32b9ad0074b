package znode

import (
	"strconv"
	"strings"
	"unsafe"

	"zebu/proto"
)

func bytesString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// appendSequence appends n in Java's format %010d, in which a minus sign counts as one of the ten
// characters.
func appendSequence(b []byte, n int32) []byte {
	width := 10
	v := int64(n)
	if v < 0 {
		b = append(b, '-')
		v, width = -v, 9
	}
	var digits [10]byte
	s := strconv.AppendInt(digits[:0], v, 10)
	for range width - len(s) {
		b = append(b, '0')
	}
	return append(b, s...)
}

// nextVersion returns current + 1 if current is the expected version. If expected is -1, any
// version matches. So the result skips -1, which a client could not expect (ZOOKEEPER-4743).
func nextVersion(current, expected int32) (int32, proto.ErrCode) {
	if expected != -1 && expected != current {
		return 0, proto.ErrBadVersion
	}
	if current == -2 {
		return 0, proto.OK
	}
	return current + 1, proto.OK
}

// checkDelete checks that path can be split and is not a reserved node.
func (p *Planner) checkDelete(path string) proto.ErrCode {
	if !strings.Contains(path, "/") || strings.Contains(path, "\x00") || isReserved(path) {
		return proto.ErrBadArguments
	}
	return p.checkOrders(path)
}

func (p *Planner) planDelete(dst []byte, d *proto.Decoder) ([]byte, proto.OpCode, proto.ErrCode) {
	const op = proto.OpDelete
	var r proto.PathVersion
	r.Decode(d)
	err := firstError(decodeError(d), firstError(p.req.SessionErr, p.checkDelete(r.Path)))
	if err != proto.OK {
		return dst, op, err
	}
	parentPath, _ := split(r.Path)
	var parent, node state
	if !p.o.readState(parentPath, &parent) {
		return dst, op, p.o.t.missing(r.Path)
	}
	if !p.o.t.Permits(parent.acl, proto.PermDelete, p.req.IDs) {
		return dst, op, proto.ErrNoAuth
	}
	if !p.o.readState(r.Path, &node) {
		return dst, op, p.o.t.missing(r.Path)
	}
	if _, err := nextVersion(node.version, r.Version); err != proto.OK {
		return dst, op, err
	}
	if node.children > 0 {
		return dst, op, proto.ErrNotEmpty
	}
	p.recordDelete(r.Path, parentPath, &node, &parent)
	return proto.AppendStr(dst, r.Path), op, proto.OK
}

func (p *Planner) recordDelete(path, parentPath string, node, parent *state) {
	parent.childDeleted(p.o.zxid)
	parent.children--
	p.o.put(parentPath, parent)
	p.o.remove(path, node)
}

// planDeleteContainer plans the removal of a container or TTL node that [Tree.Reapable] has
// returned. The node may have changed since. If it is no longer due, or is now of another kind,
// planDeleteContainer returns ErrBadVersion, whereas Apache ZooKeeper deletes it.
func (p *Planner) planDeleteContainer(
	dst []byte, d *proto.Decoder,
) ([]byte, proto.OpCode, proto.ErrCode) {
	const op = proto.OpDeleteContainer
	path := d.Str()
	if err := firstError(decodeError(d), p.checkDelete(path)); err != proto.OK {
		return dst, op, err
	}
	var parent, node state
	if !p.o.readState(path, &node) {
		return dst, op, proto.ErrNoNode
	}
	if node.children > 0 {
		return dst, op, proto.ErrNotEmpty
	}
	kind := p.o.t.opts.kind(node.owner)
	reapable := kind == ownerContainer || kind == ownerTTL
	if !reapable || !p.o.t.opts.due(&node.meta, p.now, p.MaxNeverUsed) {
		return dst, op, proto.ErrBadVersion
	}
	parentPath, _ := split(path)
	if !p.o.readState(parentPath, &parent) {
		return dst, op, proto.ErrNoNode
	}
	p.recordDelete(path, parentPath, &node, &parent)
	return proto.AppendStr(dst, path), op, proto.OK
}

// lookupPermitted looks up an existing node and checks the permission on it.
func (p *Planner) lookupPermitted(path string, perm int32, s *state) proto.ErrCode {
	switch {
	case !p.o.readState(path, s):
		return p.o.t.missing(path)
	case !p.o.t.Permits(s.acl, perm, p.req.IDs):
		return proto.ErrNoAuth
	case perm != proto.PermRead:
		return p.checkOrders(path)
	}
	return proto.OK
}

func validPath(path string) proto.ErrCode {
	if !ValidatePath(path) {
		return proto.ErrBadArguments
	}
	return proto.OK
}

func (p *Planner) planSetData(dst []byte, d *proto.Decoder) ([]byte, proto.OpCode, proto.ErrCode) {
	const op = proto.OpSetData
	var r proto.SetDataRequest
	r.Decode(d)
	err := firstError(decodeError(d), firstError(p.req.SessionErr, validPath(r.Path)))
	if err != proto.OK {
		return dst, op, err
	}
	var node state
	if err := p.lookupPermitted(r.Path, proto.PermWrite, &node); err != proto.OK {
		return dst, op, err
	}
	if err := p.checkQuota(r.Path, 0, len(r.Data)-int(node.size)); err != proto.OK {
		return dst, op, err
	}
	version, err := nextVersion(node.version, r.Version)
	if err != proto.OK {
		return dst, op, err
	}
	node.dataSet(p.o.zxid, p.now, version)
	node.size = int32(len(r.Data))
	if !p.o.t.opts.NoDigest && !isSystemPath(r.Path) {
		// the only valid path with a final slash is "/"
		node.prefix = p.o.digester.prefix(strings.TrimSuffix(r.Path, "/"), r.Data)
	}
	p.o.put(r.Path, &node)
	t := proto.SetDataTxn{Path: r.Path, Data: r.Data, Version: version}
	return t.Append(dst), op, proto.OK
}

func (p *Planner) planSetACL(dst []byte, d *proto.Decoder) ([]byte, proto.OpCode, proto.ErrCode) {
	const op = proto.OpSetACL
	r := &p.setACL
	r.Decode(d)
	err := firstError(decodeError(d), firstError(p.req.SessionErr, validPath(r.Path)))
	if err != proto.OK {
		return dst, op, err
	}
	p.acl, err = p.o.t.FixupACL(p.acl[:0], r.ACL, p.req.IDs)
	err = firstError(err, p.checkTxnSize(dst, p.acl, len(r.Path)))
	if err != proto.OK {
		return dst, op, err
	}
	var node state
	if err := p.lookupPermitted(r.Path, proto.PermAdmin, &node); err != proto.OK {
		return dst, op, err
	}
	version, err := nextVersion(node.aversion, r.Version)
	if err != proto.OK {
		return dst, op, err
	}
	node.aversion = version
	node.acl = p.o.t.acls.clone(p.acl)
	p.o.put(r.Path, &node)
	t := proto.SetACLTxn{Path: r.Path, ACL: p.storedACL(r.Path, p.acl), Version: version}
	return t.Append(dst), op, proto.OK
}

func (p *Planner) planCheck(dst []byte, d *proto.Decoder) ([]byte, proto.OpCode, proto.ErrCode) {
	const op = proto.OpCheck
	var r proto.PathVersion
	r.Decode(d)
	err := firstError(decodeError(d), firstError(p.req.SessionErr, validPath(r.Path)))
	if err != proto.OK {
		return dst, op, err
	}
	var node state
	if err := p.lookupPermitted(r.Path, proto.PermRead, &node); err != proto.OK {
		return dst, op, err
	}
	if r.Version, err = nextVersion(node.version, r.Version); err != proto.OK {
		return dst, op, err
	}
	return r.Append(dst), op, proto.OK
}

// planMulti plans each operation on top of the previous ones. If one fails, it rolls all of them
// back. The transaction then still contains the operations before the failed one, followed by
// errors (docs/protocol/client.md#multi).
func (p *Planner) planMulti(dst []byte, d *proto.Decoder) ([]byte, proto.OpCode, proto.ErrCode) {
	n := p.scanMulti(*d, false)
	if n < 0 {
		return p.planKeeperMulti(dst, d)
	}
	// Each operation checks the session, but a claim has none. A server must learn if another one
	// has overtaken its claim (docs/protocol/sessions.md#claims).
	if n == 0 && p.req.SessionErr == proto.ErrSessionMoved {
		return dst, proto.OpMulti, proto.ErrSessionMoved
	}
	dst = proto.AppendInt32(dst, n)
	m := p.o.beginMulti()
	failed := false
	for i := range n {
		if failed {
			dst = appendSubError(dst, proto.ErrRuntimeInconsistency)
			continue
		}
		var h proto.MultiHeader
		h.Decode(d)
		start := len(dst)
		dst = proto.AppendInt32(proto.AppendInt32(dst, 0), 0)
		var op proto.OpCode
		var err proto.ErrCode
		dst, op, err = p.planMultiOp(dst, h.Op, d)
		// If a later operation fails, the transaction must have room for the errors.
		err = firstError(err, p.checkInheritedSize(dst, int(n-1-i)*subErrorBytes))
		if err != proto.OK {
			failed = true
			p.o.rollback(m)
			dst = appendSubError(dst[:start], err)
			continue
		}
		proto.PutInt32(dst[start:], int32(op))
		proto.PutInt32(dst[start+4:], int32(len(dst)-start-8))
	}
	p.o.endMulti()
	return dst, proto.OpMulti, proto.OK
}

const subErrorBytes = 3 * 4 // what appendSubError appends

func appendSubError(dst []byte, err proto.ErrCode) []byte {
	dst = proto.AppendInt32(proto.AppendInt32(dst, int32(proto.OpError)), 4)
	return proto.AppendInt32(dst, int32(err))
}

// planMultiOp is planSub, except that a createTTL without TTL flags becomes a create, as in
// ZooKeeper's multi.
func (p *Planner) planMultiOp(
	dst []byte, op proto.OpCode, d *proto.Decoder,
) ([]byte, proto.OpCode, proto.ErrCode) {
	if op != proto.OpCreateTTL {
		return p.planSub(dst, op, d)
	}
	p.create.Decode(d)
	if !p.create.Flags.TTL() {
		op, p.create.TTL = proto.OpCreate, -1
	}
	return p.planCreate(dst, op)
}

// CountOperations returns the number of operations in the body of a multi, which may have Keeper's.
// It returns -1 if the body is not valid.
func CountOperations(multi []byte) int {
	var p Planner
	return int(p.scanMulti(proto.NewDecoder(multi), true))
}

// scanMulti returns the number of operations in the body of a multi. It returns -1 if the body is
// malformed or contains an operation that is not valid in a multi. keeper allows Keeper's
// operations.
func (p *Planner) scanMulti(d proto.Decoder, keeper bool) int32 {
	for n := int32(0); ; n++ {
		var h proto.MultiHeader
		h.Decode(&d)
		if h.Done && d.Err() == nil {
			return n
		}
		op := h.Op
		if keeper {
			op = op.Plain()
		}
		switch op {
		case proto.OpCreate, proto.OpCreate2, proto.OpCreateContainer:
			_ = p.decodeCreate(op, &d) // d.Err is checked below
			if f := p.create.Flags; !f.Valid() || f.TTL() || p.create.ACL == nil {
				return -1
			}
		case proto.OpCreateTTL:
			p.create.Decode(&d)
		case proto.OpDelete, proto.OpCheck:
			var r proto.PathVersion
			r.Decode(&d)
			h.Op.SkipKeeperFields(&d)
		case proto.OpSetData:
			var r proto.SetDataRequest
			r.Decode(&d)
		default:
			return -1
		}
		if d.Err() != nil {
			return -1
		}
	}
}
