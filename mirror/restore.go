package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"zebu/internal/data/timetravel"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/znode"
)

// Saved is an earlier state of a cluster, of which a part is restored.
type Saved struct {
	Tree *znode.Tree // for a destination of ZooKeeper's API
	Keys *mvcc.Store // for a destination of etcd's
	// Overwrite gives existing nodes the saved data and ACLs. Otherwise they stay as they are.
	Overwrite bool
}

// errChanged reports that a restore has left a node alone.
var errChanged = errors.New("a client has changed it during the restore, so it stays as it is")

// OpenRestore connects to the destination. [Mirror.Copy] then restores the subtree at o.Source.Root
// to o.Destination.Root. For etcd these are keys as in a [timetravel.Selection], and need not be
// paths. The restore uses no filter, and copies ACLs. It cannot compare or follow.
func OpenRestore(ctx context.Context, o Options, saved Saved) (*Mirror, error) {
	o.Source = Location{Etcd: o.Destination.Etcd, Root: o.Source.Root}
	o.ACL, o.Include, o.Exclude = ACLCopy, nil, nil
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
	if z, ok := m.dst.(*zkStore); ok {
		z.guarded = true
	}
	return m, nil
}

func (s *Saved) has(l Location) (bool, error) {
	if !l.Etcd {
		return s.Tree.Lookup(l.Root) != nil, nil
	}
	n, err := s.countKeys(keysAt(l.Root))
	return n > 0, err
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
	all := savedTree{m.saved.Tree, "/"}
	for _, abs := range missing {
		n := &node{acl: openACL()}
		if m.o.Source.Root == z.root {
			n = all.node(abs, false)
			m.recordNumber(abs, abs)
			m.recordCounter(parents{abs, abs})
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
	tree *znode.Tree
	root string
}

func (s *savedTree) begin(context.Context) (int, error) {
	return s.tree.Descendants(s.tree.Lookup(s.root)) + 1, nil
}

func (s *savedTree) read(_ context.Context, path string, _ bool) (*node, error) {
	return s.node(join(s.root, path), true), nil
}

func (s *savedTree) node(abs string, withChildren bool) *node {
	saved := s.tree.Lookup(abs)
	if saved == nil {
		return nil
	}
	var stat proto.Stat
	s.tree.Stat(saved, &stat)
	n := &node{data: saved.Data(), acl: s.tree.ACL(saved), counter: counterOf(&stat)}
	switch owner := saved.Owner(); {
	case owner == proto.ContainerOwner:
		n.mode = proto.Container
	case znode.EncodesTTL(owner):
		n.mode, n.ttl = proto.PersistentTTL, int64(owner)&proto.MaxTTL
	default:
		n.ephemeral = owner != 0
	}
	if withChildren {
		d := proto.NewDecoder(s.tree.AppendChildren(nil, saved))
		for range d.Int32() {
			n.children = append(n.children, d.Str())
		}
		slices.Sort(n.children) // so that a queue returns in its order
	}
	return n
}

func (s *savedTree) counter(_ context.Context, abs string) (int32, error) {
	if n := s.node(abs, false); n != nil {
		return n.counter, nil
	}
	return 0, nil
}

func (s *savedTree) watch(context.Context, *changeQueue) error {
	return fmt.Errorf("follow a saved state: %w", errors.ErrUnsupported)
}

func (s *savedTree) reserved(path string) bool { return isReserved(join(s.root, path)) }

func (s *savedTree) close() {}
