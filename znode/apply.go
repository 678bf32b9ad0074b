package znode

import (
	"errors"
	"fmt"
	"slices"

	"zebu/proto"
)

// Change is a change that can trigger watches.
type Change struct {
	Type proto.EventType
	Path string
	// Watchers need READ on ACL (docs/protocol/watches.md#triggers). The list never changes.
	ACL  []proto.ACL
	Size int // length of the written data
}

// TTLCounts are the numbers of created and deleted nodes with a TTL.
type TTLCounts struct{ Created, Deleted int64 }

// OpResult is the result of one operation of a multi. Type is the type of its transaction, or
// OpError if the operation failed or was not executed.
type OpResult struct {
	Type proto.OpCode
	Err  proto.ErrCode
	Path string
	Stat proto.Stat // create and setData set it

	version int32 // for [KeeperGroup]
}

// Result is the result of an applied transaction. The caller can pass the same Result to
// [Tree.Apply] again. Paths alias the transaction's bytes, except those of ephemeral nodes that a
// closeSession transaction does not list.
type Result struct {
	Type proto.OpCode // the transaction's type
	// For a multi, Err is the error of the failed operation, but the header of the reply contains 0
	// (docs/protocol/client.md#multi).
	Err    proto.ErrCode
	Path   string
	Stat   proto.Stat // create, setData, reconfig and setACL set it
	Config []byte     // the configuration of a reconfig, as text; aliases the transaction
	// Record is a transaction of the etcd API, which does not change the tree. It aliases the
	// transaction's bytes.
	Record  []byte
	Timeout int32      // createSession sets it, in milliseconds
	Changes []Change   // in the order in which watches fire
	Ops     []OpResult // multi sets it
	TTL     TTLCounts

	Uninherited Uninherited

	// HasDigest reports whether the transaction contains a digest. Digest is then the digest that
	// the leader's tree has after the transaction.
	HasDigest bool
	Digest    proto.TxnDigest
}

// maxKeptResults is the largest capacity of Changes and Ops that a Result keeps for the next
// transaction.
const maxKeptResults = 1 << 14

func (r *Result) reset(op proto.OpCode) {
	if cap(r.Changes) > maxKeptResults || cap(r.Ops) > maxKeptResults {
		*r = Result{}
	}
	clear(r.Changes)
	*r = Result{Type: op, Changes: r.Changes[:0], Ops: r.Ops[:0]}
}

var (
	errTxnType = errors.New("unsupported type")
	errTxnPath = errors.New("not a path")
)

// Apply applies the transaction with header h. body is the rest of the transaction.
//
// Errors that a client can see are in res.Err, and so are NONODE and NODEEXISTS, which occur when a
// log is replayed over a fuzzy snapshot. If Apply returns an error, the transaction could not be
// decoded, and nothing has changed. [Tree.LastZxid] advances after all changes of the transaction.
func (t *Tree) Apply(h *proto.TxnHeader, body []byte, res *Result) error {
	res.reset(h.Type)
	d := proto.NewDecoder(body)
	x := &t.txns.txn
	if err := t.txns.decode(h, h.Type, &d); err != nil {
		return fmt.Errorf("apply %v of type %v: %w", h.Zxid, h.Type, err)
	}
	if d.Remaining() >= digestLen {
		res.HasDigest = true
		res.Digest.Decode(&d)
	}
	switch h.Type {
	case proto.OpMulti:
		if err := t.applyMulti(h, res); err != nil {
			return fmt.Errorf("apply %v: %w", h.Zxid, err)
		}
	case proto.OpCloseSession:
		t.closeSession(h.ClientID, h.Zxid, x.paths, res)
	default:
		res.Path, res.Timeout = x.path, x.timeout
		res.Err = t.applyOne(h, x, &res.Stat, res)
		switch h.Type {
		case proto.OpReconfig:
			res.Config = x.data
		case proto.OpEtcd:
			res.Record = x.data
		}
	}
	t.last = max(t.last, h.Zxid)
	return nil
}

// applyOne applies any transaction except multi and closeSession.
func (t *Tree) applyOne(h *proto.TxnHeader, tx *txn, st *proto.Stat, res *Result) proto.ErrCode {
	switch tx.op {
	case proto.OpCreate, proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		return t.applyCreate(h, tx, st, res)
	case proto.OpDelete, proto.OpDeleteContainer:
		return t.applyDelete(tx.path, h.Zxid, res)
	case proto.OpSetData, proto.OpReconfig:
		return t.applySetData(h, tx, st, res)
	case proto.OpSetACL:
		return t.applySetACL(tx, st)
	case proto.OpError:
		return tx.err
	}
	// A createSession changes the session table, an etcd transaction the key space, and a check
	// nothing.
	return proto.OK
}

func (t *Tree) applyCreate(h *proto.TxnHeader, tx *txn, st *proto.Stat, res *Result) proto.ErrCode {
	parentPath, name := split(tx.path)
	parent := t.resolve(parentPath)
	if parent == 0 {
		return proto.ErrNoNode
	}
	p := t.writable(parent)
	p.childCreated(tx.version, h.Zxid)
	t.updateDigest(p)
	acl := t.acls.acquire(tx.acl)
	if old := t.find(parent, name); old != 0 {
		// A fuzzy snapshot already contains the node. The snapshot may lack its access control
		// list, so set the list again.
		n := t.writable(old)
		t.acls.release(n.acl)
		n.acl = acl
		return proto.ErrNodeExists
	}
	if acl == aclOpen && p.acl != aclOpen && proto.Inherits(t.ACL(p)) {
		res.Uninherited = Uninherited{res.Uninherited.Count + 1, tx.path}
	}
	var m meta
	m.created(h.Zxid, h.Time, tx.owner)
	n := t.node(t.insert(parent, name, tx.path, tx.data, acl, &m))
	t.quotaCreated(parentPath, name, tx.path, len(tx.data))
	t.Stat(n, st)
	if t.opts.kind(tx.owner) == ownerTTL {
		res.TTL.Created++
	}
	res.Changes = append(res.Changes,
		Change{proto.EventNodeCreated, tx.path, t.ACL(n), len(tx.data)},
		Change{proto.EventNodeChildrenChanged, watchPath(parentPath), t.ACL(t.node(parent)), 0})
	return proto.OK
}

func (t *Tree) applyDelete(path string, z proto.Zxid, res *Result) proto.ErrCode {
	if !canSplit(path) {
		return proto.ErrNoNode
	}
	parentPath, name := split(path)
	parent := t.resolve(parentPath)
	if parent == 0 {
		return proto.ErrNoNode
	}
	// Update the parent first. A fuzzy snapshot may lack the node but not yet contain this change
	// of its parent.
	t.childDeleted(parent, z)
	idx := t.find(parent, name)
	if idx == 0 {
		return proto.ErrNoNode
	}
	t.deleteNode(idx, path, res)
	return proto.OK
}

// childDeleted updates the parent of a node that transaction z deletes.
func (t *Tree) childDeleted(parent uint32, z proto.Zxid) {
	if t.node(parent).pzxid < z {
		p := t.writable(parent)
		p.childDeleted(z)
		t.updateDigest(p)
	}
}

// deleteNode deletes a node whose parent has been updated.
func (t *Tree) deleteNode(idx uint32, path string, res *Result) {
	parentPath, name := split(path)
	if t.node(idx).firstChild != 0 {
		t.removeBelow(idx, path)
	}
	n := t.node(idx)
	parent, acl, size := n.parent, t.ACL(n), n.dataLen()
	if t.opts.kind(n.owner) == ownerTTL {
		res.TTL.Deleted++
	}
	t.remove(idx, path)
	t.quotaDeleted(parentPath, name, path, size)
	res.Changes = append(res.Changes,
		Change{proto.EventNodeDeleted, path, acl, 0},
		Change{proto.EventNodeChildrenChanged, watchPath(parentPath), t.ACL(t.node(parent)), 0})
}

// removeBelow removes all descendants of a node that a transaction deletes. The node had none when
// the transaction was planned. Those in the tree come from later transactions that a fuzzy snapshot
// already contains, and the replay creates them again.
func (t *Tree) removeBelow(top uint32, path string) {
	for idx := t.node(top).firstChild; idx != 0; idx = t.node(top).firstChild {
		for c := t.node(idx).firstChild; c != 0; c = t.node(idx).firstChild {
			idx = c
		}
		p := t.pathOf(idx)
		parentPath, name := split(p)
		size := t.node(idx).dataLen()
		t.remove(idx, p)
		t.quotaDeleted(parentPath, name, p, size)
	}
}

func (t *Tree) applySetData(
	h *proto.TxnHeader, tx *txn, st *proto.Stat, res *Result,
) proto.ErrCode {
	idx := t.resolve(tx.path)
	if idx == 0 {
		return proto.ErrNoNode
	}
	n := t.writable(idx)
	delta := len(tx.data) - n.dataLen()
	n.dataSet(h.Zxid, h.Time, tx.version)
	t.setPayload(n, tx.path, tx.data)
	t.updateDigest(n)
	t.Stat(n, st)
	t.quotaChanged(tx.path, 0, delta)
	change := Change{proto.EventNodeDataChanged, tx.path, t.ACL(n), len(tx.data)}
	res.Changes = append(res.Changes, change)
	return proto.OK
}

func (t *Tree) applySetACL(tx *txn, st *proto.Stat) proto.ErrCode {
	idx := t.resolve(tx.path)
	if idx == 0 {
		return proto.ErrNoNode
	}
	n := t.writable(idx)
	acl := t.acls.acquire(tx.acl)
	t.acls.release(n.acl)
	n.acl, n.aversion = acl, tx.version
	t.updateDigest(n)
	t.Stat(n, st)
	return proto.OK
}

// applyMulti applies the operations of t.txns.multi. If one of them is an error, it applies none.
func (t *Tree) applyMulti(h *proto.TxnHeader, res *Result) error {
	subs := t.txns.multi.Txns
	failed := false
	for i := range subs {
		d := proto.NewDecoder(subs[i].Data)
		if err := t.txns.decodeSub(h, subs[i].Type, &d); err != nil {
			return fmt.Errorf("operation %d of multi, type %v: %w", i, subs[i].Type, err)
		}
		failed = failed || subs[i].Type == proto.OpError
	}
	after := false // the failed operation has been reached
	for i := range subs {
		d := proto.NewDecoder(subs[i].Data)
		if err := t.txns.decodeSub(h, subs[i].Type, &d); err != nil {
			return err
		}
		x := &t.txns.txn
		res.Ops = append(res.Ops, OpResult{Type: x.op, Path: x.path, version: x.version})
		op := &res.Ops[len(res.Ops)-1]
		switch {
		case !failed:
			op.Err = t.applyOne(h, x, &op.Stat, res)
		case x.op == proto.OpError:
			op.Err, after = x.err, true
		default:
			*op = OpResult{Type: proto.OpError}
			if after {
				op.Err = proto.ErrRuntimeInconsistency
			}
		}
		if res.Err == proto.OK {
			res.Err = op.Err
		}
	}
	return nil
}

// closeSession deletes the nodes that the transaction lists, and then all others that the session
// owns. The transaction may have no list.
func (t *Tree) closeSession(s proto.SessionID, z proto.Zxid, paths []string, res *Result) {
	res.Changes = slices.Grow(res.Changes, 2*len(t.owned.sessions[s]))
	for _, p := range paths {
		_ = t.applyDelete(p, z, res) // during a replay, the node may already be deleted
	}
	for l := t.owned.sessions[s]; len(l) > 0; l = t.owned.sessions[s] {
		t.childDeleted(t.node(l[0]).parent, z)
		t.deleteNode(l[0], t.pathOf(l[0]), res)
	}
}

// KillSession deletes the ephemeral nodes of a session that no longer exists, as if the session had
// been closed at z. It removes nodes that remain after a restore
// (docs/protocol/files.md#snapshots).
func (t *Tree) KillSession(s proto.SessionID, z proto.Zxid) {
	var res Result
	t.closeSession(s, z, nil, &res)
}
