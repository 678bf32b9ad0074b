package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"zebu/proto"
)

const (
	loadBuffer   = 64 << 10         // largest initial size of a connection's read buffer
	replyRoom    = 512              // initial size of the read buffer for each request in flight
	replyTimeout = 30 * time.Second // how long to wait for the last replies
)

// Run has the settings of a load. New requests stop at the first limit. Requests in flight are
// still answered and counted.
type Run struct {
	Depth    int           // requests in flight on each connection
	Duration time.Duration // 0 for no limit
	Ops      int64         // requests over all connections; 0 for no limit
	// Rate is the number of requests per second over all connections. Each connection then has only
	// one request in flight. If it is 0, requests are sent as fast as replies arrive.
	Rate   int
	Accept proto.ErrCode // error code that does not count as an error
}

// Result is the result of a run.
type Result struct {
	Ops       int64
	Errors    int64
	FirstErr  proto.ErrCode // the first error code
	Elapsed   time.Duration
	Latency   Histogram
	ServerCPU time.Duration // user and system time of all servers
	ClientCPU time.Duration // the same for this process
}

// Merge adds the result of another run with the same load.
func (r *Result) Merge(o *Result) {
	if r.Errors == 0 {
		r.FirstErr = o.FirstErr
	}
	r.Ops += o.Ops
	r.Errors += o.Errors
	r.Elapsed += o.Elapsed
	r.Latency.Merge(&o.Latency)
	r.ServerCPU += o.ServerCPU
	r.ClientCPU += o.ClientCPU
}

// Rate returns the operations per second.
func (r *Result) Rate() float64 { return float64(r.Ops) / r.Elapsed.Seconds() }

// perOp returns d divided by the number of operations, in microseconds.
func (r *Result) perOp(d time.Duration) float64 {
	return float64(d) / float64(time.Microsecond) / float64(max(r.Ops, 1))
}

// pool has the connections for a load.
type pool struct{ conns []*conn }

// dialPool opens n sessions, spread over addrs. It opens up to 64 at the same time.
func dialPool(ctx context.Context, addrs []string, n int) (*pool, error) {
	p := &pool{conns: make([]*conn, n)}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(64)
	for i := range p.conns {
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			c, err := dial(addrs[i%len(addrs)])
			p.conns[i] = c
			return err
		})
	}
	if err := g.Wait(); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

// close closes all connections. Their sessions expire later.
func (p *pool) close() {
	for _, c := range p.conns {
		if c != nil {
			c.drop()
		}
	}
}

// run runs a load, with one source for each connection. It ends at the first limit of r, when the
// sources have no more requests, or when ctx ends. The end of ctx is not an error.
func (p *pool) run(ctx context.Context, r Run, sources []source) (*Result, error) {
	var stop atomic.Bool
	halt := func() {
		stop.Store(true)
		for _, c := range p.conns {
			// This fails only if the connection is closed. Then the next read fails as well.
			_ = c.nc.SetReadDeadline(time.Now().Add(replyTimeout))
		}
	}
	defer context.AfterFunc(ctx, halt)()
	if r.Duration > 0 {
		defer time.AfterFunc(r.Duration, halt).Stop()
	}
	var budget *atomic.Int64
	if r.Ops > 0 {
		budget = new(atomic.Int64)
		budget.Store(r.Ops)
	}
	workers := make([]*worker, len(p.conns))
	begin := time.Now()
	for i, c := range p.conns {
		_ = c.nc.SetDeadline(time.Time{}) // as in halt
		workers[i] = newWorker(c, sources[i], r, begin, &stop, budget)
		if r.Rate > 0 {
			workers[i].interval = time.Duration(len(p.conns)) * time.Second / time.Duration(r.Rate)
			workers[i].due = time.Duration(i) * time.Second / time.Duration(r.Rate)
		}
	}
	err := runAll(workers, halt)
	res := &Result{Elapsed: time.Since(begin)}
	for _, w := range workers {
		res.Ops += int64(w.hist.Count())
		if res.Errors == 0 {
			res.FirstErr = w.firstErr
		}
		res.Errors += w.errs
		res.Latency.Merge(&w.hist)
	}
	return res, err
}

// runAll runs all workers. If one fails, it stops the others.
func runAll(workers []*worker, halt func()) error {
	var wg sync.WaitGroup
	errs := make([]error, len(workers))
	for i, w := range workers {
		wg.Go(func() {
			errs[i] = w.run()
			if errs[i] != nil {
				halt()
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// worker sends the requests of one connection. Times are relative to the beginning of the run.
type worker struct {
	c         *conn
	src       source
	accept    proto.ErrCode
	begin     time.Time
	stop      *atomic.Bool
	remaining *atomic.Int64   // remaining requests of all workers; nil for no limit
	sent      []time.Duration // ring buffer with the send times of the requests in flight
	oldest    int             // index in sent
	inFlight  int
	done      bool // send no more requests

	interval time.Duration // time between requests if the run has a rate, otherwise 0
	due      time.Duration // when to send the next request if the run has a rate

	hist     Histogram
	errs     int64
	firstErr proto.ErrCode
}

func newWorker(
	c *conn, src source, r Run, begin time.Time, stop *atomic.Bool, budget *atomic.Int64,
) *worker {
	depth := max(r.Depth, 1)
	if r.Rate > 0 {
		depth = 1
	}
	return &worker{
		c:         c,
		src:       src,
		accept:    r.Accept,
		begin:     begin,
		stop:      stop,
		remaining: budget,
		sent:      make([]time.Duration, depth),
	}
}

func (w *worker) run() error {
	if depth := len(w.sent); depth > 1 && len(w.c.in) < loadBuffer && w.c.r == w.c.w {
		w.c.in, w.c.r, w.c.w = make([]byte, min(loadBuffer, depth*replyRoom)), 0, 0
	}
	for {
		w.refill()
		if w.inFlight == 0 {
			return nil
		}
		if err := w.exchange(); err != nil {
			return fmt.Errorf("after %d replies: %w", w.hist.Count(), err)
		}
	}
}

// refill appends requests until enough are in flight.
func (w *worker) refill() {
	if w.done {
		return
	}
	now := time.Since(w.begin)
	if w.interval > 0 {
		now = w.pace(now)
	}
	if w.stop.Load() {
		w.done = true
		return
	}
	for w.inFlight < len(w.sent) {
		if w.remaining != nil && w.remaining.Add(-1) < 0 {
			w.done = true
			return
		}
		if !w.src.next(w.c) {
			w.done = true
			return
		}
		w.sent[(w.oldest+w.inFlight)%len(w.sent)] = now
		w.inFlight++
	}
}

// pace waits until the next request must be sent. It returns the time from which its latency is
// measured. This is usually the current time, so that a late wake-up does not count. But if the
// previous reply came too late, it is the time when the request should have been sent. So a stall
// of the server counts for every request that it delays.
func (w *worker) pace(now time.Duration) time.Duration {
	due := w.due
	w.due += w.interval
	if due <= now {
		return due
	}
	time.Sleep(due - now)
	return time.Since(w.begin)
}

// exchange writes the appended requests, reads once, and processes the replies.
func (w *worker) exchange() error {
	if len(w.c.out) > 0 {
		if err := w.c.flush(); err != nil {
			return err
		}
	}
	if err := w.c.fill(); err != nil {
		return err
	}
	now := time.Since(w.begin)
	for {
		frame, err := w.c.frame()
		if frame == nil {
			return err
		}
		code, isReply, err := w.c.checkReply(frame)
		if err != nil {
			return err
		}
		if !isReply {
			continue
		}
		w.hist.Record(now - w.sent[w.oldest])
		w.oldest = (w.oldest + 1) % len(w.sent)
		w.inFlight--
		if code != proto.OK && code != w.accept {
			if w.errs == 0 {
				w.firstErr = code
			}
			w.errs++
		}
	}
}
