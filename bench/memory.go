package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"zebu/proto"
)

const mb = 1e6

// measureTree measures a large tree: its memory, the time to start with it, and how long writes
// wait while it is written to a snapshot.
func (c *comparison) measureTree(ctx context.Context, in *instance) error {
	return errors.Join(c.fillTree(ctx, in), c.compareStarts(ctx, in),
		c.restartTree(ctx, in), c.snapshotTree(ctx, in))
}

func (c *comparison) fillTree(ctx context.Context, in *instance) error {
	s, err := in.startServer(ctx, in.dir)
	if err != nil {
		return err
	}
	defer s.Kill()
	t, err := openTree(ctx, []string{s.Addr}, connections, dataSize, c.seed)
	if err != nil {
		return err
	}
	defer t.close()
	res, err := measure([]int{s.PID()}, func() (*Result, error) { return t.fill(ctx, c.size.tree) })
	if err != nil {
		return err
	}
	if err := s.requireCount("srvr", "Node count: ", c.size.tree); err != nil {
		return err
	}
	in.record("tree.fill.rate", res.Rate())
	in.record("tree.fill.cpu", res.perOp(res.ServerCPU))
	mem, err := stableMemory(s.PID())
	if err != nil {
		return err
	}
	in.record("tree.memory", float64(mem.rss)/mb)
	in.record("tree.peak", float64(mem.maxRSS)/mb)
	return s.Stop()
}

// compareStarts starts all servers in turns, on copies of the directory that writer has filled.
func (c *comparison) compareStarts(ctx context.Context, writer *instance) error {
	start := func(ctx context.Context, in *instance) error {
		if err := copyAndSync(in.dir, writer.dir); err != nil {
			return err
		}
		s, err := in.startServer(ctx, in.dir)
		if err != nil {
			return err
		}
		defer s.Kill()
		if err := s.requireCount("srvr", "Node count: ", c.size.tree); err != nil {
			return err
		}
		in.record("tree.start."+writer.name, s.startTime.Seconds())
		return nil
	}
	starts := eachAlone("start", systemsOf(1, c.kinds...), start)
	starts.rounds = c.size.snapshotRounds
	return starts.run(ctx, &c.runner)
}

// copyAndSync copies a directory. It waits for the disk, so that the next measurement need not.
func copyAndSync(to, from string) error {
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		return err
	}
	return syncDisk(to)
}

func (c *comparison) restartTree(ctx context.Context, in *instance) error {
	s, err := in.startServer(ctx, in.dir)
	if err != nil {
		return err
	}
	defer s.Kill()
	if err := s.requireCount("srvr", "Node count: ", c.size.tree); err != nil {
		return err
	}
	mem, err := stableMemory(s.PID())
	if err != nil {
		return err
	}
	in.record("tree.restarted", float64(mem.rss)/mb)
	return s.Stop()
}

// snapshotRate is the number of writes per second during snapshots. It is far below the server's
// limit, so that only snapshots can delay writes.
const snapshotRate = 1000

// noSnapshots is a snapCount that no turn reaches.
const noSnapshots = 100_000_000

// snapshotTree measures the latency of writes with and without snapshots, in turns. Each turn has
// the same length and begins with a restart. A large snapCount prevents snapshots, a small one
// causes one every few seconds. The result is the median of the turns, because the longest fsync of
// thousands varies much, even without snapshots.
func (c *comparison) snapshotTree(ctx context.Context, in *instance) error {
	var all snapshots
	var quietMax, busyMax []float64
	for range c.size.snapshotRounds {
		quiet, none, err := c.writeAtRate(ctx, in, noSnapshots)
		if err != nil {
			return err
		}
		if none.count != 0 {
			return fmt.Errorf("%v snapshots were written, expected none", none.count)
		}
		busy, taken, err := c.writeAtRate(ctx, in, 3*snapshotRate)
		if err != nil {
			return err
		}
		if taken.count == 0 {
			return fmt.Errorf("no snapshot was completed in %v", busy.Elapsed)
		}
		all.count += taken.count
		all.millis += taken.millis
		in.record("quiet.p999", millis(quiet.Latency.Quantile(.999)))
		in.record("snapshot.p999", millis(busy.Latency.Quantile(.999)))
		quietMax = append(quietMax, millis(quiet.Latency.Max()))
		busyMax = append(busyMax, millis(busy.Latency.Max()))
	}
	in.record("quiet.max", median(quietMax))
	in.record("snapshot.max", median(busyMax))
	in.record("snapshot.count", all.count)
	in.record("snapshot.time", all.millis/all.count/1000)
	in.record("snapshot.extra", median(busyMax)-median(quietMax))
	return nil
}

// snapshots has the number of snapshots that a server has written, and the total time in
// milliseconds.
type snapshots struct{ count, millis float64 }

func (s *server) snapshots() (snapshots, error) {
	count, err := s.number("mntr", "zk_cnt_snapshottime")
	if err != nil {
		return snapshots{}, err
	}
	sum, err := s.number("mntr", "zk_sum_snapshottime")
	return snapshots{count, sum}, err
}

// writeAtRate starts a server on the tree in dir. It returns the latencies of writes, and the
// snapshots that were written meanwhile.
func (c *comparison) writeAtRate(
	ctx context.Context, in *instance, snapCount int,
) (*Result, snapshots, error) {
	// With a large tree, zebu needs the limit on the log too. Five writes log about one kilobyte.
	limits := []string{
		fmt.Sprintf("snapCount=%d", snapCount), fmt.Sprintf("snapSizeLimitInKb=%d", snapCount/5),
	}
	s, err := in.startServer(ctx, in.dir, limits...)
	if err != nil {
		return nil, snapshots{}, err
	}
	defer s.Kill()
	t, err := openTree(ctx, []string{s.Addr}, 4, dataSize, c.seed)
	if err != nil {
		return nil, snapshots{}, err
	}
	defer t.close()
	t.keys = c.size.tree
	warmUp := Run{Rate: snapshotRate, Duration: min(c.size.warmUp, 4*time.Second)}
	if _, err := t.mixed(ctx, only(opSet), warmUp); err != nil {
		return nil, snapshots{}, err
	}
	res, taken, err := c.writeOneTurn(ctx, s, t)
	if err == nil && snapCount == noSnapshots && taken.count > 0 {
		// zebu writes its startup snapshot in the background, and that can outlast the warm-up.
		res, taken, err = c.writeOneTurn(ctx, s, t)
	}
	if err != nil {
		return nil, snapshots{}, err
	}
	return res, taken, s.Stop()
}

func (c *comparison) writeOneTurn(
	ctx context.Context, s *server, t *tree,
) (*Result, snapshots, error) {
	before, err := s.snapshots()
	if err != nil {
		return nil, snapshots{}, err
	}
	res, err := t.mixed(ctx, only(opSet), Run{Rate: snapshotRate, Duration: c.size.snapshots})
	if err == nil {
		err = complete(ctx, res)
	}
	if err != nil {
		return nil, snapshots{}, err
	}
	after, err := s.snapshots()
	return res, snapshots{after.count - before.count, after.millis - before.millis}, err
}

// measureSessions measures the memory of idle sessions.
func (c *comparison) measureSessions(ctx context.Context, in *instance) error {
	return c.withSessions(ctx, in, func(s *server, _ *pool, empty int64) error {
		return s.recordMemory("sessions", empty)
	})
}

// recordMemory records the resident memory, and how much it has grown from before.
func (s *server) recordMemory(key string, before int64) error {
	mem, err := stableMemory(s.PID())
	if err != nil {
		return err
	}
	s.record(key+".memory", float64(mem.rss)/mb)
	s.record(key+".added", float64(mem.rss-before)/mb)
	return nil
}

// withSessions starts a server and opens many sessions. Then it calls f, with the server's memory
// before the sessions.
func (c *comparison) withSessions(
	ctx context.Context, in *instance, f func(s *server, p *pool, empty int64) error,
) error {
	s, err := in.startServer(ctx, in.dir)
	if err != nil {
		return err
	}
	defer s.Kill()
	empty, err := stableMemory(s.PID())
	if err != nil {
		return err
	}
	begin := time.Now()
	p, err := dialPool(ctx, []string{s.Addr}, c.size.sessions)
	if err != nil {
		return err
	}
	defer p.close()
	in.record("sessions.rate", float64(c.size.sessions)/time.Since(begin).Seconds())
	return f(s, p, empty.rss)
}

// measureDistinctWatches lets every session watch its own nodes.
func (c *comparison) measureDistinctWatches(ctx context.Context, in *instance) error {
	first := func(conn int) int { return conn * c.size.watches }
	return c.measureWatches(ctx, in, "watches.distinct", first)
}

// measureSharedWatches lets all sessions watch the same nodes.
func (c *comparison) measureSharedWatches(ctx context.Context, in *instance) error {
	return c.measureWatches(ctx, in, "watches.shared", func(int) int { return 0 })
}

// measureWatches measures the memory of watches. first returns the first node for a connection.
func (c *comparison) measureWatches(
	ctx context.Context, in *instance, key string, first func(conn int) int,
) error {
	return c.withSessions(ctx, in, func(s *server, p *pool, _ int64) error {
		before, err := stableMemory(s.PID())
		if err != nil {
			return err
		}
		n := c.size.watches
		if err := watchAll(ctx, p, n, first); err != nil {
			return err
		}
		if err := s.requireCount("wchs", "Total watches:", n*len(p.conns)); err != nil {
			return err
		}
		return s.recordMemory(key, before.rss)
	})
}

// watchAll sets n watches for each connection. first returns the first node for a connection. Only
// 100 connections are active at the same time.
func watchAll(ctx context.Context, p *pool, n int, first func(conn int) int) error {
	const group = 100
	for from := 0; from < len(p.conns); from += group {
		part := &pool{conns: p.conns[from:min(from+group, len(p.conns))]}
		sources := make([]source, len(part.conns))
		for i := range sources {
			key := first(from + i)
			sources[i] = &watcher{key: key, stop: key + n}
		}
		res, err := part.run(ctx, Run{Depth: 10, Accept: proto.ErrNoNode}, sources)
		if err == nil {
			err = complete(ctx, res)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
