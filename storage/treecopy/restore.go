package treecopy

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"

	"zebu/proto"
	"zebu/storage/timetravel"
	"zebu/znode"
)

// Saved is an earlier state of a cluster, of which a part is restored.
type Saved struct {
	Tree *znode.Tree          // for a destination of ZooKeeper's API
	Keys timetravel.KeyReader // for a destination of etcd's
	// Deleted, if set, is restored instead of the whole subtree.
	Deleted *timetravel.Deleted
	// Counters is the result of [timetravel.State.LaterCounters].
	Counters map[string]int32
	// Overwrite gives existing nodes the saved data and ACLs. Otherwise they stay as they are.
	Overwrite bool
}

// ErrChanged reports that a restore or an import has left a node alone.
var ErrChanged = errors.New("a client changed it after the comparison, so it was skipped")

// OpenRestore connects to the destination. [Mirror.Copy] then restores the subtree at o.Source.Root
// to o.Destination.Root. For etcd these are keys as in a [timetravel.Selection], and need not be
// paths. The restore uses no filter, and copies ACLs. It cannot compare or follow.
func OpenRestore(ctx context.Context, o Options, saved Saved) (*Mirror, error) {
	o.Source = Location{Etcd: o.Destination.Etcd, Root: o.Source.Root}
	o.ACL, o.Include, o.Exclude = ACLCopy, nil, nil
	if saved.Deleted != nil && !o.Source.Etcd && strings.HasSuffix(o.Source.Root, "*") {
		if o.Destination.Root != o.Source.Root {
			return nil, errors.New("a path that ends in * cannot be restored under another name")
		}
		o.Source.Root, o.Destination.Root = parent(o.Source.Root), parent(o.Destination.Root)
	}
	exists, err := saved.has(o.Source)
	if err != nil {
		return nil, err
	}
	if !exists {
		return nil, ErrNoSource
	}
	m, err := openMirror(ctx, o, &saved)
	if err != nil {
		return nil, err
	}
	switch dst := m.dst.(type) {
	case *zkStore:
		dst.guarded = true
	case *etcdStore:
		dst.guarded = true
	}
	return m, nil
}

func (s *Saved) has(l Location) (bool, error) {
	if !l.Etcd {
		return s.znode(l.Root, false) != nil, nil
	}
	if s.Deleted != nil {
		return len(s.Deleted.Keys) > 0, nil
	}
	n, err := s.countKeys(keysAt(l.Root))
	return n > 0, err
}

func (s *Saved) znode(abs string, withChildren bool) *timetravel.Znode {
	if s.Deleted != nil {
		return s.Deleted.Znodes[abs]
	}
	n := timetravel.ZnodeAt(s.Tree, abs)
	if n != nil && withChildren {
		for child := range s.Tree.Children(s.Tree.Lookup(abs)) {
			n.Children = append(n.Children, child.Name())
		}
	}
	return n
}

// ACL returns the ACL with which a restore creates a znode, or nil if it is not saved.
func (s *Saved) ACL(abs string) []proto.ACL {
	if n := s.znode(abs, false); n != nil {
		return n.ACL
	}
	return nil
}

// savedCounter returns a znode's sequence counter without later changes, or 0. s may be nil.
func (s *Saved) savedCounter(abs string) int32 {
	if s == nil {
		return 0
	}
	if n := s.znode(abs, false); n != nil {
		return counterOf(&n.Stat)
	}
	return 0
}

func (m *Mirror) isUndo() bool { return m.saved != nil && m.saved.Deleted != nil }

// findAncestor checks whether the ancestor of a deleted znode exists. Its data and its other
// children are irrelevant, and may be large.
func (m *Mirror) findAncestor(ctx context.Context, v *visit) error {
	_, err := m.dst.counter(ctx, m.o.Destination.abs(v.path))
	if errors.Is(err, proto.ErrNoNode) {
		return nil
	}
	v.dst, v.selected = &node{children: v.src.children}, false
	return err
}

// releaseData frees the destination's data, but preserves whether it equals the source's.
func (v *visit) releaseData() {
	if v.src != nil && v.dst != nil && len(v.dst.data) > len(v.src.data) {
		v.dst.data = bytes.Clone(v.dst.data[:len(v.src.data)+1])
	}
}

func keysAt(root string) timetravel.Names {
	return timetravel.Selection{Path: root, Below: true}.Names()
}

func (m *Mirror) restore(ctx context.Context) error {
	if e, ok := m.dst.(*etcdStore); ok {
		return m.restoreKeys(ctx, e)
	}
	if err := m.restoreParents(ctx, m.dst.(*zkStore)); err != nil {
		return err
	}
	if m.isUndo() {
		defer m.count.ephemerals.Add(m.saved.Deleted.Ephemerals)
	}
	return m.pass(ctx)
}

// restoreParents creates the missing nodes above the root as they were saved. Their ACLs decide who
// may delete what is below them. For another path, they are created as in a copy.
func (m *Mirror) restoreParents(ctx context.Context, z *zkStore) error {
	if _, err := z.begin(ctx); err != nil {
		return err
	}
	missing, err := z.missingParents(ctx)
	if err != nil {
		return err
	}
	all := savedTree{m.saved, "/"}
	for _, abs := range missing {
		n := &node{}
		if m.o.Source.Root == z.root {
			n = all.node(abs, false)
			m.recordNumber(abs, abs)
			m.recordCounter(parents{abs, abs})
		} else if n.acl, err = z.inheritedACL(ctx, missing[0]); err != nil {
			return err
		}
		ch := creation(abs, n, n.acl)
		if m.o.DryRun {
			m.planned[parent(abs)]++
			m.reportStep(stepNames[create][0], abs)
		} else if err := z.createParent(ctx, ch.request(abs)); err != nil {
			return err
		}
		m.countChange(&ch)
	}
	return nil
}

// keep reports a node that differs from the saved one and is not overwritten.
func (m *Mirror) keep(path string) {
	m.count.differing.Add(1)
	m.reportStep("differs", m.displayPath(path))
}

// savedTree is a subtree of saved znodes.
type savedTree struct {
	*Saved
	root string
}

func (s *savedTree) begin(context.Context) (int, error) {
	if s.Deleted != nil {
		return len(s.Deleted.Znodes) - len(names(s.root)), nil
	}
	return s.Tree.Descendants(s.Tree.Lookup(s.root)) + 1, nil
}

func (s *savedTree) read(_ context.Context, path string, _ bool) (*node, error) {
	return s.node(join(s.root, path), true), nil
}

func (s *savedTree) node(abs string, withChildren bool) *node {
	saved := s.znode(abs, withChildren)
	if saved == nil {
		return nil
	}
	n := &node{data: saved.Data, acl: saved.ACL}
	n.counter = max(counterOf(&saved.Stat), s.Counters[abs])
	switch owner := saved.Owner; {
	case owner == proto.ContainerOwner:
		n.mode = proto.Container
	case znode.EncodesTTL(owner):
		n.mode, n.ttl = proto.PersistentTTL, int64(owner)&proto.MaxTTL
	default:
		n.ephemeral = owner != 0
	}
	if withChildren {
		n.children = slices.Sorted(slices.Values(saved.Children)) // so that a queue returns in its order
	}
	return n
}

func (s *savedTree) counter(_ context.Context, abs string) (int32, error) {
	if n := s.node(abs, false); n != nil {
		return n.counter, nil
	}
	return 0, nil
}

func (s *savedTree) reserved(path string) bool { return isReserved(join(s.root, path)) }

func (s *savedTree) close() {}
