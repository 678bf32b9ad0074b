package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"zebu/proto"
)

var largeRows = []row{
	{"sets on 10,000 nodes", perSecond, setRate("sets.10000")},
	{"sets on 1,000,000 nodes", perSecond, setRate("sets.1000000")},
	{"sets on 5,000,000 nodes", perSecond, setRate("sets.5000000")},
	{"16 clients, one set at a time each", perSecond, setRate("sets.single")},
	{"list of 100,000 children", "ms", lastOf("list.100000")},
	{"list of 1,000,000 children", "ms", lastOf("list.1000000")},
	{"set with 5,000 watchers, until the last event", "ms", lastOf("fanout.last")},
	{"other client's p99 meanwhile", "ms", lastOf("fanout.p99")},
	{"other client's p99 while 5,000 clients connect and restore 50 watches each",
		"ms", lastOf("connect.p99")},
	{"other client's p99 while 10,000 sessions expire", "ms", lastOf("expiry.p99")},
}

// repeated is a source that sends the same request again and again.
type repeated struct {
	op   proto.OpCode
	body record
	left int
}

func (r *repeated) next(c *conn) bool {
	if r.left == 0 {
		return false
	}
	r.left--
	mark := c.begin(r.op)
	c.out = r.body.Append(c.out)
	c.end(mark)
	return true
}

// repeat sends a request n times on each connection.
func (p *pool) repeat(ctx context.Context, n int, op proto.OpCode, body record) error {
	sources := make([]source, len(p.conns))
	for i := range sources {
		sources[i] = &repeated{op, body, n}
	}
	res, err := p.run(ctx, Run{Depth: min(n, 500)}, sources)
	if err != nil {
		return err
	}
	return complete(ctx, res)
}

// do is like call, but returns an error code as an error.
func (c *conn) do(op proto.OpCode, req record) error {
	_, code, err := c.call(op, req)
	if err == nil && code != proto.OK {
		return fmt.Errorf("%v: %w", op, code)
	}
	return err
}

func (c *comparison) probeIdle(ctx context.Context, s *server, key string) error {
	return c.probe(ctx, s, key, func() error { return wait(ctx, 2*time.Second) })
}

func (c *comparison) longLists(ctx context.Context, s *server) error {
	t, err := openTree(ctx, []string{s.Addr}, 1, 0, c.seed)
	if err != nil {
		return err
	}
	defer t.close()
	create := &proto.CreateRequest{
		Path:  root + "/n",
		ACL:   openACL,
		Flags: proto.PersistentSequential,
	}
	children := 0
	for _, n := range []int{100_000, 1_000_000} {
		if err := t.repeat(ctx, n-children, proto.OpCreate, create); err != nil {
			return err
		}
		children = n
		key := fmt.Sprint("list.", n)
		if err := c.probe(ctx, s, key, func() error {
			took, err := medianTime(20_000_000/n, func() error {
				return t.conns[0].do(proto.OpGetChildren, &proto.PathWatchRequest{Path: root})
			})
			s.record(key, took)
			return err
		}); err != nil {
			return err
		}
	}
	return c.probeIdle(ctx, s, "list.idle")
}

func (c *comparison) fanOut(ctx context.Context, s *server) error {
	t, err := openTree(ctx, []string{s.Addr}, 5001, 0, c.seed)
	if err != nil {
		return err
	}
	defer t.close()
	set := func() error {
		return t.conns[0].do(proto.OpSetData, &proto.SetDataRequest{Path: root, Version: -1})
	}
	usual, err := medianTime(1000, set)
	if err != nil {
		return err
	}
	watchers := t.conns[1:]
	var replies, lasts []float64
	round := func() error {
		for _, w := range watchers {
			watch := &proto.PathWatchRequest{Path: root, Watch: true}
			if err := w.do(proto.OpExists, watch); err != nil {
				return err
			}
		}
		begin := time.Now()
		if err := set(); err != nil {
			return err
		}
		replies = append(replies, millis(time.Since(begin)))
		for _, w := range watchers {
			if _, err := w.await(); err != nil {
				return err
			}
		}
		lasts = append(lasts, millis(time.Since(begin)))
		return nil
	}
	rounds := func() error {
		_, err := medianTime(9, round)
		return err
	}
	if err := c.probe(ctx, s, "fanout", rounds); err != nil {
		return err
	}
	s.record("fanout.reply", median(replies)-usual)
	s.record("fanout.last", median(lasts))
	return c.probeIdle(ctx, s, "fanout.idle")
}

func (c *comparison) manyConnects(ctx context.Context, s *server) error {
	watches := proto.SetWatches{DataWatches: []string{}, ChildWatches: []string{}}
	for i := range 50 {
		watches.ExistWatches = append(watches.ExistWatches, fmt.Sprint("/missing/", i))
	}
	p := new(pool)
	err := c.probe(ctx, s, "connect", func() error {
		dialed, err := dialPool(ctx, []string{s.Addr}, 5000)
		if err != nil {
			return err
		}
		p = dialed
		return p.repeat(ctx, 1, proto.OpSetWatches, &watches)
	})
	p.close()
	return err
}

func (c *comparison) expireSessions(ctx context.Context, s *server) error {
	// A restart gives all sessions a new timeout, so they expire at the same time.
	short := []string{"maxSessionTimeout=14000", "clientPortListenBacklog=4096"}
	dir := filepath.Join(s.dir, "expiry")
	s, err := s.startServer(ctx, dir, short...)
	if err != nil {
		return err
	}
	p, err := dialPool(ctx, []string{s.Addr}, 10_000)
	if err == nil {
		defer p.close()
		create := &proto.CreateRequest{Path: "/e", ACL: openACL, Flags: proto.EphemeralSequential}
		err = p.repeat(ctx, 1, proto.OpCreate, create)
	}
	s.Kill()
	if err != nil {
		return err
	}
	if s, err = s.startServer(ctx, dir, short...); err != nil {
		return err
	}
	defer s.Kill()
	err = errors.Join(wait(ctx, 12*time.Second), s.requireCount("srvr", "Node count: ", 10_000))
	if err != nil {
		return err
	}
	return c.probe(ctx, s, "expiry", func() error {
		for {
			if n, err := s.number("srvr", "Node count: "); n < 100 || err != nil {
				return err
			}
			if err := wait(ctx, 200*time.Millisecond); err != nil {
				return err
			}
		}
	})
}
