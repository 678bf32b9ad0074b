package sim

import (
	"fmt"
	"slices"
	"strings"

	"zebu/proto"
)

// model is a second implementation of the effects of writes on the clients' nodes. The checker
// compares the servers' replies and state with it.
type model struct {
	w       *World
	user    user
	session proto.SessionID
	zxid    proto.Zxid
	nodes   []node
	dirs    [numDirs]directory
}

// directory is the state of a node's children, and the time of the node's last write.
type directory struct {
	children, creations int32 // the numbers of existing children and of all created ones
	mtime               proto.Millis
	names               string // of the children, each after a slash; the model does not update it
}

// The nodes that have a directory.
const (
	containerDir = iota
	ttlDir
	multiParentDir
	numDirs
)

// directoryOf returns the directory of a key, or -1 if it has none.
func (o *Options) directoryOf(key int) int {
	switch key - o.key(0) {
	case container:
		return containerDir
	case ttlNode:
		return ttlDir
	case multiParent:
		return multiParentDir
	}
	return -1
}

// parentOf returns the key of a node's parent, or -1 for the root.
func (o *Options) parentOf(a *action) int {
	switch {
	case a.sequential():
		return a.key
	case a.key == o.key(containerChild):
		return o.key(container)
	case a.key == o.key(multiChild):
		return o.key(multiParent)
	}
	return -1
}

// begin sets the model to state s, before a transaction from a client's request.
func (m *model) begin(c *client, s *state, z proto.Zxid) {
	m.w, m.user, m.session, m.zxid = c.w, c.user, c.session, z
	m.nodes, m.dirs = append(m.nodes[:0], s.nodes...), s.dirs
}

// do applies an action. It returns the error that the client must get.
func (m *model) do(a *action) proto.ErrCode {
	if a.op.IsKeeper() {
		return m.doKeeper(a)
	}
	switch a.op {
	case proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		return m.create(a)
	case proto.OpDelete:
		return m.remove(a)
	}
	n := &m.nodes[a.key]
	perm, version := proto.PermRead, n.version
	switch a.op {
	case proto.OpSetData:
		perm = proto.PermWrite
	case proto.OpSetACL:
		perm, version = proto.PermAdmin, n.aversion
	}
	list, err := a.acl.resolve(m.user)
	switch {
	case err != proto.OK:
		return err
	case !n.exists:
		return proto.ErrNoNode
	case !n.acl.permits(m.user, perm):
		return proto.ErrNoAuth
	case a.version != -1 && a.version != version:
		return proto.ErrBadVersion
	}
	switch a.op {
	case proto.OpSetData:
		n.value, n.version, n.mzxid = a.value, n.version+1, m.zxid
	case proto.OpSetACL:
		n.acl, n.aversion = list, n.aversion+1
	}
	return proto.OK
}

func (m *model) create(a *action) proto.ErrCode {
	list, err := a.acl.resolve(m.user)
	if err != proto.OK {
		return err
	}
	parent := m.w.o.parentOf(a)
	switch {
	case parent >= 0 && !m.nodes[parent].exists:
		return proto.ErrNoNode
	case parent >= 0 && !m.nodes[parent].acl.permits(m.user, proto.PermCreate):
		return proto.ErrNoAuth
	case !a.sequential() && m.nodes[a.key].exists:
		return proto.ErrNodeExists
	}
	if parent >= 0 {
		d := &m.dirs[m.w.o.directoryOf(parent)]
		d.children++
		d.creations++
	}
	if a.sequential() {
		return proto.OK
	}
	n := node{exists: true, czxid: m.zxid, mzxid: m.zxid, value: a.value, acl: list}
	if a.mode.Ephemeral() {
		n.owner = m.session
	}
	m.nodes[a.key] = n
	if i := m.w.o.directoryOf(a.key); i >= 0 {
		m.dirs[i] = directory{}
	}
	return proto.OK
}

// remove deletes a node. A sequential node is deleted only by the first action of a request.
func (m *model) remove(a *action) proto.ErrCode {
	if parent := m.w.o.parentOf(a); parent >= 0 {
		switch p := &m.nodes[parent]; {
		case !p.exists:
			return proto.ErrNoNode
		case !p.acl.permits(m.user, proto.PermDelete):
			return proto.ErrNoAuth
		case !m.exists(a):
			return proto.ErrNoNode
		}
		m.dirs[m.w.o.directoryOf(parent)].children--
	}
	if a.sequential() {
		return proto.OK
	}
	n := &m.nodes[a.key]
	i := m.w.o.directoryOf(a.key)
	switch {
	case !n.exists:
		return proto.ErrNoNode
	case a.version != -1 && a.version != n.version:
		return proto.ErrBadVersion
	case i >= 0 && m.dirs[i].children > 0:
		return proto.ErrNotEmpty
	}
	*n = node{}
	if i >= 0 {
		m.dirs[i] = directory{}
	}
	return proto.OK
}

// exists reports whether the node of an action exists. A recursive delete may have taken a
// sequential node from the client that created it.
func (m *model) exists(a *action) bool {
	if !a.sequential() {
		return m.nodes[a.key].exists
	}
	return strings.Contains(m.dirs[multiParentDir].names, a.value[len(m.w.path(a.key)):])
}

// nextSequential returns the path that a sequential node gets if a is applied now.
func (m *model) nextSequential(a *action) string {
	number := m.dirs[m.w.o.directoryOf(a.key)].creations
	return fmt.Sprintf("%s%s%010d", m.w.path(a.key), sequence, number)
}

// difference describes the first difference between the model and a server's state. It returns ""
// if there is none.
func (m *model) difference(s *state) string {
	for k := range m.nodes {
		if m.nodes[k] != s.nodes[k] {
			return fmt.Sprintf("%s is %+v, expected %+v", m.w.path(k), s.nodes[k], m.nodes[k])
		}
	}
	for i := range m.dirs {
		if a, b := m.dirs[i], s.dirs[i]; a.children != b.children || a.creations != b.creations {
			return fmt.Sprintf("directory %d has %d children of %d, expected %d of %d",
				i, b.children, b.creations, a.children, a.creations)
		}
	}
	return ""
}

// checkWrite applies a write to the model, starting from the state before the write. Then it
// compares the reply and the new state with those of the servers.
func (c *checker) checkWrite(cl *client, r *request, hdr *proto.ReplyHeader, d *proto.Decoder) {
	z := hdr.Zxid
	m := &c.model
	m.begin(cl, c.states[c.states[z].parent], z)
	var why string
	if r.op == proto.OpMulti {
		why = m.multi(cl, r, hdr, d)
	} else {
		why = m.single(cl, r, hdr, d)
	}
	if why == "" {
		why = m.difference(c.states[z])
	}
	if why != "" {
		c.w.recordFailure("client %d (user %d): %v of %s at %s: %s",
			cl.index, cl.user, r.op, c.w.path(r.key), lazyZxid(z), why)
	}
}

// single compares the reply to a single action.
func (m *model) single(cl *client, r *request, hdr *proto.ReplyHeader, d *proto.Decoder) string {
	a := r.action()
	path := m.pathOf(&a)
	if want := m.do(&a); hdr.Err != want {
		return fmt.Sprintf("the response is %v, expected %v", hdr.Err, want)
	}
	if hdr.Err != proto.OK {
		return ""
	}
	return m.checkReply(cl, &a, path, d)
}

// multi compares the replies to all actions of a multi. If one action fails, the multi changes
// nothing. The replies are then OK for the actions before it and RUNTIMEINCONSISTENCY for those
// after it.
func (m *model) multi(cl *client, r *request, hdr *proto.ReplyHeader, d *proto.Decoder) string {
	if hdr.Err != proto.OK {
		return fmt.Sprintf("unexpected response %v", hdr.Err)
	}
	nodes, dirs := slices.Clone(m.nodes), m.dirs
	failed, paths := -1, make([]string, len(r.steps))
	err := proto.OK
	for i := range r.steps {
		paths[i] = m.pathOf(&r.steps[i])
		if err = m.do(&r.steps[i]); err != proto.OK {
			failed = i
			m.nodes, m.dirs = nodes, dirs
			break
		}
	}
	for i := range r.steps {
		var h proto.MultiHeader
		h.Decode(d)
		if failed < 0 {
			if op := r.steps[i].op; op.IsKeeper() && h.Op != op && h.Op != proto.OpError {
				return fmt.Sprintf("action %d has a result of type %v, expected %v", i, h.Op, op)
			}
			if h.Op == proto.OpError || h.Err != proto.OK {
				return fmt.Sprintf("action %d fails with %v, expected success", i, h.Err)
			}
			if why := m.checkReply(cl, &r.steps[i], paths[i], d); why != "" {
				return why
			}
			continue
		}
		want := proto.OK
		if i == failed {
			want = err
		} else if i > failed {
			want = proto.ErrRuntimeInconsistency
		}
		if got := proto.ErrCode(d.Int32()); h.Op != proto.OpError || got != want {
			return fmt.Sprintf("the response to action %d is %v, expected %v", i, got, want)
		}
	}
	if failed >= 0 {
		hdr.Err = err
	}
	return ""
}

// pathOf returns the path of an action's node. For a new sequential node this is the path that it
// gets if the action is applied now.
func (m *model) pathOf(a *action) string {
	if a.mode.Sequential() {
		return m.nextSequential(a)
	}
	return m.w.path(a.key)
}

// checkReply compares the reply to a successful action. The model must have the state after the
// whole transaction.
func (m *model) checkReply(cl *client, a *action, path string, d *proto.Decoder) string {
	switch a.op {
	case proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		got := d.Str()
		if got != path {
			return fmt.Sprintf("created %s, expected %s", got, path)
		}
		if a.sequential() {
			cl.sequentialNodes = append(cl.sequentialNodes, string(append([]byte(nil), got...)))
		}
	case proto.OpCreateIfNotExists:
		if got := d.Str(); got != path {
			return fmt.Sprintf("the response has the path %s, expected %s", got, path)
		}
		return ""
	case proto.OpSetData, proto.OpSetACL:
	default:
		return ""
	}
	var st proto.Stat
	st.Decode(d)
	n := &m.nodes[a.key]
	same := st.Czxid == n.czxid && st.Mzxid == n.mzxid && st.EphemeralOwner == n.owner &&
		st.Version == n.version && st.Aversion == n.aversion
	if !a.sequential() && !same {
		return fmt.Sprintf("the response has %+v, but the node is %+v", st, *n)
	}
	return ""
}
