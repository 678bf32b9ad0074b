package shell

import (
	"context"
	"errors"
	"fmt"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/treecopy"
)

// defaultACL returns the ACL for a create that names none: that of a protected parent other than /,
// and otherwise the open one.
func (c *call) defaultACL(ctx context.Context, path string) ([]proto.ACL, error) {
	abs := path
	if root := c.zk.Root(); root != "" {
		abs = root + path
		if path == "/" {
			abs = root
		}
	}
	if c.o.Compat || parent(abs) == "/" {
		return client.OpenACL(), nil
	}
	acl, _, err := c.zk.Absolute().ACL(ctx, parent(abs))
	example := "auth::cdrwa"
	if proto.Inherits(acl) {
		example += "," + inheritWord
	}
	if err == nil {
		acl, err = treecopy.ChildACL(ctx, c.zk, acl)
	}
	switch {
	case errors.As(err, new(*client.PathError)):
		return client.OpenACL(), nil // the create reports the whole path
	case errors.Is(err, proto.ErrNoAuth):
		return nil, &hintedError{withPath(path, proto.ErrNoAuth), "Without its acl argument, create " +
			"copies the ACL of the parent, which is hidden from you. Use whoami to see your " +
			"identities, or name an ACL: create " + path + " DATA " + example}
	}
	return acl, err
}

// checkInherit refuses an ACL with the marker while a voter would ignore it, unless the node at
// path has the marker already.
func (c *call) checkInherit(ctx context.Context, path string, acl []proto.ACL) error {
	if !proto.Inherits(acl) {
		return nil
	}
	old, _, err := c.zk.ACL(ctx, path)
	if proto.Inherits(old) {
		return nil
	}
	// Otherwise a server that comes up after the check would take the write.
	if errors.Is(err, proto.ErrConnectionLoss) {
		return withPath(c.args[0], err)
	}
	if older := c.olderVoters(ctx); older != "" {
		return &hintedError{fmt.Errorf("inherit is not supported by %s", older),
			"While Apache ZooKeeper or an older zebu leads, new nodes are open to anyone. " +
				"Upgrade all voters first. Nothing was changed."}
	}
	return nil
}

// warnOfIgnoredInherit tells the user if a voter would ignore the markers in an imported tree.
func (c *call) warnOfIgnoredInherit(ctx context.Context, nodes treecopy.Tree) {
	for _, n := range nodes {
		if !proto.Inherits(n.ACL) {
			continue
		}
		if older := c.olderVoters(ctx); older != "" {
			c.printInfo("Warning: the file has ACLs with inherit, which is not supported by %s. "+
				"Nodes that clients create there can be open to anyone.", older)
		}
		return
	}
}

// olderVoters names the voters that do not inherit, or returns "". It warns if it cannot tell.
func (c *call) olderVoters(ctx context.Context) string {
	older, err := c.zk.OlderVoters(ctx)
	if err != nil {
		c.printInfo("Warning: cannot check that all voters support inherit: %v", err)
	}
	return older
}
