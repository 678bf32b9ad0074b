package sim

import (
	"fmt"
	"slices"

	"zebu/proto"
)

// node is the state of a node. The zero value is a node that does not exist.
type node struct {
	exists bool
	acl    acl
	value  string
	stat   proto.Stat
}

// sequentialNode is an ephemeral child of multiParent. It has no key.
type sequentialNode struct {
	path  string
	owner proto.SessionID
	acl   acl
}

// tree is the state of the nodes that clients use.
type tree struct {
	nodes      []node // by key; the last one is the root
	sequential []sequentialNode
}

// emptyTree returns the tree of a new ensemble. Its root has the child /zookeeper.
func emptyTree(keys int) tree {
	t := tree{nodes: make([]node, keys+1)}
	t.nodes[keys] = node{exists: true, stat: proto.Stat{Cversion: -1, NumChildren: 1}}
	return t
}

// change is something that triggers watches.
type change struct {
	kind proto.EventType
	path string
	key  int // -1 for a sequential node
	acl  acl // only those who may read the node get an event
}

// answer is the reply to a request, without its xid and zxid.
type answer struct {
	err  proto.ErrCode
	body []byte
}

// model is a second implementation of the effects of transactions on the clients' nodes. The
// checker compares the servers' state, replies and events with it.
type model struct {
	w    *World
	hdr  *proto.TxnHeader
	user user
	tree
	shared  bool // the tree is still that of the state before, which must not change
	changes []change
	// unordered says that the changes may have any order, as no client has chosen one.
	unordered bool
	created   []string // the paths of new sequential nodes
}

// edit returns a node that may be changed.
func (m *model) edit(key int) *node {
	if m.shared {
		m.tree, m.shared = tree{slices.Clone(m.nodes), slices.Clone(m.sequential)}, false
	}
	return &m.nodes[key]
}

// parentOf returns the key of a node's parent.
func (w *World) parentOf(key int) int {
	switch key {
	case w.o.key(containerChild):
		return w.o.key(container)
	case w.o.key(multiChild), -1:
		return w.o.key(multiParent)
	}
	return w.root()
}

// write applies the request of a client, and returns the answer that it must get.
func (m *model) write(r *request) answer {
	if r.op == proto.OpMulti {
		return answer{body: m.multi(r.steps)}
	}
	a := r.action()
	body, err := m.do(&a)
	return answer{err, body}
}

// multi applies all actions, or none if one fails. The results are then OK for the actions before
// it and RUNTIMEINCONSISTENCY for those after it.
func (m *model) multi(steps []action) (reply []byte) {
	before := *m
	for i := range steps {
		body, err := m.do(&steps[i])
		if err != proto.OK {
			*m, reply = before, failedMulti(len(steps), i, err)
			break
		}
		hdr := proto.MultiHeader{Op: steps[i].op}
		reply = append(hdr.Append(reply), body...)
	}
	return endMulti(reply)
}

// endMulti appends the header that ends the operations or results of a multi.
func endMulti(b []byte) []byte {
	end := proto.MultiHeader{Op: proto.OpError, Done: true, Err: -1}
	return end.Append(b)
}

func failedMulti(steps, failed int, err proto.ErrCode) (reply []byte) {
	for i := range steps {
		hdr := proto.MultiHeader{Op: proto.OpError}
		if i == failed {
			hdr.Err = err
		} else if i > failed {
			hdr.Err = proto.ErrRuntimeInconsistency
		}
		reply = proto.AppendInt32(hdr.Append(reply), int32(hdr.Err))
	}
	return reply
}

// do applies an action, and returns its result. An action that fails changes nothing.
func (m *model) do(a *action) ([]byte, proto.ErrCode) {
	if a.op.IsKeeper() {
		return m.doKeeper(a)
	}
	switch a.op {
	case proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		return m.create(a)
	case proto.OpDelete:
		return nil, m.remove(a)
	}
	n := &m.nodes[a.key]
	perm, version := proto.PermRead, n.stat.Version
	switch a.op {
	case proto.OpSetData:
		perm = proto.PermWrite
	case proto.OpSetACL:
		perm, version = proto.PermAdmin, n.stat.Aversion
	}
	list, err := a.acl.resolve(m.user)
	switch {
	case err != proto.OK:
		return nil, err
	case !n.exists:
		return nil, proto.ErrNoNode
	case !n.acl.permits(m.user, perm):
		return nil, proto.ErrNoAuth
	case a.version != -1 && a.version != version:
		return nil, proto.ErrBadVersion
	case a.op == proto.OpCheck:
		return nil, proto.OK
	}
	n = m.edit(a.key)
	if a.op == proto.OpSetACL {
		n.acl = list
		n.stat.Aversion++
		return n.stat.Append(nil), proto.OK
	}
	n.value, n.stat.DataLength = a.value, int32(len(a.value))
	n.stat.Mzxid, n.stat.Mtime = m.hdr.Zxid, m.hdr.Time
	n.stat.Version++
	m.changes = append(m.changes, change{proto.EventNodeDataChanged, m.w.path(a.key), a.key, n.acl})
	return n.stat.Append(nil), proto.OK
}

func (m *model) create(a *action) ([]byte, proto.ErrCode) {
	key, path := a.node(m.w)
	parent := &m.nodes[m.w.parentOf(key)]
	list, err := a.acl.resolve(m.user)
	switch {
	case err != proto.OK:
		return nil, err
	case !parent.exists:
		return nil, proto.ErrNoNode
	case !parent.acl.permits(m.user, proto.PermCreate):
		return nil, proto.ErrNoAuth
	case key >= 0 && m.nodes[key].exists:
		return nil, proto.ErrNodeExists
	}
	list = list.below(parent.acl)
	z, now := m.hdr.Zxid, m.hdr.Time
	stat := proto.Stat{Czxid: z, Mzxid: z, Pzxid: z, Ctime: now, Mtime: now}
	stat.DataLength = int32(len(a.value))
	if a.mode.Ephemeral() {
		stat.EphemeralOwner = m.hdr.ClientID
	}
	if key < 0 {
		path = fmt.Sprintf("%s%010d", path, parent.creations())
		m.created = append(m.created, path)
	}
	m.changeChildren(change{proto.EventNodeCreated, path, key, list}, +1)
	if key < 0 {
		m.sequential = append(m.sequential, sequentialNode{path, stat.EphemeralOwner, list})
	} else {
		m.nodes[key] = node{true, list, a.value, stat}
	}
	return stat.Append(proto.AppendStr(nil, path)), proto.OK
}

// creations returns how many children a node has ever got. Its cversion also counts deletions.
func (n *node) creations() int32 { return (n.stat.Cversion + n.stat.NumChildren) / 2 }

// changeChildren records that a node is created or deleted, and updates its parent.
func (m *model) changeChildren(c change, more int32) {
	key := m.w.parentOf(c.key)
	parent := m.edit(key)
	parent.stat.NumChildren += more
	parent.stat.Cversion++
	parent.stat.Pzxid = m.hdr.Zxid
	m.changes = append(m.changes, c,
		change{proto.EventNodeChildrenChanged, m.w.path(key), key, parent.acl})
}

func (m *model) remove(a *action) proto.ErrCode {
	key, path := a.node(m.w)
	isIt := func(n sequentialNode) bool { return n.path == path }
	n := node{exists: slices.ContainsFunc(m.sequential, isIt)}
	if key >= 0 {
		n = m.nodes[key]
	}
	switch parent := &m.nodes[m.w.parentOf(key)]; {
	case !parent.exists:
		return proto.ErrNoNode
	case !parent.acl.permits(m.user, proto.PermDelete):
		return proto.ErrNoAuth
	case !n.exists:
		return proto.ErrNoNode
	case a.version != -1 && a.version != n.stat.Version:
		return proto.ErrBadVersion
	case n.stat.NumChildren > 0:
		return proto.ErrNotEmpty
	}
	if key >= 0 {
		m.drop(key)
	} else {
		m.dropSequential(isIt)
	}
	return proto.OK
}

// drop deletes a node that exists.
func (m *model) drop(key int) {
	m.changeChildren(change{proto.EventNodeDeleted, m.w.path(key), key, m.nodes[key].acl}, -1)
	m.nodes[key] = node{}
}

// dropSequential deletes some sequential nodes.
func (m *model) dropSequential(which func(sequentialNode) bool) {
	for _, n := range slices.Clone(m.sequential) {
		if which(n) {
			m.changeChildren(change{proto.EventNodeDeleted, n.path, -1, n.acl}, -1)
			m.sequential = slices.DeleteFunc(m.sequential, func(o sequentialNode) bool {
				return o == n
			})
		}
	}
}

// endSession deletes the ephemeral nodes of the transaction's session.
func (m *model) endSession() {
	m.unordered = true
	for key := range m.nodes {
		if m.nodes[key].stat.EphemeralOwner == m.hdr.ClientID {
			m.drop(key)
		}
	}
	m.dropSequential(func(n sequentialNode) bool { return n.owner == m.hdr.ClientID })
}

// mayReap reports whether the servers may remove a node: a container that is empty and has had
// children, or a TTL node whose time is over.
func (m *model) mayReap(key int) bool {
	if key < 0 || !m.nodes[key].exists || m.nodes[key].stat.NumChildren > 0 {
		return false
	}
	if key == m.w.o.key(ttlNode) {
		return m.hdr.Time-m.nodes[key].stat.Mtime > timeToLive
	}
	return key == m.w.o.key(container) && m.nodes[key].creations() > 0
}

// childrenOf returns the sorted names of a node's children.
func (t *tree) childrenOf(w *World, parent int) (names []string) {
	prefix := len(w.path(parent)) + 1
	switch parent {
	case w.root():
		names, prefix = []string{"zookeeper"}, 1
	case w.o.key(multiParent):
		for _, n := range t.sequential {
			names = append(names, n.path[prefix:])
		}
	}
	for key := range w.root() {
		if t.nodes[key].exists && w.parentOf(key) == parent {
			names = append(names, w.path(key)[prefix:])
		}
	}
	slices.Sort(names)
	return names
}

// ephemeralsOf returns the sorted paths of a session's nodes.
func (t *tree) ephemeralsOf(w *World, id proto.SessionID) (paths []string) {
	for key := range t.nodes {
		if t.nodes[key].stat.EphemeralOwner == id {
			paths = append(paths, w.path(key))
		}
	}
	for _, n := range t.sequential {
		if n.owner == id {
			paths = append(paths, n.path)
		}
	}
	slices.Sort(paths)
	return paths
}
