package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"zebu/internal/client"
	"zebu/proto"
)

func setACL(ctx context.Context, c *call) error {
	isEdit := c.has("add") || c.has("remove")
	if isEdit == (len(c.args) > 1) {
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
	var changes []*aclChange
	err := c.walk(ctx, c.args[0], walkOptions{}, func(n *node) error {
		changes = append(changes, &aclChange{path: n.path, acl: acl, version: version})
		return checkACLVersion(n, version)
	})
	if err != nil {
		return err
	}
	changed, err := c.writeACLs(ctx, changes)
	if err != nil && changed > 0 {
		c.printInfo("Changed %d of %d ACLs", changed, len(changes))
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
	var changes []*aclChange
	total, unknown := 0, slices.Clone(edit.remove)
	plan := func(n *node) error {
		total++
		unknown = slices.DeleteFunc(unknown, func(a proto.ACL) bool { return indexOf(n.acl, a) >= 0 })
		switch acl := edit.apply(n.acl); {
		case client.IsMasked(acl):
			return &hintedError{withPath(n.path, proto.ErrNoAuth), maskedHint}
		case len(acl) == 0:
			return &usageError{"the ACL of " + n.path + " would be empty: add another entry first"}
		case !client.SameACL(acl, n.acl):
			changes = append(changes, &aclChange{path: n.path, acl: acl, version: n.stat.Aversion})
		}
		return checkACLVersion(n, version)
	}
	if err := c.eachACL(ctx, plan); err != nil {
		return err
	}
	// A password in place of its hash matches nothing, so it would stay valid.
	if err := c.checkDigests(unknown); err != nil {
		return err
	}
	changed, err := c.writeACLs(ctx, changes)
	c.printInfo("Changed %d of %d ACLs", changed, total)
	if err == nil && c.json {
		return c.emit(map[string]any{"path": c.args[0], "changed": changed, "nodes": total}, "")
	}
	return err
}

func checkACLVersion(n *node, version int32) error {
	if version != client.AnyVersion && version != n.stat.Aversion {
		return withPath(n.path, proto.ErrBadVersion)
	}
	return nil
}

const maskedHint = "Its ACL has an x in place of a password hash, which servers show only with " +
	"admin permission. Nothing was changed."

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
type aclEdit struct{ add, remove []proto.ACL }

func (c *call) aclEdit() (e aclEdit, err error) {
	if c.has("add") {
		e.add, err = c.newACL(c.flags["add"])
	}
	if c.has("remove") && err == nil {
		e.remove, err = parseACL(c.flags["remove"])
	}
	if slices.ContainsFunc(e.remove, func(a proto.ACL) bool { return a.ID.Scheme == "auth" }) {
		err = &usageError{"no stored ACL has the scheme auth: remove an entry that getAcl prints"}
	}
	return e, err
}

// apply revokes permissions, and then grants them. An entry that loses its last one is dropped.
func (e aclEdit) apply(old []proto.ACL) (acl []proto.ACL) {
	for _, a := range old {
		for _, r := range e.remove {
			if r.ID == a.ID {
				a.Perms &^= r.Perms
			}
		}
		if a.Perms != 0 || indexOf(e.remove, a) < 0 {
			acl = append(acl, a)
		}
	}
	for _, a := range e.add {
		if i := indexOf(acl, a); i >= 0 {
			acl[i].Perms |= a.Perms
		} else {
			acl = append(acl, a)
		}
	}
	return acl
}

// indexOf returns the index of the first entry with the identity of a, or -1.
func indexOf(acl []proto.ACL, a proto.ACL) int {
	return slices.IndexFunc(acl, func(b proto.ACL) bool { return b.ID == a.ID })
}
