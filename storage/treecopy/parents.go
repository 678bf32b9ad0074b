package treecopy

// The ACL of a parent decides who may delete and replace its children, so a parent that a command
// adds must not undo the protection of its ancestor.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"zebu/internal/client"
	"zebu/proto"
)

// ErrHiddenACL reports that an ACL cannot be inherited, because it is unreadable or masked.
var ErrHiddenACL = fmt.Errorf("%w: missing parents inherit this ACL, so you need ADMIN permission "+
	"here; otherwise create them first, each with its ACL", proto.ErrNoAuth)

// CreateParents creates the missing nodes above path, with the [InheritedACL].
func CreateParents(ctx context.Context, c *client.Client, path string) error {
	return borrowZK(c, path).prepare(ctx)
}

// InheritedACL returns the ACL that a node at path inherits from its nearest existing ancestor.
func InheritedACL(ctx context.Context, c *client.Client, path string) ([]proto.ACL, error) {
	return borrowZK(c, path).inheritedACL(ctx, path)
}

// ChildACL returns the ACL for a new node below one with acl. That is the same ACL, so whoever can
// create the node can also create its children. But if acl lets anyone replace children anyway, it
// is the open ACL: such an ACL of / usually grants nobody ADMIN. It is the open one too if acl is
// masked and the servers of c will put it in its place.
func ChildACL(ctx context.Context, c *client.Client, acl []proto.ACL) ([]proto.ACL, error) {
	return borrowZK(c, "/").childACL(ctx, acl)
}

func (z *zkStore) childACL(ctx context.Context, acl []proto.ACL) ([]proto.ACL, error) {
	switch {
	case !proto.IsProtected(acl):
		return client.OpenACL(), nil
	case !client.IsMasked(acl):
		return acl, nil
	case proto.Inherits(acl) && z.voters.allInherit(ctx, z.session()):
		return client.OpenACL(), nil
	}
	return nil, ErrHiddenACL
}

func (z *zkStore) inheritedACL(ctx context.Context, abs string) (acl []proto.ACL, err error) {
	chroot := z.session().Root() // it may be missing too
	for up := parent(chroot + abs); ; up = parent(up) {
		err = z.do(ctx, func(c *client.Client) (err error) {
			acl, _, err = c.Absolute().ACL(ctx, up)
			return err
		})
		switch {
		case errors.Is(err, proto.ErrNoNode) && up != "/":
			continue
		case errors.Is(err, proto.ErrNoAuth):
			err = ErrHiddenACL
		case err == nil:
			acl, err = z.childACL(ctx, acl)
		}
		if err == nil {
			return acl, nil
		}
		if path, ok := relative(cmp.Or(chroot, "/"), up); ok {
			up = path
		}
		return nil, &NodeError{up, err}
	}
}

func (z *zkStore) prepare(ctx context.Context) error {
	missing, err := z.missingParents(ctx)
	if err != nil || len(missing) == 0 {
		return err
	}
	acl, err := z.inheritedACL(ctx, missing[0])
	for i := 0; i < len(missing) && err == nil; i++ {
		err = z.createParent(ctx, client.Create{Path: missing[i], ACL: acl})
	}
	return err
}

// missingParents returns the absolute paths of the missing nodes above the root, from the top.
func (z *zkStore) missingParents(ctx context.Context) (above []string, _ error) {
	for path := parent(z.root); path != "/"; path = parent(path) {
		_, err := z.counter(ctx, path)
		if err == nil || errors.Is(err, proto.ErrNoAuth) {
			break
		}
		if !errors.Is(err, proto.ErrNoNode) {
			return nil, &NodeError{path, err}
		}
		above = append(above, path)
	}
	slices.Reverse(above)
	return above, nil
}

// createParent creates a node above the root, unless it exists.
func (z *zkStore) createParent(ctx context.Context, n client.Create) error {
	err := z.do(ctx, func(c *client.Client) error {
		_, _, err := c.Create(ctx, n)
		return err
	})
	if err != nil && !errors.Is(err, proto.ErrNodeExists) {
		return &NodeError{n.Path, err}
	}
	return nil
}

// inheritACLs sets the ACLs of the new parents that the tree omits. Changes are sorted by depth.
func (p *Plan) inheritACLs(ctx context.Context, src treeSource, z *zkStore) (err error) {
	planned := map[string][]proto.ACL{}
	for i := range p.changes {
		ch := &p.changes[i]
		switch above, isPlanned := planned[parent(ch.path)]; {
		case ch.kind != create || !src[ch.path].implied:
		case isPlanned:
			ch.acl, err = z.childACL(ctx, above)
		default:
			ch.acl, err = z.inheritedACL(ctx, join(z.root, ch.path))
		}
		if err != nil {
			return err
		}
		if ch.acl != nil {
			planned[ch.path] = ch.acl
		}
	}
	return nil
}
