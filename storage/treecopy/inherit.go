package treecopy

// A server gives a node that asks for the open ACL the ACL of a parent that has
// [proto.InheritMarker]. Keys have no ACLs, so their znodes get that of any protected parent.

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"zebu/internal/client"
	"zebu/proto"
)

// ErrHiddenParent reports that the znode for a key cannot get the ACL of its parent.
var ErrHiddenParent = errors.New("the node would get the ACL of its parent, which is hidden from " +
	"this user; use --dst-auth with admin permission there, or --acl=open to make it open to anyone")

// isInherited reports whether a server may have given the ACL got to a node that asked for want.
func isInherited(want, got []proto.ACL) bool {
	return proto.Inherits(got) && client.SameACL(want, client.OpenACL())
}

// readParentMarker sets v.belowMarker if it matters. A hidden ACL counts as one with the marker.
func (m *Mirror) readParentMarker(ctx context.Context, v *visit) error {
	z, ok := m.dst.(*zkStore)
	if !ok || v.src == nil || v.dst == nil || !isInherited(m.aclFor(v.src), v.dst.acl) {
		return nil
	}
	abs := join(z.session().Root()+z.root, v.path)
	if abs == "/" {
		return nil
	}
	err := z.do(ctx, func(c *client.Client) error {
		acl, _, err := c.Absolute().ACL(ctx, parent(strings.TrimSuffix(abs, "/")))
		v.belowMarker = proto.Inherits(acl)
		return err
	})
	if errors.Is(err, proto.ErrNoAuth) {
		v.belowMarker, err = true, nil
	}
	return err
}

// updatedACL returns the ACL that an existing node must have. If the source's is open, an inherited
// one stays for as long as the parent has the marker.
func (m *Mirror) updatedACL(v *visit) []proto.ACL {
	belowMarker, isPlanned := m.plannedMarkers[parent(v.path)]
	if !isPlanned || v.path == "/" {
		belowMarker = v.belowMarker
	}
	acl := m.aclFor(v.src)
	if belowMarker && isInherited(acl, v.dst.acl) {
		return v.dst.acl
	}
	return acl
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
