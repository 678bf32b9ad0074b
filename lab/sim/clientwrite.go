package sim

import (
	"zebu/proto"
)

// action is one operation of a write. It is a whole request or a part of a multi.
type action struct {
	op      proto.OpCode
	key     int    // key of the node, or of the parent of a sequential node
	value   string // the data, or the path of a sequential node to delete
	version int32  // expected version of the node, or -1
	acl     acl    // the ACL of a new node, or the new ACL
	mode    proto.CreateMode
}

// sequential reports whether the action creates or deletes a sequential node. These nodes have no
// key.
func (a *action) sequential() bool {
	return a.mode.Sequential() || (a.op == proto.OpDelete && a.value != "")
}

// node returns the key and the path of the action's node. A sequential node has the key -1, and a
// new one has no number yet.
func (a *action) node(w *World) (key int, path string) {
	switch {
	case a.mode.Sequential():
		return -1, w.path(a.key) + sequence
	case a.sequential():
		return -1, a.value
	}
	return a.key, w.path(a.key)
}

// sequence is the prefix of the names of sequential nodes.
const sequence = "/q-"

// body appends the request without its header.
func (a *action) body(w *World, b []byte) []byte {
	if a.op.IsKeeper() {
		return a.keeperBody(w, b)
	}
	_, path := a.node(w)
	switch a.op {
	case proto.OpCreateTTL:
		r := proto.CreateTTLRequest{
			Path:  path,
			Data:  []byte(a.value),
			ACL:   a.acl.entries(),
			Flags: a.mode,
			TTL:   int64(timeToLive),
		}
		return r.Append(b)
	case proto.OpCreate2, proto.OpCreateContainer:
		r := proto.CreateRequest{
			Path:  path,
			Data:  []byte(a.value),
			ACL:   a.acl.entries(),
			Flags: a.mode,
		}
		return r.Append(b)
	case proto.OpSetData:
		r := proto.SetDataRequest{Path: path, Data: []byte(a.value), Version: a.version}
		return r.Append(b)
	case proto.OpSetACL:
		r := proto.SetACLRequest{Path: path, ACL: a.acl.entries(), Version: a.version}
		return r.Append(b)
	}
	r := proto.PathVersion{Path: path, Version: a.version}
	return r.Append(b)
}

// sendAction sends one action.
func (c *client) sendAction(a action) {
	r := request{op: a.op, key: a.key, value: a.value, version: a.version, acl: a.acl, mode: a.mode}
	c.send(r, a.body(c.w, nil))
}

// action returns the action of a request other than a multi.
func (r *request) action() action {
	return action{
		op:      r.op,
		key:     r.key,
		value:   r.value,
		version: r.version,
		acl:     r.acl,
		mode:    r.mode,
	}
}

func (c *client) set(key int, version int32) {
	c.sendAction(action{op: proto.OpSetData, key: key, value: c.newValue(), version: version})
}

func (c *client) create(key int, mode proto.CreateMode) {
	c.sendAction(create(key, c.newValue(), mode, c.chooseACL(key)))
}

// create returns the action that creates a node.
func create(key int, value string, mode proto.CreateMode, list acl) action {
	a := action{op: proto.OpCreate2, key: key, value: value, mode: mode, acl: list}
	switch mode {
	case proto.Container:
		a.op = proto.OpCreateContainer
	case proto.PersistentTTL:
		a.op = proto.OpCreateTTL
	}
	return a
}

func (c *client) remove(key int) { c.sendAction(action{op: proto.OpDelete, key: key, version: -1}) }

// chooseACL chooses the ACL of a new node. It restricts only nodes that no other check needs, and
// only half of the time.
func (c *client) chooseACL(key int) acl {
	o := &c.w.o
	alwaysOpen := key >= o.Keys && key != o.key(multiParent)
	if !o.ACLs || c.idle || alwaysOpen || c.w.chance(2) {
		return openToAll
	}
	return acl(c.w.intn(int(numACLs) + 1))
}

// useACL changes or reads an ACL.
func (c *client) useACL(key int) {
	if c.w.chance(3) {
		key = c.w.o.key(multiParent)
	}
	if c.w.chance(2) {
		body := proto.PathRequest{Path: c.w.path(key)}
		c.send(request{op: proto.OpGetACL, key: key}, body.Append(nil))
		return
	}
	c.sendAction(action{
		op:      proto.OpSetACL,
		key:     key,
		version: -1,
		acl:     acl(c.w.intn(int(numACLs) + 1)),
	})
}

// changeContainerOrTTLNode changes one of the nodes that servers remove themselves.
func (c *client) changeContainerOrTTLNode() {
	o := &c.w.o
	switch c.w.intn(4) {
	case 0:
		c.sendAction(create(o.key(container), c.newValue(), proto.Container, openToAll))
	case 1:
		c.create(o.key(containerChild), proto.Persistent)
	case 2:
		c.remove(o.key(containerChild))
	default:
		c.sendAction(create(o.key(ttlNode), c.newValue(), proto.PersistentTTL, openToAll))
	}
}

// multi sends a multi that sets a node. The multi succeeds only if another node has the version
// that the client knows, or if the client's ephemeral node can be created.
func (c *client) multi(check, key int) {
	set := action{op: proto.OpSetData, key: key, value: c.newValue(), version: -1}
	seen := action{op: proto.OpCheck, key: check, version: c.versions[check]}
	switch c.w.intn(3) {
	case 0:
		c.sendMulti(key, seen, set)
	case 1:
		c.sendMulti(key, set, seen)
	default:
		c.sendMulti(key, set, create(c.w.o.Keys+c.index, set.value, proto.Ephemeral, openToAll))
	}
}

// sendMulti sends a multi. If the multi sets a node, key is the key of that node, and the checker
// records the request in its history.
func (c *client) sendMulti(key int, steps ...action) {
	var body []byte
	value := ""
	for i := range steps {
		h := proto.MultiHeader{Op: steps[i].op, Err: -1}
		body = steps[i].body(c.w, h.Append(body))
		if steps[i].op == proto.OpSetData && steps[i].key == key {
			value = steps[i].value
		}
	}
	c.send(request{op: proto.OpMulti, key: key, value: value, steps: steps}, endMulti(body))
}

// changeChildren changes multiParent or its children, with a single request or a multi. Many of
// these multis fail after some successful operations.
func (c *client) changeChildren() {
	w, o := c.w, &c.w.o
	steps := []action{c.randomChildAction()}
	if w.chance(3) {
		c.sendAction(steps[0])
		return
	}
	if w.chance(2) {
		step := create(o.key(multiParent), c.newValue(), proto.EphemeralSequential, openToAll)
		steps = append(steps, step)
	}
	key := o.key(multiParent)
	if w.chance(2) {
		key = w.intn(o.Keys)
		step := action{op: proto.OpSetData, key: key, value: c.newValue(), version: -1}
		steps = append(steps, step)
	}
	if w.chance(2) { // a version that the node does not have
		steps = append(steps, action{op: proto.OpCheck, key: o.key(multiParent), version: 1000})
	}
	c.sendMulti(key, steps...)
}

// randomChildAction returns an action that creates or deletes multiParent or one of its children.
func (c *client) randomChildAction() action {
	w, o := c.w, &c.w.o
	switch n := len(c.sequentialNodes); {
	case n > 2, n > 0 && w.chance(4):
		path := c.sequentialNodes[0]
		c.sequentialNodes = c.sequentialNodes[1:]
		return action{op: proto.OpDelete, key: o.key(multiParent), value: path, version: -1}
	case w.chance(3):
		return create(o.key(multiParent), c.newValue(), proto.EphemeralSequential, openToAll)
	case w.chance(3):
		return create(o.key(multiChild), c.newValue(), proto.Persistent, openToAll)
	case w.chance(3):
		return action{op: proto.OpDelete, key: o.key(multiChild), version: -1}
	case w.chance(6):
		return action{op: proto.OpDelete, key: o.key(multiParent), version: -1}
	}
	key := o.key(multiParent)
	return create(key, c.newValue(), proto.Persistent, c.chooseACL(key))
}
