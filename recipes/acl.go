package recipes

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"

	"github.com/go-zookeeper/zk"
)

// ErrProtectedParent is returned if [Options.ACL] is nil, and a recipe would create a node that
// everybody can read and change below one that is protected.
var ErrProtectedParent = errors.New("recipes: refusing to create an open node below a protected one")

// inheritMarker is the ACL entry that makes zebu give the parent's ACL to a child that asks for the
// open one. It is proto.InheritMarker, which this package cannot import.
var inheritMarker = zk.ACL{Perms: zk.PermWrite, Scheme: "ip", ID: "255.255.255.255"}

// parentKind says what a node's ACL means for children that ask for the open ACL.
type parentKind int

const (
	parentUnknown   parentKind = iota
	parentOpen                 // anonymous clients can create and delete children
	parentInherits             // it has the marker
	parentProtected            // neither
	parentHidden               // this client cannot read the ACL
)

func classifyParent(acl []zk.ACL) parentKind {
	const replace = zk.PermCreate | zk.PermDelete
	var granted int32
	for _, entry := range acl {
		if entry.Scheme == "world" && entry.ID == "anyone" {
			granted |= entry.Perms
		}
	}
	switch {
	case slices.Contains(acl, inheritMarker):
		return parentInherits
	case granted&replace == replace:
		return parentOpen
	}
	return parentProtected
}

// maxParents limits the memory of a client that uses ever new paths, such as a lock per order.
const maxParents = 1 << 16

// parentCache has the kinds of the nodes below which a client has created others.
type parentCache struct {
	mu    sync.Mutex
	kinds map[string]parentKind
}

func (p *parentCache) get(dir string) parentKind {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.kinds[dir]
}

func (p *parentCache) set(dir string, kind parentKind) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.kinds == nil || len(p.kinds) >= maxParents {
		p.kinds = map[string]parentKind{}
	}
	p.kinds[dir] = kind
}

// staysOpen reports whether the node p, which this client has created, is known to be open.
func (c *Client) staysOpen(p string) bool {
	kind := c.parents.get(path.Dir(p))
	return kind == parentOpen || kind == parentProtected
}

// noteCreated saves the check of a directory that this client has just created.
func (c *Client) noteCreated(dir string) {
	if c.staysOpen(dir) {
		c.parents.set(dir, parentOpen)
	} else if c.parents.get(path.Dir(dir)) == parentInherits {
		c.parents.set(dir, parentInherits)
	}
}

// checkParent must precede each request to create p. It returns nil if the request may be sent.
// Otherwise it returns [ErrProtectedParent], or the error that the request would get, such as
// zk.ErrNoNode. Only after a refusal does it read the parent's ACL again, to notice a remedy.
func (c *Client) checkParent(ctx context.Context, p string) error {
	if !c.asksForOpen {
		return nil
	}
	dir := path.Dir(p)
	refuses := func(kind parentKind) bool {
		return c.hasDefaultACL && dir != "/" && (kind == parentProtected || kind == parentHidden)
	}
	kind := c.parents.get(dir)
	wasKnown := kind != parentUnknown
	var err error
	if !wasKnown {
		kind, err = c.readParent(ctx, dir)
	}
	if err != nil || !refuses(kind) {
		return err
	}
	// An existing node is no reason to refuse. Servers may hide it from this client.
	if stat, _ := c.exists(ctx, p); stat != nil {
		return zk.ErrNodeExists
	}
	if wasKnown {
		kind, err = c.readParent(ctx, dir)
	}
	switch {
	case err != nil || !refuses(kind):
		return err
	case kind == parentHidden:
		return fmt.Errorf("%w: cannot read the ACL of %s: %w; check the credentials, or set "+
			"Options.ACL", ErrProtectedParent, dir, zk.ErrNoAuth)
	}
	return fmt.Errorf("%w: set Options.ACL, or add 'inherit' to the ACL of %s with "+
		"'zebu cli setAcl'", ErrProtectedParent, dir)
}

// predictRefusal returns [ErrProtectedParent] if creating p and its missing parents would. It
// leaves all other errors to the creation.
func (c *Client) predictRefusal(ctx context.Context, p string) error {
	for ; p != "/"; p = path.Dir(p) {
		err := c.checkParent(ctx, p)
		if errors.Is(err, ErrProtectedParent) {
			return err
		}
		if !errors.Is(err, zk.ErrNoNode) {
			break
		}
	}
	return nil
}

func (c *Client) readParent(ctx context.Context, dir string) (parentKind, error) {
	kind, err := retry(ctx, c, func(conn *zk.Conn) (parentKind, error) {
		acl, _, err := conn.GetACL(dir)
		if errors.Is(err, zk.ErrNoAuth) {
			return parentHidden, nil
		}
		return classifyParent(acl), err
	})
	if err == nil {
		c.parents.set(dir, kind)
	}
	return kind, err
}
