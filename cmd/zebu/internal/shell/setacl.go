package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"zebu/internal/client"
	"zebu/proto"
)

func setACL(ctx context.Context, c *call) error {
	isEdit := c.has("add") || c.has("remove")
	if isEdit == (len(c.args) > 1) || (c.has("like") && !c.has("add")) {
		return c.cmd.usageError()
	}
	version, err := c.version()
	if err != nil {
		return err
	}
	if isEdit {
		return c.editACLs(ctx, version)
	}
	path := c.args[0]
	acl, err := c.newACL(c.args[1])
	if err != nil {
		return err
	}
	if err := c.checkInherit(ctx, path, acl); err != nil {
		return err
	}
	if c.has("R") {
		return c.replaceACLs(ctx, acl, version)
	}
	s, err := c.zk.SetACL(ctx, path, acl, version)
	if err != nil {
		return withPath(path, err)
	}
	if c.json {
		return c.emit(nodeJSON{Path: path, Stat: statOf(s)}, "")
	}
	return c.emitWithStat(nodeJSON{Path: path}, "", s)
}

// aclChange is a planned write.
type aclChange struct {
	path    string
	acl     []proto.ACL
	version int32
	denied  error
}

func (c *call) replaceACLs(ctx context.Context, acl []proto.ACL, version int32) error {
	plan := newACLPlan(func(n *node) (*aclChange, error) {
		return &aclChange{path: n.path, acl: acl, version: version}, nil
	})
	err := c.walk(ctx, c.args[0], walkOptions{}, func(n *node) error {
		return cmp.Or(plan.add(n), checkACLVersion(n, version))
	})
	if err != nil {
		return beforeFirstChange(err)
	}
	changed, err := c.applyACLPlan(ctx, plan)
	if err != nil && changed > 0 {
		c.printInfo("Changed %d of %d ACLs", changed, plan.nodes)
	}
	return err
}

// editACLs implements --add and --remove. It checks all new ACLs before it writes the first one,
// and overwrites no ACL that has changed since it was read.
func (c *call) editACLs(ctx context.Context, version int32) error {
	edit, err := c.aclEdit()
	if err != nil {
		return err
	}
	if err := c.checkInherit(ctx, c.args[0], edit.add); err != nil {
		return err
	}
	plan, unknown := newACLPlan(edit.change), slices.Concat(edit.remove, edit.like)
	err = c.eachACL(ctx, func(n *node) error {
		unknown = slices.DeleteFunc(unknown, func(a proto.ACL) bool { return matches(n.acl, a) })
		return cmp.Or(plan.add(n), checkACLVersion(n, version))
	})
	if err != nil {
		return beforeFirstChange(err)
	}
	if len(unknown) > 0 {
		return beforeFirstChange(c.unknownEntries(unknown))
	}
	changed, err := c.applyACLPlan(ctx, plan)
	c.printInfo("Changed %d of %d ACLs", changed, plan.nodes)
	if err == nil && c.json {
		return c.emit(map[string]any{"path": c.args[0], "changed": changed, "nodes": plan.nodes}, "")
	}
	return err
}

// beforeFirstChange tells the user that a failure has left all ACLs as they were.
func beforeFirstChange(err error) error {
	return fmt.Errorf("%w\nNothing was changed", err)
}

// unknownEntries returns the error for entries of --remove and --like that match no node. It does
// not repeat a password that stands in place of its hash.
func (c *call) unknownEntries(acl []proto.ACL) error {
	if err := c.checkDigests(acl); err != nil {
		return err
	}
	return &hintedError{errors.New("No ACL has any of these permissions: " + aclText(acl)),
		"Use getAcl -R " + c.args[0] + " to see the entries."}
}

func checkACLVersion(n *node, version int32) error {
	if version != client.AnyVersion && version != n.stat.Aversion {
		return withPath(n.path, proto.ErrBadVersion)
	}
	return nil
}

const maskedHint = "Its ACL has an x in place of a password hash, which servers show only with " +
	"admin permission."

// eachACL visits the node of the first argument, or with -R its subtree.
func (c *call) eachACL(ctx context.Context, visit func(*node) error) (err error) {
	n := &node{path: c.args[0]}
	if c.has("R") {
		return c.walk(ctx, n.path, walkOptions{acl: true}, visit)
	}
	if n.acl, n.stat, err = c.zk.ACL(ctx, n.path); err != nil {
		return withPath(n.path, err)
	}
	return visit(n)
}

// writeACLs applies the changes and counts them. It continues after a node that the session may not
// change, such as /zookeeper/config, and then returns the error of the first one.
func (c *call) writeACLs(ctx context.Context, changes []*aclChange) (int64, error) {
	var changed atomic.Int64
	err := concurrently(ctx, changes, func(ctx context.Context, a *aclChange) error {
		_, err := c.zk.SetACL(ctx, a.path, a.acl, a.version)
		switch {
		case err == nil:
			changed.Add(1)
		case errors.Is(err, proto.ErrNoAuth):
			a.denied = withPath(a.path, err)
		case !isNoNode(err) || a.path == c.args[0]:
			return withPath(a.path, err)
		}
		return nil
	})
	for _, a := range changes {
		err = cmp.Or(err, a.denied)
	}
	return changed.Load(), err
}

// aclEdit has the permissions to grant and to revoke.
type aclEdit struct {
	add, remove []proto.ACL
	// like is empty, or has the identity whose permissions on each node limit those of add.
	like []proto.ACL
}

func (c *call) aclEdit() (e aclEdit, err error) {
	if c.has("add") {
		e.add, err = c.newEntries(c.flags["add"])
	}
	if c.has("remove") && err == nil {
		e.remove, err = parseACL(c.flags["remove"])
	}
	if c.has("like") && err == nil {
		e.like, err = parseACL(c.flags["like"] + ":cdrwa")
		if err != nil || len(e.like) > 1 {
			err = &usageError{"--like needs one identity of the form scheme:id"}
		}
	}
	if slices.ContainsFunc(e.add, func(a proto.ACL) bool { return a.Perms == 0 }) {
		err = &usageError{"an entry of --add needs permissions: letters of cdrwa"}
	}
	if slices.ContainsFunc(e.remove, func(a proto.ACL) bool { return a.ID.Scheme == "auth" }) {
		err = &usageError{"no stored ACL has the scheme auth: remove an entry that getAcl prints"}
	}
	return e, err
}

// change returns the write that a node needs, or nil.
func (e aclEdit) change(n *node) (*aclChange, error) {
	switch acl := e.apply(n.acl); {
	case client.IsMasked(acl):
		return nil, &hintedError{withPath(n.path, proto.ErrNoAuth), maskedHint}
	case client.IsEmptyACL(acl):
		return nil, &usageError{"the ACL of " + n.path + " would be empty: add another entry first"}
	case !client.SameACL(acl, n.acl):
		return &aclChange{path: n.path, acl: acl, version: n.stat.Aversion}, nil
	}
	return nil, nil
}

// apply revokes permissions, and then grants them. An entry that loses its last one is dropped.
func (e aclEdit) apply(old []proto.ACL) (acl []proto.ACL) {
	for _, a := range old {
		a.Perms &^= permsOf(e.remove, a.ID)
		if a.Perms&proto.PermAll != 0 || indexOf(e.remove, a) < 0 {
			acl = append(acl, a)
		}
	}
	for _, a := range e.add {
		for _, model := range e.like {
			if a != proto.InheritMarker {
				a.Perms &= permsOf(old, model.ID)
			}
		}
		if i := indexOf(acl, a); i >= 0 {
			acl[i].Perms |= a.Perms
		} else if a.Perms != 0 {
			acl = append(acl, a)
		}
	}
	return acl
}

// permsOf returns the permissions of all entries with an identity.
func permsOf(acl []proto.ACL, id proto.ID) (perms int32) {
	for _, a := range acl {
		if a.ID == id {
			perms |= a.Perms
		}
	}
	return perms
}

// matches reports whether removing a would change acl.
func matches(acl []proto.ACL, a proto.ACL) bool {
	return !slices.Equal(acl, aclEdit{remove: []proto.ACL{a}}.apply(acl))
}

// indexOf returns the index of the first entry with the identity of a, or -1.
func indexOf(acl []proto.ACL, a proto.ACL) int {
	return slices.IndexFunc(acl, func(b proto.ACL) bool { return b.ID == a.ID })
}
