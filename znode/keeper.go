package znode

// This file plans the writes of ClickHouse Keeper (docs/protocol/keeper.md#transactions).
//
// They need no new kind of transaction. Each becomes a group of operations in a multi: a check that
// serves as a marker, and then the creates or deletes, if there are any. The marker's path is
// /keeper/CODE, with the code of the request's operation. Its version is the number of operations
// that follow in the group. Applying a check does nothing, in Apache ZooKeeper too. No client's
// check has such a path, because these nodes do not exist. So every server can make the reply from
// the committed transaction alone, also after an election.

import (
	"slices"
	"strconv"
	"strings"

	"zebu/proto"
)

// KeeperID is among the identities of a request that may contain Keeper's operations. In this way a
// learner tells the leader which dialect its client speaks. No ACL matches it.
var KeeperID = proto.ID{Scheme: "keeper", ID: "dialect"}

const (
	markerPrefix = proto.KeeperPath + "/"
	// txnSlack is the number of bytes by which the operations of a transaction may exceed
	// jute.maxbuffer. Apache ZooKeeper allows 1,024, which must include the header and the digest.
	txnSlack  = 512
	subHeader = 8 // the type and the length of an operation in a multi transaction
)

// KeeperGroup splits the results of a successful multi after those of the request's first
// operation. op is that operation if it is one of Keeper's, and otherwise 0. group contains its
// results without the marker.
func KeeperGroup(results []OpResult) (op proto.OpCode, group, rest []OpResult) {
	first := &results[0]
	text, isMarker := strings.CutPrefix(first.Path, markerPrefix)
	if isMarker && first.Type == proto.OpCheck {
		code, _ := strconv.Atoi(text)
		op, n := proto.OpCode(code), int(first.version)
		if op.IsKeeper() && n >= 0 && n < len(results) {
			return op, results[1 : 1+n], results[1+n:]
		}
	}
	return 0, results[:1], results[1:]
}

// reservedForKeeper reports whether path is /keeper or below it, and clients must not use it. If
// a user has created /keeper under another leader, it is an ordinary node, so it can be deleted.
func (t *Tree) reservedForKeeper(path string) bool {
	if !t.opts.Keeper {
		return false
	}
	below := path == proto.KeeperPath || strings.HasPrefix(path, markerPrefix)
	return below && t.Lookup(proto.KeeperPath) == nil
}

// missing returns the error for a write to path if the node or its parent does not exist.
func (t *Tree) missing(path string) proto.ErrCode {
	if t.reservedForKeeper(path) {
		return proto.ErrBadArguments
	}
	return proto.ErrNoNode
}

// keeperTxn is a multi transaction with Keeper's operations, while it is planned.
type keeperTxn struct {
	p     *Planner
	buf   []byte
	count int32 // the number of operations in buf
	end   int   // the greatest allowed length of buf

	visited int // the number of paths that recursive deletes have visited

	// planned has the records of existing nodes, which may not be in the tree yet, by the path of
	// their parent. It is nil until it is needed, and then includes the first undos of the multi.
	planned map[string][]*record
	undos   int
}

// removalWork is the work of recursive deletes that adds nothing to the log, so that nothing else
// limits it. A request of a few bytes can cause much of it, and a batch of such requests would keep
// the leader from everything else.
type removalWork struct {
	since    proto.Zxid // the counts begin again when this transaction has been applied
	failed   int        // the nodes that failed transactions have visited
	searched int        // the outstanding changes that have been searched for children
}

// A recursive delete fails with NOTEMPTY in two further cases, which last until the earlier
// requests are committed:
//
//   - Failed recursive deletes have just visited maxFailed nodes, and this one has more than
//     smallRemoval to delete.
//   - The subtree has nodes that are not committed yet, and earlier recursive deletes have just
//     searched maxSearched uncommitted changes for such nodes.
const (
	maxFailed    = 20_000
	maxSearched  = 200_000
	smallRemoval = 100 // the nodes that a transaction may still visit above maxFailed
)

// recentWork returns the counts that apply to the transaction that is being planned.
func (p *Planner) recentWork() *removalWork {
	if p.removalWork.since <= p.o.t.LastZxid() {
		p.removalWork = removalWork{since: p.o.zxid}
	}
	return &p.removalWork
}

// rollback reverts a transaction that has failed.
func (x *keeperTxn) rollback(m savepoint) {
	x.p.o.rollback(m)
	x.p.recentWork().failed += x.visited
}

func (p *Planner) speaksKeeper() bool {
	return p.o.t.opts.Keeper && slices.Contains(p.req.IDs, KeeperID)
}

// beginKeeperTxn begins the body of a multi transaction at the end of dst.
func (p *Planner) beginKeeperTxn(dst []byte) keeperTxn {
	end := len(dst) + p.o.t.opts.MaxBuffer + txnSlack
	return keeperTxn{p: p, buf: proto.AppendInt32(dst, 0), end: end}
}

// planKeeperWrite plans one of Keeper's writes that is not part of a multi.
func (p *Planner) planKeeperWrite(
	dst []byte, op proto.OpCode, d *proto.Decoder,
) ([]byte, proto.OpCode, proto.ErrCode) {
	if !p.speaksKeeper() {
		return dst, op, proto.ErrUnimplemented
	}
	m := p.o.beginMulti()
	x := p.beginKeeperTxn(dst)
	if err := x.plan(op, d); err != proto.OK {
		x.rollback(m)
		return dst, op, err
	}
	p.o.endMulti()
	proto.PutInt32(x.buf[len(dst):], x.count)
	return x.buf, proto.OpMulti, proto.OK
}

// planKeeperMulti plans a multi that is not valid in ZooKeeper's protocol. If an operation fails,
// the transaction has one error for each operation of the request, as the reply will.
func (p *Planner) planKeeperMulti(
	dst []byte, d *proto.Decoder,
) ([]byte, proto.OpCode, proto.ErrCode) {
	n := p.scanMulti(*d, p.speaksKeeper())
	if n < 0 {
		return dst, proto.OpMulti, proto.ErrMarshalling
	}
	m := p.o.beginMulti()
	x := p.beginKeeperTxn(dst)
	for i := range n {
		var h proto.MultiHeader
		h.Decode(d)
		if err := x.plan(h.Op, d); err != proto.OK {
			x.rollback(m)
			return appendFailedMulti(dst, n, i, err), proto.OpMulti, proto.OK
		}
	}
	p.o.endMulti()
	proto.PutInt32(x.buf[len(dst):], x.count)
	return x.buf, proto.OpMulti, proto.OK
}

// appendFailedMulti appends a multi of n operations, of which one has failed with err.
func appendFailedMulti(dst []byte, n, failed int32, err proto.ErrCode) []byte {
	dst = proto.AppendInt32(dst, n)
	for range failed {
		dst = appendSubError(dst, proto.OK)
	}
	dst = appendSubError(dst, err)
	for range n - failed - 1 {
		dst = appendSubError(dst, proto.ErrRuntimeInconsistency)
	}
	return dst
}

// plan plans one operation of the request. After an error, the caller must roll back.
func (x *keeperTxn) plan(op proto.OpCode, d *proto.Decoder) (err proto.ErrCode) {
	if op.IsKeeper() {
		x.addCheck(markerPrefix + strconv.Itoa(int(op)))
		version, before := len(x.buf)-4, x.count
		err = x.planGroup(op, d)
		proto.PutInt32(x.buf[version:], x.count-before)
	} else {
		err = x.planPlain(op, d)
	}
	if err == proto.OK && len(x.buf) > x.end {
		return proto.ErrBadArguments
	}
	return err
}

func (x *keeperTxn) planGroup(op proto.OpCode, d *proto.Decoder) proto.ErrCode {
	switch op {
	case proto.OpCreateIfNotExists:
		return x.createIfNotExists(d)
	case proto.OpRemoveRecursive:
		return x.removeRecursive(d)
	case proto.OpTryRemove:
		err := x.planPlain(proto.OpDelete, d)
		if err == proto.ErrNoNode || err == proto.ErrBadVersion || err == proto.ErrNotEmpty {
			return proto.OK
		}
		return err
	}
	return firstError(x.p.req.SessionErr, x.p.o.check(op, d, x.p.req.IDs))
}

// planPlain plans one of ZooKeeper's operations. If that fails, it adds nothing.
func (x *keeperTxn) planPlain(op proto.OpCode, d *proto.Decoder) proto.ErrCode {
	buf, op, err := x.p.planMultiOp(x.beginOp(), op, d)
	if err == proto.OK {
		x.endOp(buf, op)
	}
	return err
}

// beginOp returns a buffer to which the body of an operation can be appended. endOp adds it.
func (x *keeperTxn) beginOp() []byte { return append(x.buf, make([]byte, subHeader)...) }

func (x *keeperTxn) endOp(buf []byte, op proto.OpCode) {
	start := len(x.buf)
	proto.PutInt32(buf[start:], int32(op))
	proto.PutInt32(buf[start+4:], int32(len(buf)-start-subHeader))
	x.buf = buf
	x.count++
}

func (x *keeperTxn) addCheck(path string) {
	check := proto.PathVersion{Path: path}
	x.endOp(check.Append(x.beginOp()), proto.OpCheck)
}

// createIfNotExists plans a create. If the node exists, it plans a check instead, from which the
// reply gets the path.
func (x *keeperTxn) createIfNotExists(d *proto.Decoder) proto.ErrCode {
	err := x.planPlain(proto.OpCreate, d)
	switch c := &x.p.create; {
	case err != proto.OK && err != proto.ErrNodeExists:
		return err
	case c.Flags.Sequential():
		return proto.ErrBadArguments
	case err == proto.ErrNodeExists:
		x.addCheck(c.Path)
	}
	return proto.OK
}

func (x *keeperTxn) removeRecursive(d *proto.Decoder) proto.ErrCode {
	p := x.p
	path, limit := d.Str(), uint32(d.Int32())
	err := firstError(decodeError(d), p.req.SessionErr)
	if err = firstError(err, firstError(validPath(path), p.checkDelete(path))); err != proto.OK {
		return err
	}
	if p.o.t.reservedForKeeper(path) {
		return proto.ErrBadArguments
	}
	parentPath, _ := split(path)
	var parent state
	switch p.lookupPermitted(parentPath, proto.PermDelete, &parent) {
	case proto.ErrNoNode:
		return proto.OK
	case proto.ErrNoAuth:
		return proto.ErrNoAuth
	}
	// As in Keeper, the top node counts, but a limit of 0 allows a node without children.
	left := removalBudget{nodes: max(int64(limit), 1), bytes: int64(x.end - len(x.buf))}
	return x.removeSubtree(path, &left)
}

// removalBudget is what a recursive delete may still add to its transaction.
type removalBudget struct{ nodes, bytes int64 }

// removeSubtree plans the deletion of a node and its descendants, children first. It does nothing
// if the node does not exist.
func (x *keeperTxn) removeSubtree(path string, left *removalBudget) proto.ErrCode {
	p := x.p
	x.visited++
	if x.visited > smallRemoval && p.recentWork().failed > maxFailed {
		return proto.ErrNotEmpty
	}
	var node, parent state
	if !p.o.readState(path, &node) {
		return proto.OK
	}
	size := int64(subHeader + 4 + len(path))
	left.nodes--
	left.bytes -= size
	// Each child needs more bytes than this node. So most large subtrees are refused at once.
	if n := int64(node.children); n > left.nodes || n*size > left.bytes {
		return proto.ErrNotEmpty
	}
	if !p.o.t.Permits(node.acl, proto.PermDelete, p.req.IDs) {
		return proto.ErrNoAuth
	}
	if node.children > 0 {
		if err := x.removeChildren(path, &node, left); err != proto.OK {
			return err
		}
	}
	parentPath, _ := split(path)
	p.o.readState(parentPath, &parent)
	p.recordDelete(path, parentPath, &node, &parent)
	x.endOp(proto.AppendStr(x.beginOp(), path), proto.OpDelete)
	return proto.OK
}

// removeChildren plans the deletion of the descendants of a node, and updates node.
func (x *keeperTxn) removeChildren(path string, node *state, left *removalBudget) proto.ErrCode {
	o := &x.p.o
	if n := o.t.Lookup(path); n != nil && n.czxid == node.czxid {
		for child := range o.t.Children(n) {
			if err := x.removeSubtree(path+"/"+child.Name(), left); err != proto.OK {
				return err
			}
		}
	}
	o.readState(path, node)
	if node.children == 0 {
		return proto.OK
	}
	if x.planned == nil && x.p.recentWork().searched > maxSearched {
		return proto.ErrNotEmpty
	}
	for _, child := range x.plannedChildren(path) {
		if err := x.removeSubtree(child, left); err != proto.OK {
			return err
		}
	}
	o.readState(path, node)
	if node.children != 0 {
		return proto.ErrRuntimeInconsistency // a child was not found, so nothing is deleted
	}
	return proto.OK
}

// plannedChildren returns the paths of the children of a node that may not be in the tree yet. The
// caller must delete them. The list may contain duplicates and nodes that no longer exist. The
// first call visits all outstanding changes.
func (x *keeperTxn) plannedChildren(path string) (paths []string) {
	o := &x.p.o
	if x.planned == nil {
		x.planned = map[string][]*record{}
		x.p.recentWork().searched += len(o.changes) - o.head
		for _, change := range o.changes[o.head:] {
			if change.zxid != o.zxid && change.zxid == change.rec.zxid {
				x.notePlanned(change.rec)
			}
		}
	}
	for ; x.undos < len(o.undos); x.undos++ {
		x.notePlanned(o.undos[x.undos].rec)
	}
	for _, r := range x.planned[path] {
		paths = append(paths, r.path())
	}
	delete(x.planned, path)
	return paths
}

func (x *keeperTxn) notePlanned(r *record) {
	if r.exists && r.path() != "" {
		parent, _ := split(r.path())
		x.planned[parent] = append(x.planned[parent], r)
	}
}

// Check carries out a check, checkNotExists or checkStat request on the current state.
func (t *Tree) Check(op proto.OpCode, d *proto.Decoder, ids []proto.ID) proto.ErrCode {
	o := outstanding{t: t}
	return o.check(op, d, ids)
}

// check is [Tree.Check] on the state after all planned transactions.
func (o *outstanding) check(op proto.OpCode, d *proto.Decoder, ids []proto.ID) proto.ErrCode {
	var r proto.PathVersion
	var want proto.Stat
	r.Decode(d)
	if op == proto.OpCheckStat {
		want.Decode(d)
	}
	if err := firstError(decodeError(d), validPath(r.Path)); err != proto.OK {
		return err
	}
	var node state
	exists := o.readState(r.Path, &node)
	matches := r.Version == -1 || r.Version == node.version
	switch {
	case o.t.reservedForKeeper(r.Path):
		return proto.ErrBadArguments
	case exists && !o.t.Permits(node.acl, proto.PermRead, ids):
		return proto.ErrNoAuth
	case op == proto.OpCheckNotExists:
		if exists && matches {
			return proto.ErrNodeExists
		}
	case !exists:
		return proto.ErrNoNode
	case !matches, op == proto.OpCheckStat && !o.t.hasStat(&node, &want):
		return proto.ErrBadVersion
	}
	return proto.OK
}

// hasStat compares a node with all fields of want that are not -1.
func (t *Tree) hasStat(s *state, want *proto.Stat) bool {
	var st proto.Stat
	t.Stat(&Node{meta: s.meta, numChildren: uint32(s.children)}, &st)
	return fits(want.Czxid, st.Czxid) && fits(want.Mzxid, st.Mzxid) &&
		fits(want.Ctime, st.Ctime) && fits(want.Mtime, st.Mtime) &&
		fits(want.Version, st.Version) && fits(want.Cversion, st.Cversion) &&
		fits(want.Aversion, st.Aversion) && fits(want.EphemeralOwner, st.EphemeralOwner) &&
		fits(want.DataLength, s.size) && fits(want.NumChildren, st.NumChildren) &&
		fits(want.Pzxid, st.Pzxid)
}

func fits[T ~int32 | ~int64](want, got T) bool { return want == -1 || want == got }
