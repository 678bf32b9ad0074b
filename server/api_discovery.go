package server

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/clients"
	"zebu/server/internal/env"
	"zebu/server/internal/health"
	"zebu/server/internal/state"
	"zebu/znode"
)

// maxTreeChanges is the number of changed paths that a [TreeWatch] keeps. Beyond that, its user
// reads everything again.
const maxTreeChanges = 1 << 14

// TreeWatch tells package discovery which znodes change. It implements discovery.Source.
type TreeWatch struct {
	env      *env.Env
	state    *state.State
	progress *health.Progress
	clients  *clients.Set
	loop     *loopHandle
	etcd     *etcdAPI // gives the read indexes

	paths []string
	wake  chan struct{} // contains a token while there are changes to read

	// The loop writes these fields while it holds the state lock. Read resets them with only the
	// read lock. That is safe because Read has only one caller.
	changed map[string]struct{}
	all     bool
	tree    *znode.Tree

	changes atomic.Uint64
	applied atomic.Int64

	contact   leaderContact          // kept from the first sync on
	firstSync atomic.Pointer[uint64] // the value of changes at that time

	// ranAt is when the loop last ran, and resumedAt when it last continued after a pause. Only the
	// loop uses them.
	ranAt, resumedAt proto.Millis
	confirmedAt      atomic.Int64 // when the last successful confirmation began
	confirming       atomic.Bool
}

// WatchTree watches all znodes at and below some paths, and their ancestors. It must be called
// before [Server.Run], and only once.
func (s *Server) WatchTree(paths []string) *TreeWatch {
	w := &TreeWatch{
		env:      s.env,
		state:    s.state,
		progress: s.progress,
		clients:  s.clients,
		loop:     s.loop.loopHandle,
		etcd:     s.etcdAPI,
		paths:    paths,
		wake:     make(chan struct{}, 1),
		changed:  map[string]struct{}{},
		tree:     s.loop.replica.Tree(),
	}
	w.applied.Store(int64(s.loop.replica.Applied()))
	s.loop.treeWatch = w
	return w
}

// add records the last changes. The caller holds the state lock. If nothing is watched, w is nil.
func (w *TreeWatch) add(r *replica.Replica, fired []replica.TriggeredWatch) {
	if w == nil {
		return
	}
	changed := false
	if tree := r.Tree(); tree != w.tree { // restored, or received from the leader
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
	w.applied.Store(int64(r.Applied()))
	if !changed {
		return
	}
	w.changes.Add(1)
	env.Signal(w.wake)
}

// recordContact records when a member has last heard its leader, or its quorum if it leads. The
// time advances only here, so it ages while the loop does not run. If nothing is watched, w is nil.
func (w *TreeWatch) recordContact(m *replica.Member, now proto.Millis) {
	if w == nil {
		return
	}
	isSynced := w.firstSync.Load() != nil
	if isSynced && now-w.ranAt >= leaderSilence {
		w.resumedAt = now
	}
	w.ranAt = now
	if !m.Serving() {
		return
	}
	if confirmed := proto.Millis(w.confirmedAt.Load()); confirmed < w.resumedAt {
		// After a pause, the role and the packets that have waited can be out of date.
		w.contact.at.Store(max(w.contact.at.Load(), int64(confirmed)))
		w.startConfirmation(now)
		return
	}
	w.contact.at.Store(int64(min(now, m.LeaderHeard())))
	if !isSynced {
		w.firstSync.Store(new(w.changes.Load()))
	}
}

// startConfirmation asks for a read index, unless one is pending, and sets confirmedAt if it comes.
func (w *TreeWatch) startConfirmation(now proto.Millis) {
	if w.confirming.Swap(true) {
		return
	}
	go func() {
		defer w.confirming.Store(false)
		if w.ReadIndex(context.Background()) == nil { // it has its own timeout
			w.confirmedAt.Store(int64(now))
			w.loop.in.Wake()
		}
	}()
}

// covers reports whether a path is at, below or above one of the watched ones.
func (w *TreeWatch) covers(path string) bool {
	for _, p := range w.paths {
		short, long := path, p
		if len(short) > len(long) {
			short, long = long, short
		}
		rest, isPrefix := strings.CutPrefix(long, short)
		if isPrefix && (rest == "" || short == "/" || rest[0] == '/') {
			return true
		}
	}
	return false
}

// Read implements discovery.Source.
func (w *TreeWatch) Read(f func(t *znode.Tree, changed map[string]struct{}, all bool)) {
	r := w.state.RLock()
	defer w.state.RUnlock()
	changed, all := w.changed, w.all
	w.all = false
	if len(changed) > 0 {
		w.changed = map[string]struct{}{}
	}
	f(r.Tree(), changed, all)
}

// Changed implements discovery.Source.
func (w *TreeWatch) Changed() <-chan struct{} { return w.wake }

// Changes implements discovery.Source.
func (w *TreeWatch) Changes() uint64 { return w.changes.Load() }

// Applied implements discovery.Source.
func (w *TreeWatch) Applied() proto.Zxid { return proto.Zxid(w.applied.Load()) }

// ReadIndex implements discovery.Source.
func (w *TreeWatch) ReadIndex(ctx context.Context) error { return w.etcd.treeReadIndex(ctx) }

// FirstSync implements discovery.Source. A standalone server needs none.
func (w *TreeWatch) FirstSync() (changes uint64, ok bool) {
	if at := w.firstSync.Load(); at != nil {
		return *at, true
	}
	return 0, !w.loop.isMember()
}

// Leader implements discovery.Source. The address is that of the leader's quorum port. A standalone
// server leads itself.
func (w *TreeWatch) Leader() (address string, missing time.Duration) {
	now := w.env.Now()
	silence := w.contact.silence(now)
	if w.progress.Stalled(now) {
		return "", env.Duration(max(silence, w.progress.Gap(now)))
	}
	p := w.loop.role.Load()
	if p == nil {
		return clientAddr(w.clients).String(), 0
	}
	if p.serving && p.leader != proto.NoServer && p.config != nil && silence < leaderSilence {
		if m := p.config.Member(p.leader); m != nil && len(m.Addrs) > 0 {
			address = proto.HostPort{Host: m.Addrs[0].Host, Port: m.Addrs[0].Quorum}.String()
		}
	}
	return address, env.Duration(silence)
}
