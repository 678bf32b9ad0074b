package clients

import (
	"slices"
	"sync/atomic"
	"time"

	"zebu/proto"
	"zebu/replica"
	"zebu/server/clientlimit"
	"zebu/server/internal/env"
)

// connLimits is the state of a connection for the limits that an operator has set.
type connLimits struct {
	rates atomic.Pointer[clientlimit.Client] // nil until a limit is set

	// Only the reader uses these.
	who        clientlimit.Who
	identities int // how many the connection had when who was set; they are only added
	// watchRoom is the number of watches that the client can certainly still set. Watches that fire
	// make more room, which the reader finds when this is used up.
	watchRoom int
}

// The sizes of the length and header of a request and of a reply.
const requestOverhead, replyOverhead = 12, 20

// applyLimits lets a request wait for its turn, or sets its field Refuse.
func (c *conn) applyLimits(req *replica.Request, reads *directReads) error {
	l := c.env.Limits
	unlimited := !l.HasRates() && l.Watches == nil
	if unlimited || req.Op == proto.OpPing || req.Op == proto.OpCloseSession {
		return nil
	}
	if !c.limits.rates.Load().IsCurrent() || len(req.IDs) != c.limits.identities {
		c.identifyForLimits(req.IDs)
	}
	demand := replica.DemandOf(req)
	if err := c.limitRate(req, demand.Operations, reads); err != nil {
		return err
	}
	if l.Watches == nil || req.Refuse != proto.OK {
		return nil
	}
	return c.limitWatches(req, demand.Watches, reads)
}

// identifyForLimits finds the rates of the connection. Its address counts even if it is not among
// its identities, as for some visitors of the console.
func (c *conn) identifyForLimits(ids []proto.ID) {
	all := slices.DeleteFunc(slices.Clone(ids), func(id proto.ID) bool { return id.Scheme == "ip" })
	all = append(all, proto.ID{Scheme: "ip", ID: c.remote.Addr().WithZone("").String()})
	c.limits.who = clientlimit.Who{Addr: c.remote.String(), Session: c.rc.Session, IDs: all}
	c.limits.identities = len(ids)
	c.limits.rates.Store(c.env.Limits.Client(c.limits.who))
}

// restoresWatches reports whether a request sets the watches of a client that has reconnected. It
// must never be refused: clients ignore its error, and would wait for events that never come.
func restoresWatches(op proto.OpCode) bool {
	return op == proto.OpSetWatches || op == proto.OpSetWatches2
}

func (c *conn) limitRate(req *replica.Request, operations int, reads *directReads) error {
	rates := c.limits.rates.Load()
	// A client gives up its connection after two thirds of its timeout without an answer, and it
	// may have been idle for one third.
	longest := min(clientlimit.MaxDelay, env.Duration(c.timeout)/4)
	if c.isUnresponsive() {
		if err := c.probe(reads); err != nil {
			return err
		}
		req.At = c.readAt
	}
	isDelete := req.Op == proto.OpDelete // it may release a lock, and clients do not retry a refusal
	if c.isUnresponsive() && !isDelete {
		longest = 0 // see probe.go
	}
	size, wait, ok := requestOverhead+len(req.Body), time.Duration(0), true
	switch {
	case isDelete:
		wait = rates.Delay(size, longest)
	case restoresWatches(req.Op):
		wait, ok = rates.Admit(operations, size, clientlimit.NeverRefuse)
	default:
		wait, ok = rates.Admit(operations, size, longest)
	}
	if !ok {
		req.Refuse, wait = clientlimit.ErrRate, rates.RefusalDelay()
	}
	if wait == 0 || longest == 0 {
		return nil
	}
	err := c.throttle(min(wait, longest), reads)
	req.At = c.readAt
	return err
}

// throttle passes on the requests and replies so far, and then stops the reader for the time d.
func (c *conn) throttle(d time.Duration, reads *directReads) error {
	reads.release()
	if err := c.submitBatch(); err != nil {
		return err
	}
	c.flushOrDefer()
	c.readAhead(minThrottledBacklog)
	start := c.env.Now()
	c.delay(d)
	if c.gone.Load() || c.leaving.Load() || c.env.Stopping() {
		return errClose
	}
	c.readAt = c.env.Now() // the delay is not the server's latency
	c.backlog.silence.throttled += c.readAt - start
	return c.checkProgress()
}

// delay stops the reader for the time d, which is short. The session stays alive.
func (c *conn) delay(d time.Duration) {
	c.pauseReading()
	defer c.resumeReading()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.env.Stopped():
	}
}

// limitWatches checks a request that sets at most n watches.
func (c *conn) limitWatches(req *replica.Request, n int, reads *directReads) error {
	if n <= c.limits.watchRoom {
		c.limits.watchRoom -= n
		return nil
	}
	rule := c.env.Limits.Watches
	reads.release()
	if !rule.Warn { // earlier reads must have set their watches
		if err := c.submitBatch(); err != nil {
			return err
		}
		c.awaitAnswers()
	}
	var has, adds int
	c.set.state.WithWatches(func(r *replica.Replica) { has, adds = r.CountWatches(&c.rc, req) })
	room := int(rule.Max) - has - adds
	c.limits.watchRoom = max(0, room)
	switch {
	case room >= 0 || adds == 0:
	case rule.Warn:
		rule.Report(&c.limits.who, clientlimit.Warned)
	case restoresWatches(req.Op):
		rule.Report(&c.limits.who, clientlimit.Closed)
		return errWatchLimit
	default:
		rule.Report(&c.limits.who, clientlimit.Refused)
		req.Refuse = clientlimit.ErrWatches
	}
	return nil
}

// countReply counts a reply towards the client's rates. A bare header is free, because pings,
// deletes and refusals must add no debt.
func (c *conn) countReply(size int) {
	if size > replyOverhead {
		c.limits.rates.Load().Replied(size)
	}
}
