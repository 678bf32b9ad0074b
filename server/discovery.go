package server

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"zebu/proto"
	"zebu/replica"
	"zebu/znode"
)

// maxTreeChanges is the number of changed paths that a [TreeWatch] keeps. Beyond that, its user
// reads everything again.
const maxTreeChanges = 1 << 14

// TreeWatch tells package discovery which znodes change. It implements discovery.Source.
type TreeWatch struct {
	s     *Server
	paths []string
	wake  chan struct{} // contains a token while there are changes to read

	// The loop writes these fields while it holds the state lock. Read resets them with only the
	// read lock. That is safe because Read has only one caller.
	changed map[string]struct{}
	all     bool
	tree    *znode.Tree

	changes atomic.Uint64
	applied atomic.Int64
}

// WatchTree watches all znodes at and below some paths, and their ancestors. It must be called
// before [Server.Run], and only once.
func (s *Server) WatchTree(paths []string) *TreeWatch {
	w := &TreeWatch{s: s, paths: paths, wake: make(chan struct{}, 1), changed: map[string]struct{}{}, tree: s.rep.Tree()}
	w.applied.Store(int64(s.rep.Applied()))
	s.treeWatch = w
	return w
}

// add records the last changes. The caller holds the state lock. If nothing is watched, w is nil.
func (w *TreeWatch) add(fired []replica.TriggeredWatch) {
	if w == nil {
		return
	}
	changed := false
	if tree := w.s.rep.Tree(); tree != w.tree { // restored, or received from the leader
		w.tree, w.all, changed = tree, true, true
	}
	for i := range fired {
		if path := fired[i].Path; w.covers(path) {
			changed = true
			if _, known := w.changed[path]; !known && !w.all {
				w.changed[strings.Clone(path)] = struct{}{}
			}
		}
	}
	if len(w.changed) > maxTreeChanges {
		w.all = true
	}
	if w.all && len(w.changed) > 0 {
		w.changed = map[string]struct{}{}
	}
	w.applied.Store(int64(w.s.rep.Applied()))
	if !changed {
		return
	}
	w.changes.Add(1)
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// covers reports whether a path is at, below or above one of the watched ones.
func (w *TreeWatch) covers(path string) bool {
	for _, p := range w.paths {
		short, long := path, p
		if len(short) > len(long) {
			short, long = long, short
		}
		if strings.HasPrefix(long, short) && (len(long) == len(short) || short == "/" || long[len(short)] == '/') {
			return true
		}
	}
	return false
}

// Read implements discovery.Source.
func (w *TreeWatch) Read(f func(t *znode.Tree, changed map[string]struct{}, all bool)) {
	w.s.state.RLock()
	defer w.s.state.RUnlock()
	changed, all := w.changed, w.all
	if w.all = false; len(changed) > 0 {
		w.changed = map[string]struct{}{}
	}
	f(w.s.rep.Tree(), changed, all)
}

// Changed implements discovery.Source.
func (w *TreeWatch) Changed() <-chan struct{} { return w.wake }

// Changes implements discovery.Source.
func (w *TreeWatch) Changes() uint64 { return w.changes.Load() }

// Applied implements discovery.Source.
func (w *TreeWatch) Applied() proto.Zxid { return proto.Zxid(w.applied.Load()) }

// ReadPoint implements discovery.Source.
func (w *TreeWatch) ReadPoint(ctx context.Context) error { return w.s.ReadPoint(ctx) }

// Leader implements discovery.Source. The address is that of the leader's quorum port. A standalone
// server leads itself.
func (w *TreeWatch) Leader() (address string, missing time.Duration) {
	if now := w.s.now(); w.s.progress.stalled(now) {
		return "", duration(w.s.progress.gap(now))
	}
	p := w.s.role.Load()
	if p == nil {
		return w.s.Addr().String(), 0
	}
	if p.serving && p.leader != proto.NoServer && p.config != nil {
		if m := p.config.Member(p.leader); m != nil && len(m.Addrs) > 0 {
			return proto.HostPort{Host: m.Addrs[0].Host, Port: m.Addrs[0].Quorum}.String(), 0
		}
	}
	return "", w.s.service.downtime()
}
