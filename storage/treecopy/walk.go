package treecopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"zebu/internal/client"
)

// visit is a node that a pass compares.
type visit struct {
	path         string
	selected     bool // otherwise the node is visited only for its descendants
	missingAtDst bool // the destination does not have it, so it is not read there
	changed      bool // read it at the destination even if the source does not have it
	src, dst     *node
	err          error // concerns only this node
}

// forEach calls f for all visits, up to Options.Concurrency at a time. It stores errors that
// concern a single node in the visit.
func (m *Mirror) forEach(
	ctx context.Context, visits []*visit, f func(context.Context, *visit) error,
) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(m.o.Concurrency)
	for _, v := range visits {
		group.Go(func() error {
			err := f(ctx, v)
			if isNodeError(err) {
				v.err = err
				return nil
			}
			return err
		})
	}
	return group.Wait()
}

// fetch reads nodes at both ends.
func (m *Mirror) fetch(ctx context.Context, visits []*visit) error {
	return m.forEach(ctx, visits, func(ctx context.Context, v *visit) (err error) {
		v.src, err = m.src.read(ctx, v.path, v.selected && m.o.ACL == ACLCopy)
		if err != nil {
			return fmt.Errorf("source: %w", err)
		}
		switch {
		case v.missingAtDst, v.path != "/" && !m.dst.accepts(v.path):
		case m.isUndo() && m.saved.znode(m.o.Source.abs(v.path), false).IsAncestor:
			err = m.findAncestor(ctx, v)
		case v.src != nil || v.changed:
			v.dst, err = m.dst.read(ctx, v.path, v.selected && m.o.ACL != ACLSkip)
			v.releaseData()
		}
		if err != nil {
			return fmt.Errorf("destination: %w", err)
		}
		return nil
	})
}

// walk reads the subtrees at paths of one tree, in batches. It calls f with each node in dst,
// parents first. f reports whether to read the node's children.
func (m *Mirror) walk(
	ctx context.Context, tree source, paths []string, acl bool, f func(*visit) (bool, error),
) error {
	for len(paths) > 0 {
		visits := make([]*visit, min(len(paths), batchNodes))
		for i := range visits {
			visits[i] = &visit{path: paths[len(paths)-1-i]}
		}
		paths = paths[:len(paths)-len(visits)]
		err := m.forEach(ctx, visits, func(ctx context.Context, v *visit) (err error) {
			v.dst, err = tree.read(ctx, v.path, acl)
			return err
		})
		if err != nil {
			return err
		}
		for _, v := range visits {
			descend, err := f(v)
			if err != nil {
				return err
			}
			if !descend || v.dst == nil {
				continue
			}
			for _, name := range v.dst.children {
				if path := client.Join(v.path, name); !tree.reserved(path) {
					paths = append(paths, path)
				}
			}
		}
	}
	return nil
}

// batchNodes is the number of nodes in a batch: they are read, compared and written together.
const batchNodes = 1024

// pass copies or compares the whole tree, and then its counters.
func (m *Mirror) pass(ctx context.Context) error {
	if err := m.compareAll(ctx); err != nil {
		return err
	}
	if err := m.advanceCounters(ctx); err != nil {
		return contextCause(ctx, err)
	}
	m.count.passes.Add(1)
	return nil
}

// lacksSource reports whether the source's root is missing. An etcd prefix without keys is missing
// too. But Follow can see the last key deleted, and waits for the first unless it would delete.
func (m *Mirror) lacksSource(root *visit) bool {
	if root.err != nil || root.src == nil {
		return root.err == nil
	}
	mayWait := m.known != nil && !m.o.Delete && !m.verify
	return root.src.noKey && len(root.src.children) == 0 && !m.sawSource && !mayWait
}

// compareAll walks over the source. It reads each batch while the differences of the previous one
// are being written.
func (m *Mirror) compareAll(ctx context.Context) error {
	total, err := m.src.begin(ctx)
	if err == nil {
		_, err = m.dst.begin(ctx)
	}
	if err != nil {
		return contextCause(ctx, err)
	}
	c := &m.count
	perPass := []*atomic.Int64{&c.visited, &c.ephemerals, &c.sequential, &c.extra, &c.unmappable}
	for _, n := range perPass {
		n.Store(0)
	}
	c.total.Store(int64(total))
	root := &visit{path: "/"}
	root.selected, _ = m.filter.selects("/")
	stack := []*visit{root}
	var writing *writer
	for len(stack) > 0 || writing != nil {
		n := min(len(stack), batchNodes)
		visits := slices.Clone(stack[len(stack)-n:])
		stack = stack[:len(stack)-n]
		var w *writer
		if err := m.fetch(ctx, visits); err != nil {
			return contextCause(ctx, errors.Join(err, writing.wait()))
		}
		if err := writing.wait(); err != nil {
			return contextCause(ctx, err)
		}
		first := n > 0 && visits[0] == root
		if first && m.lacksSource(root) {
			return fmt.Errorf("%v: %w", m.o.Source, ErrNoSource)
		}
		if first && !m.verify && !m.o.DryRun && m.collected == nil {
			if err := m.dst.prepare(ctx); err != nil {
				return contextCause(ctx, err)
			}
		}
		if writing != nil {
			stack = append(stack, writing.next...)
		}
		if n > 0 {
			if w, err = m.startBatch(ctx, visits); err != nil {
				return contextCause(ctx, err)
			}
		}
		writing = w
	}
	return nil
}

// contextCause returns the cause of ctx if ctx has ended, because err is then only a consequence.
// Otherwise it returns err.
func contextCause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
