package treecopy

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// retryInterval is the interval at which failed changes are retried, and ACLs are checked.
var retryInterval = 10 * time.Second

// Follow copies the source and then keeps copying its changes until ctx ends. Then it copies the
// pending changes, and compares both ends as [Mirror.Compare] does. It does not repair differences,
// because clients may already use the destination. If ctx ends during the first pass, it returns
// the cause of ctx.
//
// It compares the whole tree again after the connection to the source was lost, and at the interval
// rescan unless that is zero.
//
// Nodes that the source deletes while it is followed are always deleted at the destination.
// Options.Delete concerns only nodes that the source never had.
func (m *Mirror) Follow(ctx context.Context, rescan time.Duration) error {
	m.known, m.retry = map[string]bool{}, map[string]struct{}{}
	m.acls.versions, m.emptied = map[string]int32{}, map[string]bool{}
	if err := m.checkOverlap(ctx); err != nil {
		return contextCause(ctx, err)
	}
	src := m.src.(store)
	// work outlasts ctx, but ends when the monitor gives up. running ends with either.
	work, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	running, stop := context.WithCancelCause(work)
	defer stop(nil)
	defer context.AfterFunc(ctx, func() { stop(context.Cause(ctx)) })()
	var monitoring sync.WaitGroup
	defer monitoring.Wait()
	defer abort(nil)
	monitoring.Go(func() { abort(m.monitor(work, ctx, src)) })
	err := src.watch(work, m.queue)
	if err == nil {
		err = m.resync(running, work)
	}
	if err != nil {
		return contextCause(running, err)
	}
	m.count.following.Store(true)
	if err = m.keepUp(running, work, rescan); err == nil && work.Err() == nil {
		err = m.finish(work, src)
	}
	return contextCause(work, err)
}

// finish copies the pending changes, and then compares.
func (m *Mirror) finish(ctx context.Context, src store) error {
	m.notify("stopping: copying the pending changes, then comparing")
	if err := src.flush(ctx); err != nil {
		return &EndError{Err: err}
	}
	paths, _ := m.queue.take()
	if err := m.copyPaths(ctx, paths); err != nil || m.o.DryRun {
		return err
	}
	m.queue.markCopied()
	for path := range m.kept { // the source has had them, so they are differences
		if _, again := m.known[path]; !again {
			m.known[path] = true
		}
	}
	m.verify = true
	if err := m.compareAll(ctx); err != nil {
		return err
	}
	// Children that came and went, such as ephemeral ones, are pending changes of their parent's
	// counter. Advancing it overwrites nothing.
	m.verify = false
	return m.advanceCounters(ctx)
}

// keepUp copies changes until ctx ends. Single changes are completed with the context work.
func (m *Mirror) keepUp(ctx, work context.Context, rescan time.Duration) error {
	var all <-chan time.Time
	if rescan > 0 {
		t := time.NewTicker(rescan)
		defer t.Stop()
		all = t.C
	}
	t := time.NewTicker(retryInterval)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-all:
			m.queue.resync(time.Time{})
		case <-t.C:
			m.mu.Lock()
			for path := range m.retry {
				m.queue.add(path)
			}
			clear(m.retry)
			m.mu.Unlock()
			m.startACLCheck()
		case <-m.acls.due:
			m.checkACLs(ctx)
		case <-m.queue.wake:
			if err := m.catchUp(ctx, work); err != nil {
				return err
			}
		}
	}
}

// catchUp copies all changes in the queue. It makes no full pass once ctx has ended.
func (m *Mirror) catchUp(ctx, work context.Context) error {
	paths, all := m.queue.take()
	if all {
		if err := m.resync(ctx, work); err != nil && ctx.Err() == nil {
			return err
		}
	}
	if err := m.copyPaths(work, paths); err != nil {
		return err
	}
	m.queue.markCopied()
	return nil
}

// resync makes a full pass. Then it deletes the nodes that the source has lost since the previous
// pass.
func (m *Mirror) resync(ctx, work context.Context) error {
	m.seen = make(map[string]struct{}, len(m.known))
	if err := m.pass(ctx); err != nil {
		return err
	}
	var lost []string
	for path := range m.known {
		if _, still := m.seen[path]; !still {
			lost = append(lost, path)
		}
	}
	m.seen = nil
	return m.copyPaths(work, lost)
}

// copyPaths copies the current state of single nodes. The order of the original changes does not
// matter: if a node changes again after it was read here, another event reports it.
func (m *Mirror) copyPaths(ctx context.Context, paths []string) error {
	paths = m.withSkippedParents(paths)
	slices.Sort(paths) // parents first
	clear(m.present)
	var removals []change
	for batch := range slices.Chunk(slices.Compact(paths), batchNodes) {
		var visits []*visit
		for _, path := range batch {
			selected, _ := m.filter.selects(path)
			if selected && (path == "/" || !m.src.reserved(path)) {
				visits = append(visits, &visit{path: path, selected: true, changed: true})
			}
		}
		if err := m.fetch(ctx, visits); err != nil {
			return contextCause(ctx, err)
		}
		var writes []change
		for _, v := range visits {
			m.count.changes.Add(1)
			// An etcd key with a lease can have keys below it.
			absent := v.src == nil ||
				(v.src.ephemeral && !m.o.Ephemerals && len(v.src.children) == 0)
			if v.err == nil && absent {
				m.recordOmitted(v.path)
				gone, err := m.planDeletion(ctx, v)
				if err != nil {
					return contextCause(ctx, err)
				}
				removals = append(removals, gone...)
				continue
			}
			planned, _ := m.plan(v)
			planned, err := m.withParents(ctx, planned)
			if err != nil {
				return contextCause(ctx, err)
			}
			writes = append(writes, planned...)
		}
		if err := m.commit(ctx, writes); err != nil {
			return contextCause(ctx, err)
		}
	}
	slices.SortFunc(removals, func(a, b change) int { return cmp.Compare(b.path, a.path) })
	removals = slices.CompactFunc(removals, func(a, b change) bool { return a.path == b.path })
	if err := m.remove(ctx, removals); err != nil {
		return contextCause(ctx, err)
	}
	return contextCause(ctx, m.advanceCounters(ctx))
}

// remove deletes nodes. If a deleted key's znode still has children, such as the parents that an
// earlier run has created, it loses only its data: that is how a path without a key is copied.
func (m *Mirror) remove(ctx context.Context, removals []change) error {
	if err := m.commit(ctx, removals); err != nil || !m.o.Source.Etcd || m.o.Delete {
		return err
	}
	var cleared []change
	m.mu.Lock()
	for _, r := range removals {
		if _, isKept := m.kept[r.path]; isKept {
			delete(m.kept, r.path)
			m.count.kept.Add(-1)
			m.emptied[r.path] = true
			cleared = append(cleared, change{kind: setData, path: r.path, data: []byte{}})
		}
	}
	m.mu.Unlock()
	return m.commit(ctx, cleared)
}

// withSkippedParents adds the parents that have not been copied. A key with a lease needs a znode
// once it has keys below it, which causes no event for that key.
func (m *Mirror) withSkippedParents(paths []string) []string {
	if !m.o.Source.Etcd || m.o.Destination.Etcd {
		return paths
	}
	for _, path := range paths {
		if _, copied := m.known[parent(path)]; !copied {
			paths = append(paths, parent(path))
		}
	}
	return paths
}

// planDeletion returns the removal of a node that no longer exists at the source.
func (m *Mirror) planDeletion(ctx context.Context, v *visit) ([]change, error) {
	hadKey, copied := m.known[v.path]
	copied = copied || m.emptied[v.path]
	delete(m.emptied, v.path)
	// A path that the source only implied was copied as no key, or as a znode without data.
	if m.o.Destination.Etcd || (v.dst != nil && len(v.dst.data) > 0) {
		copied = hadKey
	}
	delete(m.known, v.path)
	delete(m.acls.versions, v.path)
	switch {
	case v.dst == nil || v.dst.noKey || v.path == "/" || !m.dst.accepts(v.path):
		return nil, nil
	// The source has an ephemeral node. The destination's node of that name is not a copy of it.
	case !copied && v.src != nil:
		return nil, nil
	case m.o.Delete:
		return m.planExtraSubtrees(ctx, []string{v.path})
	case !copied, v.dst.ephemeral && !m.o.Destination.Etcd:
		return nil, nil
	}
	return []change{{kind: remove, path: v.path}}, nil
}
