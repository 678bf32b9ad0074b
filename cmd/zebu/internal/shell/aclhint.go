package shell

import (
	"context"
	"errors"
	"slices"
	"time"

	"zebu/proto"
	"zebu/storage/treecopy"
)

// aclTimeout limits the reading of an ACL for a hint.
const aclTimeout = 2 * time.Second

// withACLHint replaces the hint for NoAuth if the ACL has SASL users but no digest users, so that
// addauth cannot help. A client that may not read the node cannot read its ACL either.
func (c *call) withACLHint(ctx context.Context, err error) error {
	failed, ok := errors.AsType[*nodeError](err)
	if !ok || !errors.Is(err, proto.ErrNoAuth) || errors.Is(err, treecopy.ErrHiddenACL) ||
		c.zk == nil {
		return err
	}
	path := failed.path
	if slices.Contains([]string{"create", "delete"}, c.cmd.name) {
		path = parent(path)
	}
	ctx, cancel := context.WithTimeout(ctx, aclTimeout)
	defer cancel()
	acl, _, _ := c.zk.ACL(ctx, path) // without it, the general hint remains
	has := func(scheme string) bool {
		return slices.ContainsFunc(acl, func(a proto.ACL) bool { return a.ID.Scheme == scheme })
	}
	if !has("sasl") || has("digest") {
		return err
	}
	return &hintedError{err, "The ACL of " + path + " is for SASL users. Use whoami to see your " +
		"identities. " + saslHint}
}
