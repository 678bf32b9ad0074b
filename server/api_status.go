package server

import (
	"slices"
	"strings"
	"sync/atomic"

	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/clients"
	"zebu/server/internal/env"
	"zebu/server/internal/health"
	"zebu/server/internal/keyspace"
	"zebu/server/internal/links"
	"zebu/server/internal/state"
	"zebu/session"
	"zebu/storage"
)

// statusAPI has the methods of [status.Source] that describe the server.
type statusAPI struct {
	env       *env.Env
	store     *storage.Store
	state     *state.State
	progress  *health.Progress
	clients   *clients.Set
	keys      *keyspace.Service
	loop      *loopHandle
	links     *links.Report // nil on a standalone server
	slowSyncs *atomic.Int64
	watchdog  *watchdog
	etcd      *etcdAPI

	dirSizes health.DiskQuery[status.Dirs]
}

// Server implements [status.Source].
func (a *statusAPI) Server() status.Server {
	st := status.Server{
		Serving:       !a.env.Stopping(),
		Mode:          status.Standalone,
		StartTime:     a.env.Start,
		KeysDiffer:    a.keys.Differs(),
		FsyncSlow:     a.slowSyncs.Load(),
		LocalSessions: int(a.loop.localSessions.Load()),
	}
	if p := a.loop.role.Load(); p != nil {
		st.Mode, st.ServerID = p.mode, a.env.Config.Quorum.ServerID
		st.Serving = st.Serving && p.serving
	}
	readable := a.progress.LockForReport(a.state) != nil
	if readable {
		a.state.AddWatchLock(func(r *replica.Replica) { describeState(r, &st) })
		a.state.RUnlock()
	}
	st.Stalled = !readable || a.progress.ConfirmStall()
	st.Serving = st.Serving && !st.Stalled
	st.Problems = append(a.watchdog.hangProblems(st.Stalled), a.env.Problems.List()...)
	a.clients.Describe(&st)
	return st
}

// describeState adds the values of the replica to st.
func describeState(r *replica.Replica, st *status.Server) {
	tree := r.Tree()
	st.Zxid = r.LastLogged()
	if st.Mode == status.Leader && st.Serving {
		st.Zxid = r.Reached()
	}
	st.NodeCount, st.EphemeralCount = tree.NodeCount(), tree.EphemeralCount()
	st.DataSize = tree.DataSize()
	st.GlobalSessions = r.Sessions().Len()
	watches := r.Watches().Stats()
	st.WatchCount = watches.Data.Watches + watches.Child.Watches
}

// Conns implements [status.Source].
func (a *statusAPI) Conns() []status.Conn { return a.clients.Conns() }

// Watches implements [status.Source].
func (a *statusAPI) Watches(yield func(path string, session proto.SessionID) bool) {
	type pair struct {
		path string
		id   proto.SessionID
	}
	var all []pair
	a.state.WithWatches(func(r *replica.Replica) {
		for path, c := range r.Watches().Data {
			if rc := r.ConnOf(c); rc != nil {
				all = append(all, pair{strings.Clone(path), rc.Session})
			}
		}
	})
	for _, p := range all {
		if !yield(p.path, p.id) {
			return
		}
	}
}

// WatchSummary implements [status.Source].
func (a *statusAPI) WatchSummary() (sum status.WatchSummary) {
	a.state.WithWatches(func(r *replica.Replica) {
		d := r.Watches().Stats().Data
		sum = status.WatchSummary{Connections: d.Connections, Paths: d.Paths, Watches: d.Watches}
	})
	return sum
}

// Sessions implements [status.Source].
func (a *statusAPI) Sessions() []status.Session {
	var out []status.Session
	add := func(tracker *session.Tracker, local bool) {
		for _, b := range tracker.Buckets() {
			for _, id := range b.IDs {
				timeout, _ := tracker.Timeout(id)
				expiry := a.env.Start.Add(env.Duration(b.Deadline))
				out = append(out, status.Session{
					ID:      id,
					Timeout: timeout,
					Expiry:  expiry,
					Local:   local,
				})
			}
		}
	}
	a.loop.do(func(s loopState) {
		r := s.replica
		if locals := r.LocalTracker(); locals != nil {
			add(locals, true)
		}
		if tracker := r.Tracker(); tracker != nil {
			add(tracker, false)
			return
		}
		for id, timeout := range r.Sessions().All { // only the leader knows when they expire
			out = append(out, status.Session{ID: id, Timeout: timeout})
		}
	})
	return out
}

// Ephemerals implements [status.Source].
func (a *statusAPI) Ephemerals() map[proto.SessionID][]string {
	r := a.state.RLock()
	defer a.state.RUnlock()
	out := map[proto.SessionID][]string{}
	for id := range r.Tree().EphemeralOwners() {
		paths := r.Tree().Ephemerals(id)
		slices.Sort(paths)
		out[id] = paths
	}
	return out
}

// Digests implements [status.Source].
func (a *statusAPI) Digests() []status.Digest {
	r := a.state.RLock()
	defer a.state.RUnlock()
	var out []status.Digest
	for _, d := range r.Digests() {
		out = append(out, status.Digest(d))
	}
	return out
}

// Dirs implements [status.Source].
func (a *statusAPI) Dirs() status.Dirs {
	return a.dirSizes.Get(func() status.Dirs {
		data, log := a.store.Sizes()
		return status.Dirs{DataSize: data, LogSize: log}
	})
}

// LastSnapshot implements [status.Source].
func (a *statusAPI) LastSnapshot() status.Snapshot {
	info, ok := a.store.LastSnapshot()
	if !ok {
		return status.Snapshot{Zxid: -1}
	}
	return status.Snapshot{Zxid: info.Zxid, Size: info.Size, Time: info.ModTime}
}

// Etcd implements [status.Source].
func (a *statusAPI) Etcd() *status.Etcd {
	if a.keys == nil {
		return nil
	}
	st := a.etcd.Status()
	return &st
}

// ResetServer implements [status.Source].
func (a *statusAPI) ResetServer() {
	if a.links != nil {
		a.links.ResetProposalSizes()
	}
	a.clients.ResetTotals()
}

// ResetConns implements [status.Source].
func (a *statusAPI) ResetConns() { a.clients.ResetConns() }

// ShedConnections implements admin.Node.
func (a *statusAPI) ShedConnections(percentage int) int { return a.clients.Shed(percentage) }
