package treecopy

// A transaction cannot contain setACL, so a node may need a temporary ACL while it is written. That
// never has more readers than the ACL of the source.

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"zebu/internal/client"
	"zebu/proto"
)

// ErrAnonymous reports that a node cannot be protected before it gets its data.
var ErrAnonymous = errors.New("more users can read this node than the source's, and protecting " +
	"it before the write needs an authenticated user and an ACL that the server accepts")

// ErrMoreOpen reports that an existing node would expose what a default ACL protects.
var ErrMoreOpen = errors.New("more users can read this node than its defaultAcl in the file allows")

var anyone = proto.ID{Scheme: "world", ID: "anyone"}

func mayRead(acl []proto.ACL, id proto.ID) bool { return allows(acl, id, proto.PermRead) }

func allows(acl []proto.ACL, id proto.ID, perm int32) bool {
	return slices.ContainsFunc(acl, func(a proto.ACL) bool {
		return a.Perms&perm != 0 && (a.ID == id || a.ID == anyone || containsNetwork(a.ID, id))
	})
}

// network returns the addresses of an ip entry. The result is not valid for any other entry.
func network(id proto.ID) netip.Prefix {
	if id.Scheme != "ip" {
		return netip.Prefix{}
	}
	if addr, err := netip.ParseAddr(id.ID); err == nil {
		return netip.PrefixFrom(addr, addr.BitLen())
	}
	prefix, _ := netip.ParsePrefix(id.ID)
	return prefix
}

func containsNetwork(outer, inner proto.ID) bool {
	a, b := network(outer), network(inner)
	return a.Overlaps(b) && a.Bits() <= b.Bits()
}

// hasOtherReaders reports whether acl lets someone read whom limit does not.
func hasOtherReaders(acl, limit []proto.ACL) bool {
	return slices.ContainsFunc(acl, func(a proto.ACL) bool {
		return a.Perms&proto.PermRead != 0 && !mayRead(limit, a.ID)
	})
}

// isMoreOpen reports whether acl has all the readers of limit, and more. An ACL that has other
// readers instead is not more open: it belongs to another environment.
func isMoreOpen(acl, limit []proto.ACL) bool {
	if client.IsMasked(acl) || client.IsMasked(limit) {
		acl, limit = masked(acl), masked(limit)
	}
	isOpen := slices.ContainsFunc(acl, func(a proto.ACL) bool {
		return a.Perms&proto.PermRead != 0 && network(a.ID).Bits() == 0 // all addresses
	})
	return hasOtherReaders(acl, limit) && (isOpen || !hasOtherReaders(limit, acl))
}

// masked returns an ACL as a user without ADMIN permission sees it.
func masked(acl []proto.ACL) []proto.ACL {
	acl = slices.Clone(acl)
	for i, a := range acl {
		if user, _, _ := strings.Cut(a.ID.ID, ":"); a.ID.Scheme == "digest" {
			acl[i].ID.ID = user + ":x"
		}
	}
	return acl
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
	isSecret := !ch.inherited && !mayRead(ch.acl, anyone)
	if isSecret && ch.keepACL {
		return nil // only a parent of included nodes has both, and it need not change
	}
	if isSecret {
		_, err = c.SetACL(ctx, abs, ch.acl, client.AnyVersion)
	}
	if err == nil {
		_, err = c.Set(ctx, abs, ch.data, client.AnyVersion)
	}
	if err != nil || isSecret || ch.keepACL {
		return err
	}
	acl, _, err := c.ACL(ctx, abs)
	if err == nil && !isInherited(ch.acl, acl) {
		_, err = c.SetACL(ctx, abs, ch.acl, client.AnyVersion)
	}
	return err
}
