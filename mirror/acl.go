package mirror

// A transaction cannot contain setACL, so a node may need a temporary ACL while it is written. That
// never has more readers than the ACL of the source.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"zebu/internal/client"
	"zebu/proto"
)

// ErrAnonymous reports that a node cannot be protected before it gets its data.
var ErrAnonymous = errors.New("more users can read this node than the source's, and protecting " +
	"it before the write needs an authenticated user and an ACL that the server accepts")

var anyone = proto.ID{Scheme: "world", ID: "anyone"}

func mayRead(acl []proto.ACL, id proto.ID) bool {
	return slices.ContainsFunc(acl, func(a proto.ACL) bool {
		return a.Perms&proto.PermRead != 0 && (a.ID == id || a.ID == anyone)
	})
}

// hasOtherReaders reports whether acl lets someone read whom limit does not.
func hasOtherReaders(acl, limit []proto.ACL) bool {
	return slices.ContainsFunc(acl, func(a proto.ACL) bool {
		return a.Perms&proto.PermRead != 0 && !mayRead(limit, a.ID)
	})
}

// protect sets the ACL that must precede the data of ch. It adds the permissions that the session
// needs to write the data, the children and the final ACL.
func (z *zkStore) protect(ctx context.Context, ch *change) error {
	if err := z.checkIdentity(ctx, ch.protection); err != nil {
		return err
	}
	own := proto.ACL{Perms: proto.PermAll &^ proto.PermRead, ID: proto.ID{Scheme: "auth"}}
	acl := append(slices.Clone(ch.protection.acl), own)
	err := z.do(ctx, func(c *client.Client) error {
		_, err := c.SetACL(ctx, join(z.root, ch.path), acl, z.expectedVersion(ch.protection))
		return err
	})
	switch {
	case errors.Is(err, proto.ErrInvalidACL):
		return &nodeError{ErrAnonymous}
	case errors.Is(err, proto.ErrBadVersion):
		return &nodeError{ErrChanged}
	case err == nil:
		ch.protection = nil
	}
	return err
}

// overwrite makes a creation whose node exists already.
func overwrite(ctx context.Context, c *client.Client, abs string, ch *change) (err error) {
	isSecret := !mayRead(ch.acl, anyone)
	if isSecret && ch.keepACL {
		return nil // only a parent of included nodes has both, and it need not change
	}
	if isSecret {
		_, err = c.SetACL(ctx, abs, ch.acl, client.AnyVersion)
	}
	if err == nil {
		_, err = c.Set(ctx, abs, ch.data, client.AnyVersion)
	}
	if err == nil && !isSecret && !ch.keepACL {
		_, err = c.SetACL(ctx, abs, ch.acl, client.AnyVersion)
	}
	return err
}

// fillingACL returns the temporary ACL of a node whose own ACL lets nobody create its children or
// advance its counter. It lets the readers do so. It is nil for all other nodes.
func fillingACL(n *node) []proto.ACL {
	var needed, granted int32
	if len(n.children) > 0 {
		needed = proto.PermCreate
	}
	if int(n.counter) > len(n.children) {
		needed = proto.PermCreate | proto.PermDelete
	}
	acl := slices.Clone(n.acl)
	for i, a := range acl {
		granted |= a.Perms
		if a.Perms&proto.PermRead != 0 {
			acl[i].Perms |= proto.PermCreate | proto.PermDelete | proto.PermAdmin
		}
	}
	if granted&needed == needed || granted&proto.PermRead == 0 {
		return nil
	}
	return acl
}

// isUnfinished reports whether dst still has the temporary ACL of src.
func isUnfinished(src, dst *node) bool {
	acl := fillingACL(src)
	return acl != nil && client.SameACL(acl, dst.acl) && !client.SameACL(acl, openACL())
}

// postponeACL gives a change the temporary ACL of src, if it needs one. [Mirror.finishNodes] then
// sets the final ACL. A restore is exempt, because a second run would not finish the node.
func (m *Mirror) postponeACL(ch *change, src *node) {
	writes := !m.verify && !m.o.DryRun && (ch.kind == create || ch.kind == setACL)
	if !writes || m.o.ACL != ACLCopy || m.saved != nil {
		return
	}
	if acl := fillingACL(src); acl != nil {
		final := change{kind: setACL, path: ch.path, acl: ch.acl, version: client.AnyVersion}
		ch.acl, m.postponed = acl, append(m.postponed, final)
	}
}

// finishNodes advances the counters, and then sets the postponed ACLs.
func (m *Mirror) finishNodes(ctx context.Context) error {
	if err := m.advanceCounters(ctx); err != nil {
		return err
	}
	changes := m.postponed
	m.postponed = nil
	return m.dst.write(ctx, changes, func(ch *change, err error) error {
		if err != nil && !errors.Is(err, proto.ErrNoNode) {
			m.fail(ch.path, fmt.Errorf("destination: set the final ACL: %w", err))
		}
		return nil
	})
}
