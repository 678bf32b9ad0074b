package treecopy

// A server gives a node that asks for the open ACL the ACL of a parent that has
// [proto.InheritMarker]. Keys have no ACLs, so their znodes get that of any protected parent.

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"zebu/internal/client"
	"zebu/proto"
)

// ErrHiddenParent reports that the znode for a key cannot get the ACL of its parent.
var ErrHiddenParent = errors.New("the node would get the ACL of its parent, which is hidden from " +
	"this user; use --dst-auth with admin permission there, or --acl=open, which makes it open " +
	"to anyone unless the parent has inherit and the leader supports that")

// isInherited reports whether a server may have given the ACL got to a node that asked for want.
func isInherited(want, got []proto.ACL) bool {
	return proto.Inherits(got) && client.SameACL(want, client.OpenACL())
}

// updatedACL returns the ACL that an existing node must have. The open ACL is only the default of
// most clients, so it never replaces one with the marker.
func (m *Mirror) updatedACL(v *visit) []proto.ACL {
	acl := m.aclFor(v.src)
	if isInherited(acl, v.dst.acl) {
		return v.dst.acl
	}
	return acl
}

// voterCheck remembers for a second whether all voters inherit, because each parent asks.
type voterCheck struct {
	mu      sync.Mutex
	expires time.Time
	inherit bool
}

// allInherit reports whether the servers are seen to have no voter that ignores the marker.
func (v *voterCheck) allInherit(ctx context.Context, c *client.Client) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if time.Now().After(v.expires) {
		older, err := c.OlderVoters(ctx)
		v.inherit, v.expires = err == nil && older == "", time.Now().Add(time.Second)
	}
	return v.inherit
}

// inheritForKeys gives the znodes that are created for keys their [InheritedACL]. It reports and
// omits those for which that is hidden.
func (m *Mirror) inheritForKeys(ctx context.Context, changes []change) ([]change, error) {
	z := m.dst.(*zkStore)
	// One child stands for its siblings.
	var visits []*visit
	byParent := map[string]*visit{}
	parentOf := func(ch *change) string { return parent(join(z.root, ch.path)) }
	for i := range changes {
		if ch := &changes[i]; ch.kind == create && byParent[parentOf(ch)] == nil {
			v := &visit{path: ch.path, dst: &node{}}
			visits, byParent[parentOf(ch)] = append(visits, v), v
		}
	}
	err := m.forEach(ctx, visits, func(ctx context.Context, v *visit) (err error) {
		v.dst.acl, err = z.inheritedACL(ctx, join(z.root, v.path))
		if errors.Is(err, ErrHiddenACL) {
			return &nodeError{ErrHiddenParent}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	var admitted []change
	for _, ch := range changes {
		switch v := byParent[parentOf(&ch)]; {
		case ch.kind != create:
		case v.err != nil:
			m.fail(ch.path, fmt.Errorf("destination: %w", v.err))
			continue
		default:
			ch.acl, ch.inherited = v.dst.acl, true
		}
		admitted = append(admitted, ch)
	}
	return admitted, nil
}
