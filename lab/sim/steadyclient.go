package sim

import (
	"slices"

	"zebu/proto"
)

const (
	longSession     = 30 * Second
	requestInterval = 500 * Millisecond
	probeRedial     = 100 * Millisecond
	// clientRedial is how long a client waits for a machine that is off, and after it has tried all
	// servers.
	clientRedial = Second
)

// sessionTimeouts are those of the clients that begin at each server, the shortest first.
var sessionTimeouts = []Time{4 * Second, 10 * Second, longSession}

// clientRole is the task of a client in a comparison.
type clientRole uint8

const (
	probe      clientRole = iota // stays with its server, and writes
	owner                        // only keeps its session
	writer                       // an owner that writes and reads, without retries
	lockHolder                   // dies while it has an ephemeral node
)

// steadyClient makes a client behave like those of the grid in package failover. It makes no random
// choices, so that only the servers make two runs differ.
type steadyClient struct {
	*client
	run            *comparedRun
	role           clientRole
	sessionTimeout Time
	key            int
	failures       int             // attempts to connect since it last had a connection
	waiting        int             // requests that wait for a connection
	nodeOwner      proto.SessionID // the session that has created a lock holder's node
}

// newSteadyClient takes over the next client of a run. It begins at the server with the index home.
func newSteadyClient(r *comparedRun, role clientRole, home int, timeout Time) *steadyClient {
	c := r.w.clients[len(r.clients)]
	c.idle, c.onlyServer = true, r.w.hosts[home]
	c.steady = &steadyClient{client: c, run: r, role: role, sessionTimeout: timeout, key: home}
	return c.steady
}

// isJudged reports whether the client's losses count.
func (s *steadyClient) isJudged() bool { return s.role == owner || s.role == writer }

// work sends the requests of a probe or a writer at regular intervals.
func (s *steadyClient) work() {
	if s.run.finished {
		return
	}
	s.w.after(requestInterval, s.work)
	if !s.ready {
		s.waiting = 2 // a write and a read
		return
	}
	s.sendRequests()
}

// sendRequests sends a write, and a writer's read, unless the previous one has no reply yet.
func (s *steadyClient) sendRequests() {
	if !s.awaits(proto.OpSetData) {
		s.set(s.key, -1)
	}
	if s.role == writer && !s.awaits(proto.OpGetData) {
		s.get(s.key, false, false)
	}
}

func (s *steadyClient) awaits(op proto.OpCode) bool {
	return slices.ContainsFunc(s.pending, func(r request) bool { return r.op == op })
}

// onSession is called when a server has accepted the session.
func (s *steadyClient) onSession() {
	if s.waiting > 0 {
		s.sendRequests()
	}
	s.failures, s.waiting = 0, 0
	s.w.check.timeouts[s.session] = s.timeout()
	switch {
	case s.role == probe && s.w.now < warmUp:
		s.create(s.key, proto.Persistent)
	case s.role == lockHolder && s.nodeOwner != s.session:
		s.create(s.w.o.Keys+s.index, proto.Ephemeral)
	}
}

func (s *steadyClient) onReply(r *request, err proto.ErrCode) {
	switch {
	case r.op == proto.OpSetData && err == proto.OK:
		s.run.recordWrite()
	case s.role == lockHolder && (err == proto.OK || err == proto.ErrNodeExists):
		s.nodeOwner = s.session
	case s.role == writer && err != proto.OK:
		s.w.tracef("client %d: %v fails: %v", s.index, r.op, err)
		s.run.figures[failedRequests]++
	}
}

// countLosses is called before a connection ends.
//
// A server that is paused or down loses its clients with any timing. How many it has depends on
// their earlier moves, so counting them would blame the run in which they reconnect sooner.
func (s *steadyClient) countLosses() {
	h := s.w.hosts[s.e.peer.node]
	if s.ready && s.isJudged() && h.up && !h.paused {
		s.w.tracef("client %d, with a session of %v, loses its connection and %d requests",
			s.index, s.sessionTimeout.duration(), len(s.pending))
		s.run.figures[lostConnections]++
		s.run.figures[failedRequests] += int64(len(s.pending))
	}
}

// tryNextServer connects to the servers in turn. The requests that wait fail when all have been
// tried, as in go-zookeeper.
func (s *steadyClient) tryNextServer() {
	w := s.w
	if s.role == probe {
		w.after(probeRedial, s.connect)
		return
	}
	var wait Time
	if s.onlyServer.off && s.failures > 0 {
		wait = clientRedial
	}
	if s.failures > 0 && s.failures%len(w.hosts) == 0 {
		wait += clientRedial
		s.run.figures[failedRequests] += s.dropWaiting()
	}
	s.failures++
	s.onlyServer = w.hosts[(s.onlyServer.index+1)%len(w.hosts)]
	w.after(wait, s.connect)
}

func (s *steadyClient) dropWaiting() int64 {
	n := s.waiting
	s.waiting = 0
	if n > 0 {
		s.w.tracef("client %d has tried all servers, and %d requests fail", s.index, n)
	}
	return int64(n)
}

// watchConnection pings after each third of the session timeout. It gives up a handshake after a
// third, and a connection that is silent for two thirds.
func (s *steadyClient) watchConnection(e *endpoint) {
	third := s.sessionTimeout / 3
	pingAt := s.w.now + third
	var check func()
	check = func() {
		if s.e != e {
			return
		}
		if !s.ready || s.w.now >= s.lastReply+2*third {
			s.disconnect("silence")
			return
		}
		if s.w.now >= pingAt {
			pingAt += third
			hdr := proto.RequestHeader{Xid: proto.XidPing, Op: proto.OpPing}
			e.send(hdr.Append(nil))
		}
		s.w.at(min(pingAt, s.lastReply+2*third), check)
	}
	s.w.at(pingAt, check)
}

// die ends the client's process. Its session is timed only if it has its node and a connection:
// otherwise the timeout may have begun long before.
//
// The connection closes a second later. Without fast failover, a server takes note of a
// ping only at its next tick, and only if the connection is still open.
func (s *steadyClient) die() {
	s.w.tracef("client %d dies", s.index)
	if s.ready && s.nodeOwner == s.session {
		s.run.timeSession(s.session, s.w.now)
	}
	s.stopped = true
	s.tries++ // cancels an attempt to connect
	if e := s.e; e != nil {
		s.e, s.ready, s.pending = nil, false, nil
		s.w.after(Second, func() { e.close(false) })
	}
}
