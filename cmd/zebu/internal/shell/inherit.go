package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/journal"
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
	if err == nil {
		acl, err = treecopy.ChildACL(acl)
	}
	switch {
	case errors.As(err, new(*client.PathError)):
		return client.OpenACL(), nil // the create reports the whole path
	case errors.Is(err, proto.ErrNoAuth):
		return nil, &hintedError{withPath(path, proto.ErrNoAuth), "Without its acl argument, create " +
			"copies the ACL of the parent, which is hidden from you. Use whoami to see your " +
			"identities, or name an ACL: create " + path + " DATA auth::cdrwa"}
	}
	return acl, err
}

// checkAddedInherit is like checkInherit, but accepts a marker that the node at path has already.
func (c *call) checkAddedInherit(ctx context.Context, path string, acl []proto.ACL) error {
	if !proto.Inherits(acl) {
		return nil
	}
	if old, _, err := c.zk.ACL(ctx, path); err == nil && proto.Inherits(old) {
		return nil
	}
	return c.checkInherit(ctx, acl)
}

// checkInherit refuses an ACL with the marker while a voter would ignore it.
func (c *call) checkInherit(ctx context.Context, acl []proto.ACL) error {
	if !proto.Inherits(acl) {
		return nil
	}
	// Otherwise a server that comes up after the check would take the write.
	if _, err := c.zk.Exists(ctx, "/", false); errors.Is(err, proto.ErrConnectionLoss) {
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

// olderVoters names the voters that do not inherit, as far as the servers of the connect string
// know, or returns "". It warns if none of these can tell.
func (c *call) olderVoters(ctx context.Context) string {
	addrs, _, _ := client.ParseServers(c.host) // the session has accepted it
	dial := c.o.Dial
	if dial == nil {
		dial = client.DialPlain
	}
	limited, cancel := context.WithTimeout(ctx, aclTimeout)
	defer cancel()
	found, errs := make([][]proto.ServerID, len(addrs)), make([]error, len(addrs))
	var group sync.WaitGroup
	for i, addr := range addrs {
		group.Go(func() { found[i], errs[i] = fourletter.OlderVoters(limited, dial, addr) })
	}
	group.Wait()
	if !slices.Contains(errs, nil) {
		c.printInfo("Warning: cannot check that all voters support inherit: %v", cmp.Or(errs...))
	}
	var names []string
	for i, ids := range found {
		for _, id := range ids {
			name := addrs[i]
			if id != proto.NoServer {
				name = "server " + journal.ServerName(id)
			}
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}
