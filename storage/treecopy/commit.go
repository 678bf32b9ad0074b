package treecopy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// writer writes the differences of a batch in its own goroutine.
type writer struct {
	next []*visit // nodes to visit after the write
	done sync.WaitGroup
	err  error
}

func (w *writer) wait() error {
	if w == nil {
		return nil
	}
	w.done.Wait()
	return w.err
}

// startBatch compares the nodes of a batch and starts to write the differences.
func (m *Mirror) startBatch(ctx context.Context, visits []*visit) (*writer, error) {
	w := &writer{}
	var changes []change
	var extras []string
	for _, v := range visits {
		m.count.visited.Add(1)
		planned, extra := m.plan(v)
		planned, err := m.withParents(ctx, planned)
		if err != nil {
			return nil, err
		}
		changes = append(changes, planned...)
		extras = append(extras, extra...)
		w.next = append(w.next, m.childVisits(v)...)
	}
	removals, err := m.planExtraSubtrees(ctx, extras)
	if err != nil {
		return nil, err
	}
	if p := m.collected; p != nil {
		p.changes = append(append(p.changes, changes...), removals...)
		return w, nil
	}
	if m.verify {
		m.report(changes, removals)
		return w, nil
	}
	if m.o.DryRun {
		return w, m.commit(ctx, append(changes, removals...))
	}
	w.done.Go(func() {
		w.err = m.commit(ctx, changes)
		if w.err == nil {
			w.err = m.commit(ctx, removals)
		}
	})
	return w, nil
}

// stepNames has the name of each kind of change, in a dry run and in a comparison.
var stepNames = map[kind][2]string{
	create:  {"create", "missing"},
	setData: {"set", "data"},
	setACL:  {"acl", "acl"},
	remove:  {"delete", "extra"},
}

func (m *Mirror) report(lists ...[]change) {
	for _, changes := range lists {
		for i := range changes {
			w := stepNames[changes[i].kind][0]
			if m.verify {
				w = stepNames[changes[i].kind][1]
				m.count.differences.Add(1)
			} else {
				m.countChange(&changes[i])
			}
			if changes[i].kind == create {
				abs := m.o.Destination.abs(changes[i].path)
				m.planned[abs] += 0
				m.planned[parent(abs)]++
			}
			m.reportStep(w, m.displayPath(changes[i].path))
		}
	}
}

func (m *Mirror) reportStep(what, path string) {
	if m.o.Report != nil {
		m.o.Report(Step{what, path})
	}
}

// displayPath returns a relative path as reports have it.
func (m *Mirror) displayPath(path string) string {
	if m.saved == nil && path != "/" {
		return suffixOf(path)
	}
	if m.saved == nil || m.o.Destination.Etcd {
		return path
	}
	return join(m.o.Destination.Root, path)
}

// countChange counts a change that has been made.
func (m *Mirror) countChange(ch *change) {
	n := map[kind]*atomic.Int64{
		create:  &m.count.created,
		setData: &m.count.updated,
		setACL:  &m.count.acls,
		remove:  &m.count.deleted,
	}
	n[ch.kind].Add(1)
}

// commit writes changes and counts them. In a dry run, it reports them instead of writing them.
func (m *Mirror) commit(ctx context.Context, changes []change) error {
	if len(changes) == 0 {
		return nil
	}
	if m.keysInherit {
		var err error
		if changes, err = m.inheritForKeys(ctx, changes); err != nil {
			return err
		}
	}
	if m.o.DryRun {
		m.report(changes)
		return nil
	}
	return m.dst.write(ctx, changes, func(ch *change, err error) error {
		switch {
		case err == nil:
			m.countChange(ch)
		case errors.Is(err, errNotEmpty):
			m.mu.Lock()
			defer m.mu.Unlock()
			m.kept[ch.path] = struct{}{}
			m.count.kept.Add(1)
		default:
			m.fail(ch.path, fmt.Errorf("destination: %w", err))
		}
		return nil
	})
}
