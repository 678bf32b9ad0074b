package server

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"zebu/proto"
	"zebu/replica"
	"zebu/session"
	"zebu/status"
)

// The methods in this file implement [status.Source].
var _ status.Source = (*Server)(nil)

// Server implements [status.Source].
func (s *Server) Server() status.Server {
	st := status.Server{
		Serving:     !s.ending.Load(),
		Mode:        status.Standalone,
		StartTime:   s.start,
		Outstanding: s.inflight.Load(),
		KeysDiffer:  s.keysDiffer(),
	}
	if p := s.role.Load(); p != nil {
		st.Mode, st.Serving, st.ServerID = p.mode, st.Serving && p.serving, s.cfg.Quorum.ServerID
	}
	readable := s.lockForReport()
	if readable {
		s.describeState(&st)
		s.state.RUnlock()
	}
	st.Stalled = !readable || s.Stalled()
	st.Serving = st.Serving && !st.Stalled
	st.Problems = append(s.hangProblems(st.Stalled), s.problems.list()...)

	s.connMu.Lock()
	sum := s.past
	st.Connections = len(s.conns)
	for c := range s.conns {
		c.mu.Lock()
		sum.add(&c.total)
		c.mu.Unlock()
	}
	s.connMu.Unlock()
	st.Received, st.Sent = sum.received, sum.sent
	st.LatencyMin, st.LatencyMax, st.LatencyAvg = sum.minLatency(), sum.high, sum.avgLatency()
	st.ResponseLast, st.ResponseMin, st.ResponseMax = sum.lastResp, sum.minResp, sum.maxResp
	st.DropProbability, st.FsyncSlow, st.AuthFailed = s.throttle.chance(), s.slowSyncs.Load(), s.authFailed.Load()
	st.NonMTLSLocal, st.NonMTLSRemote = s.plainLocal.Load(), s.plainRemote.Load()
	if s.tls != nil {
		st.TLSHandshakes = s.tls.inProgress.Load()
	}
	return st
}

// describeState adds the values of the replica to st. The caller holds the state lock.
func (s *Server) describeState(st *status.Server) {
	tree := s.rep.Tree()
	st.Zxid = s.rep.Applied()
	if st.Mode == status.Leader && st.Serving {
		st.Zxid = s.rep.Reached()
	}
	st.NodeCount, st.EphemeralCount = tree.NodeCount(), tree.EphemeralCount()
	st.DataSize = tree.DataSize()
	st.GlobalSessions, st.LocalSessions = s.rep.Sessions().Len(), s.rep.LocalSessions()
	s.watchMu.Lock()
	defer s.watchMu.Unlock()
	ws := s.rep.Watches().Stats()
	st.WatchCount = ws.Data.Watches + ws.Child.Watches
}

// Conns implements [status.Source].
func (s *Server) Conns() []status.Conn {
	s.connMu.Lock()
	conns := make([]*conn, 0, len(s.conns))
	for c := range s.conns {
		conns = append(conns, c)
	}
	s.connMu.Unlock()
	out := make([]status.Conn, 0, len(conns))
	for _, c := range conns {
		out = append(out, s.describe(c))
	}
	slices.SortFunc(out, func(a, b status.Conn) int { return a.Established.Compare(b.Established) })
	return out
}

func (s *Server) describe(c *conn) status.Conn {
	s.state.RLock()
	id, timeout := c.rc.Session, c.rc.Timeout
	s.state.RUnlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	st := &c.stats
	interest := 1 // OP_READ
	if c.word {
		interest = 0
	}
	return status.Conn{
		Remote: c.remote, Secure: c.below != nil, Session: id, Timeout: timeout, Queued: c.inflight.Load(), Received: st.received, Sent: st.sent,
		InterestOps: interest, LastOp: st.lastOp, Established: c.opened, LastCxid: st.lastCxid, LastZxid: st.lastZxid,
		LastResponse: s.start.Add(st.lastResponse), LastLatency: st.lastLatency, MinLatency: st.minLatency(),
		AvgLatency: int64(st.avgLatency()), MaxLatency: st.high,
	}
}

// Sessions implements [status.Source].
func (s *Server) Sessions() []status.Session {
	var out []status.Session
	add := func(tracker *session.Tracker, local bool) {
		for _, b := range tracker.Buckets() {
			for _, id := range b.IDs {
				timeout, _ := tracker.Timeout(id)
				expiry := s.start.Add(time.Duration(b.Deadline) * time.Millisecond)
				out = append(out, status.Session{ID: id, Timeout: timeout, Expiry: expiry, Local: local})
			}
		}
	}
	s.loop.do(func() error {
		if locals := s.rep.LocalTracker(); locals != nil {
			add(locals, true)
		}
		if tracker := s.rep.Tracker(); tracker != nil {
			add(tracker, false)
			return nil
		}
		for id, timeout := range s.rep.Sessions().All { // only the leader knows when they expire
			out = append(out, status.Session{ID: id, Timeout: timeout})
		}
		return nil
	})
	return out
}

// Ephemerals implements [status.Source].
func (s *Server) Ephemerals() map[proto.SessionID][]string {
	s.state.RLock()
	defer s.state.RUnlock()
	out := map[proto.SessionID][]string{}
	for id := range s.rep.Tree().EphemeralOwners() {
		paths := s.rep.Tree().Ephemerals(id)
		slices.Sort(paths)
		out[id] = paths
	}
	return out
}

// Watches implements [status.Source].
func (s *Server) Watches(yield func(path string, session proto.SessionID) bool) {
	type pair struct {
		path string
		id   proto.SessionID
	}
	var all []pair
	s.state.RLock()
	s.watchMu.Lock()
	for path, c := range s.rep.Watches().Data {
		if rc := s.rep.ConnOf(c); rc != nil {
			all = append(all, pair{string([]byte(path)), rc.Session})
		}
	}
	s.watchMu.Unlock()
	s.state.RUnlock()
	for _, p := range all {
		if !yield(p.path, p.id) {
			return
		}
	}
}

// WatchSummary implements [status.Source].
func (s *Server) WatchSummary() status.WatchSummary {
	s.state.RLock()
	defer s.state.RUnlock()
	s.watchMu.Lock()
	defer s.watchMu.Unlock()
	d := s.rep.Watches().Stats().Data
	return status.WatchSummary{Connections: d.Connections, Paths: d.Paths, Watches: d.Watches}
}

// Digests implements [status.Source].
func (s *Server) Digests() []status.Digest {
	s.state.RLock()
	defer s.state.RUnlock()
	var out []status.Digest
	for _, d := range s.rep.Digests() {
		out = append(out, status.Digest(d))
	}
	return out
}

// Dirs implements [status.Source].
func (s *Server) Dirs() status.Dirs {
	return s.dirSizes.get(func() status.Dirs {
		data, log := s.store.Sizes()
		return status.Dirs{DataSize: data, LogSize: log}
	})
}

// LastSnapshot implements [status.Source].
func (s *Server) LastSnapshot() status.Snapshot {
	info, ok := s.store.LastSnapshot()
	if !ok {
		return status.Snapshot{Zxid: -1}
	}
	return status.Snapshot{Zxid: info.Zxid, Size: info.Size, Time: info.ModTime}
}

// Etcd implements [status.Source].
func (s *Server) Etcd() *status.Etcd {
	if s.etcd == nil {
		return nil
	}
	st := s.Status()
	return &st
}

// ResetServer implements [status.Source].
func (s *Server) ResetServer() {
	if e := s.ensemble; e != nil {
		e.stats.proposals.reset()
	}
	s.connMu.Lock()
	defer s.connMu.Unlock()
	s.past = newPacketStats()
	for c := range s.conns {
		c.mu.Lock()
		c.total = newPacketStats()
		c.mu.Unlock()
	}
}

// ResetConns implements [status.Source].
func (s *Server) ResetConns() {
	s.connMu.Lock()
	defer s.connMu.Unlock()
	for c := range s.conns {
		c.mu.Lock()
		c.stats = newConnStats()
		c.mu.Unlock()
	}
}

// image returns the current state. A member that does not serve clients returns an error, because
// it may still have to truncate this state (ZOOKEEPER-4837).
func (s *Server) image() (*replica.Image, error) {
	var img *replica.Image
	if !s.loop.do(func() error {
		if s.ensemble == nil || s.ensemble.m.Serving() {
			img = s.rep.Image()
		}
		return nil
	}) {
		return nil, errStopping
	}
	if img == nil {
		return nil, errors.New(status.ErrNotServing) //nolint:staticcheck // ZooKeeper's sentence
	}
	return img, nil
}

// Allowed implements [status.Source].
func (s *Server) Allowed(scheme string, auth []byte, remote netip.Addr, perms int32) (authenticated, allowed bool) {
	ids, code, _ := s.auth.authenticate(scheme, auth, remote)
	if code != proto.OK {
		return false, false
	}
	return true, s.permitsOnRoot(ids, perms)
}

// SubjectAllowed implements [status.SubjectAuthorizer].
func (s *Server) SubjectAllowed(subject string, perms int32) bool {
	return s.permitsOnRoot(s.auth.certIDs(subject), perms)
}

func (s *Server) permitsOnRoot(ids []proto.ID, perms int32) bool {
	s.state.RLock()
	defer s.state.RUnlock()
	tree := s.rep.Tree()
	return tree.PermitsAll(tree.ACL(tree.Lookup("/")), perms, ids)
}
