package clients

import (
	"fmt"
	"sync"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/delay"
	"zebu/server/internal/env"
)

// This file records slow requests. The body of a request is gone when the loop answers it, so the
// loop notes its path when it takes it.

// trace is what a connection keeps for the journal. Only the loop changes it.
type trace struct {
	client    string // the address and port; it does not change after the handshake
	session   *sessionClient
	*inFlight // nil while there are none, so that idle connections need no memory
}

var inFlights = sync.Pool{New: func() any { return new(inFlight) }}

// inFlight has the requests of a connection that the loop has taken and not answered.
type inFlight struct {
	// taken[first:] are these requests, oldest first. paths has their paths.
	taken []takenRequest
	first int
	paths []byte
}

// takenRequest is a request that the loop has taken from the inbox.
type takenRequest struct {
	xid         int32
	op          proto.OpCode
	size        int32
	pathEnd     int32 // the path begins at the pathEnd of the request before
	at, takenAt proto.Millis
	ids         []proto.ID
}

const (
	// maxTracedPath is a little more than an event shows of a path.
	maxTracedPath = 204
	// minCompaction is the smallest number of answered requests that are removed at once.
	minCompaction = 64
)

// Taken notes a request that the loop is about to pass to the replica.
func Taken(rc *replica.Conn, req *replica.Request, now proto.Millis) {
	c := connOf(rc)
	t := &c.trace
	if replica.IsWrite(req.Op) {
		c.nameWriter(req, now)
	}
	if c.env.Config.Log.SlowRequest <= 0 {
		return
	}
	if t.inFlight == nil {
		t.inFlight = inFlights.Get().(*inFlight)
	}
	t.paths = append(t.paths, tracedPath(req)...)
	t.taken = append(t.taken, takenRequest{
		xid:     req.Xid,
		op:      req.Op,
		size:    int32(len(req.Body)),
		pathEnd: int32(len(t.paths)),
		at:      req.At,
		takenAt: now,
		ids:     req.IDs,
	})
}

// tracedPath returns as much of a request's first path as the trace keeps.
func tracedPath(req *replica.Request) string {
	path := firstPath(req)
	return path[:min(len(path), maxTracedPath)]
}

func (t *trace) pathAt(i int) string {
	start := int32(0)
	if i > 0 {
		start = t.taken[i-1].pathEnd
	}
	return string(t.paths[start:t.taken[i].pathEnd])
}

// dropThrough removes a request and those before it.
func (t *trace) dropThrough(i int) {
	t.first = i + 1
	switch left := len(t.taken) - t.first; {
	case left == 0:
		t.taken, t.paths, t.first = t.taken[:0], t.paths[:0], 0
		inFlights.Put(t.inFlight)
		t.inFlight = nil
	case t.first > left+minCompaction:
		used := t.taken[i].pathEnd
		t.paths = t.paths[:copy(t.paths, t.paths[used:])]
		t.taken, t.first = t.taken[:copy(t.taken, t.taken[t.first:])], 0
		for n := range t.taken {
			t.taken[n].pathEnd -= used
		}
	}
}

func (c *conn) isSlow(took proto.Millis) bool {
	limit := c.env.Config.Log.SlowRequest
	return limit > 0 && env.Duration(took) >= limit
}

// traceReply notes a reply of the loop, and records it if it comes late.
func (c *conn) traceReply(o *replica.Output, now proto.Millis) {
	t := &c.trace
	if o.Op == proto.OpCreateSession {
		t.client = c.remote.String()
		if o.Err == proto.OK {
			c.set.sessions.connected(c)
		}
		if c.isSlow(now - o.At) {
			c.recordSlow(&takenRequest{op: o.Op, at: o.At, takenAt: o.At}, -1, o.Err, now)
		}
		return
	}
	if t.inFlight == nil {
		return
	}
	for i := t.first; i < len(t.taken); i++ {
		if t.taken[i].xid != o.Xid {
			continue
		}
		if c.isSlow(now - t.taken[i].at) {
			c.recordSlow(&t.taken[i], i, o.Err, now)
		}
		t.dropThrough(i)
		return
	}
}

// traceEnd notes that a connection has ended. Its client may have given up on a slow request.
func (c *conn) traceEnd() {
	t, now := &c.trace, c.env.Now()
	if t.inFlight != nil && c.isSlow(now-t.taken[t.first].at) {
		c.recordSlow(&t.taken[t.first], t.first, proto.ErrConnectionLoss, now)
	}
	t.inFlight = nil
	if s := t.session; s != nil && s.conn == c {
		s.update()
		// The cause needs no lock, because it does not change after the connection has ended.
		s.conn, s.endedAt, s.cause = nil, now, c.cause
	}
}

var (
	loopCauses = []delay.Cause{delay.Paused, delay.Election, delay.LogDisk, delay.Busy}
	readCauses = []delay.Cause{delay.Paused, delay.Election, delay.Busy}

	heldStage = journal.Stage{
		Name: "earlier-writes",
		Text: "waiting for earlier writes of its session, or for the leader to confirm the session",
	}
	readerStage = journal.Stage{
		Name: "connection",
		Text: "queued, waiting for earlier requests on its connection, or for the client to read " +
			"their responses",
	}
)

// recordSlow records a request that the loop has taken. index is its place in the trace, or -1.
func (c *conn) recordSlow(r *takenRequest, index int, code proto.ErrCode, now proto.Millis) {
	c.env.Journal.RecordFunc(journal.SlowRequest, c.trace.client, func() journal.Event {
		delays, path, rest := c.env.Delays, "", heldStage
		if index >= 0 {
			path = c.trace.pathAt(index)
		}
		if replica.IsWrite(r.op) || r.op == proto.OpSync || r.op == proto.OpCreateSession {
			rest = delays.CommitStage(r.takenAt)
		}
		stages := delays.Explain(nil, r.at, r.takenAt, delay.Queue, loopCauses...)
		stages = delays.Explain(stages, r.takenAt, now, rest, loopCauses...)
		return c.describeSlow(r, path, code, stages)
	})
}

// traceRead records a read that the reader has served itself, if that was late.
func (c *conn) traceRead(req *replica.Request, code proto.ErrCode, now proto.Millis) {
	if !c.isSlow(now - req.At) {
		return
	}
	c.env.Journal.RecordFunc(journal.SlowRequest, c.trace.client, func() journal.Event {
		stages := c.env.Delays.Explain(nil, req.At, now, readerStage, readCauses...)
		return c.describeSlow(&takenRequest{op: req.Op, ids: req.IDs}, tracedPath(req), code, stages)
	})
}

// largeRequest is the size from which an event mentions the size of a request.
const largeRequest = 10 << 10

func (c *conn) describeSlow(
	r *takenRequest, path string, code proto.ErrCode, stages []journal.Stage,
) journal.Event {
	what, failure, users := r.op.String(), "", journal.Users(r.ids)
	if path != "" {
		what += " " + journal.Quote(path)
	}
	if r.size >= largeRequest {
		what += fmt.Sprintf(" (%d KiB)", r.size>>10)
	}
	if code != proto.OK {
		failure = code.Error()
	}
	what += fmt.Sprintf(" from %s in session %v", journal.Who(c.trace.client, users), c.rc.Session)
	in := journal.Slow(what, failure, stages)
	in.Session, in.Users, in.Facts["operation"] = c.rc.Session.String(), users, r.op.String()
	if path != "" {
		in.Paths = []string{path}
	}
	return in
}
