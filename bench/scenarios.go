package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"zebu/proto"
)

// phase is one load of the load scenario.
type phase struct {
	name   string
	mix    string
	single bool // one connection, one request at a time
}

// phases has the loads in the order in which they run. The deletes remove the nodes of the creates.
var phases = []phase{
	{name: "get", mix: "get"},
	{name: "set", mix: "set"},
	{name: "create", mix: "create"},
	{name: "delete", mix: "delete"},
	{name: "90 % get, 10 % set", mix: "get=90,set=10"},
	{name: "one get at a time", mix: "get", single: true},
	{name: "one set at a time", mix: "set", single: true},
}

// loadServer is a server in the load scenario, with two sets of connections.
type loadServer struct {
	*server
	many, one *tree
	failed    bool
}

// loadScenario measures throughput, latency and CPU time. All servers run at the same time, but
// only one is under load. They take turns, so that other activity on the machine affects all
// equally.
func loadScenario(ctx context.Context, c *comparison) error {
	kinds, err := c.withNetty(ctx)
	if err != nil {
		return err
	}
	var servers []*loadServer
	defer func() {
		for _, r := range servers {
			r.close()
		}
	}()
	for _, m := range kinds {
		r, err := c.startLoadServer(ctx, m)
		if err != nil {
			c.note(m, "load", err)
			continue
		}
		servers = append(servers, r)
	}
	for round := range c.size.rounds {
		for _, p := range phases {
			for _, r := range servers {
				if r.failed {
					continue
				}
				if err := c.phase(ctx, r, p, round); err != nil {
					r.failed = true
					c.note(r.kind, p.name, err)
				}
			}
		}
	}
	return ctx.Err()
}

// startLoadServer starts a server, fills its tree and warms it up with the operations that will be
// measured.
func (c *comparison) startLoadServer(
	ctx context.Context, m *serverKind,
) (r *loadServer, err error) {
	dir, err := os.MkdirTemp(c.dir, m.name+"-")
	if err != nil {
		return nil, err
	}
	s, err := m.start(ctx, dir, options{pprof: c.profiles != "" && m.name == "zebu"})
	if err != nil {
		return nil, err
	}
	r = &loadServer{server: s}
	defer func() {
		if err != nil {
			r.close()
		}
	}()
	if r.many, err = openTree(ctx, []string{s.Addr}, connections, dataSize, c.seed); err != nil {
		return nil, err
	}
	if r.one, err = openTree(ctx, []string{s.Addr}, 1, dataSize, c.seed); err != nil {
		return nil, err
	}
	if _, err := r.many.fill(ctx, c.size.keys); err != nil {
		return nil, err
	}
	r.one.keys, r.one.space = r.many.keys, r.many.space
	for _, mix := range []string{"get", "set", "create=1,delete=1"} {
		warmUp := Run{Depth: depth, Duration: c.size.warmUp}
		if _, err := r.many.mixed(ctx, mustMix(mix), warmUp); err != nil {
			return nil, err
		}
	}
	_, err = r.many.mixed(ctx, only(opDelete), Run{Depth: depth})
	return r, err
}

func (s *loadServer) close() {
	for _, t := range []*tree{s.many, s.one} {
		if t != nil {
			t.close()
		}
	}
	s.Kill()
}

// mustMix parses a mix and panics if it is not valid.
func mustMix(s string) Mix {
	var m Mix
	if err := m.Set(s); err != nil {
		panic(err)
	}
	return m
}

// phase runs a load once and adds the result to those of earlier rounds.
func (c *comparison) phase(ctx context.Context, r *loadServer, p phase, round int) error {
	run, t := Run{Depth: depth, Duration: c.size.phase}, r.many
	switch {
	case p.single:
		run.Depth, t = 1, r.one
	case p.name == "create":
		// All servers create the same number of nodes, because creates are slower in a larger tree.
		run.Duration, run.Ops = 0, c.size.creates
	case p.name == "delete":
		run.Duration = 0
	}
	name := strings.ReplaceAll(strings.ReplaceAll(p.name, " % ", "-"), " ", "-")
	file := filepath.Join(c.profiles, fmt.Sprintf("%s-%d.pprof", name, round))
	res, err := r.measure(func() (*Result, error) {
		return withProfile(ctx, r.admin, c.size.phase, file, func() (*Result, error) {
			return t.mixed(ctx, mustMix(p.mix), run)
		})
	})
	if err == nil {
		err = complete(ctx, res)
	}
	if err != nil {
		return err
	}
	byPhase := c.loads[r.kind.name]
	if byPhase == nil {
		byPhase = make(map[string]*Result)
		c.loads[r.kind.name] = byPhase
	}
	if byPhase[p.name] == nil {
		byPhase[p.name] = new(Result)
	}
	byPhase[p.name].Merge(res)
	fmt.Fprintf(c.progress, "%-7s %-20s %8.0f/s  CPU %6.2f us, generator %5.2f us  p99 %v\n",
		r.kind.name, p.name, res.Rate(),
		res.perOp(res.ServerCPU), res.perOp(res.ClientCPU), res.Latency.Quantile(.99))
	return nil
}

const mb = 1e6

// treeScenario measures a large tree: its memory, the time to start with it, and how long writes
// wait while it is written to a snapshot.
func treeScenario(ctx context.Context, c *comparison) error {
	return c.each(ctx, "tree", func(m *serverKind, dir string) error {
		return errors.Join(c.fillTree(ctx, m, dir), c.compareStarts(ctx, m, dir),
			c.restartTree(ctx, m, dir), c.snapshotTree(ctx, m, dir))
	})
}

func (c *comparison) fillTree(ctx context.Context, m *serverKind, dir string) error {
	s, err := m.start(ctx, dir, options{})
	if err != nil {
		return err
	}
	defer s.Kill()
	t, err := openTree(ctx, []string{s.Addr}, connections, dataSize, c.seed)
	if err != nil {
		return err
	}
	defer t.close()
	res, err := s.measure(func() (*Result, error) { return t.fill(ctx, c.size.tree) })
	if err != nil {
		return err
	}
	if err := s.requireCount("srvr", "Node count: ", c.size.tree); err != nil {
		return err
	}
	c.set(m, "tree.fill.rate", res.Rate())
	c.set(m, "tree.fill.cpu", res.perOp(res.ServerCPU))
	mem, err := stableMemory(s.PID())
	if err != nil {
		return err
	}
	c.set(m, "tree.memory", float64(mem.rss)/mb)
	c.set(m, "tree.peak", float64(mem.maxRSS)/mb)
	return s.Stop()
}

// compareStarts starts all servers in turns, on copies of the directory that writer has filled.
func (c *comparison) compareStarts(ctx context.Context, writer *serverKind, dir string) error {
	times, copied := map[*serverKind][]float64{}, dir+"-copy"
	for range c.size.snapshotRounds {
		for _, m := range c.kinds {
			if err := copyAndSync(copied, dir); err != nil {
				return err
			}
			s, err := m.start(ctx, copied, options{})
			if err != nil {
				return err
			}
			err = s.requireCount("srvr", "Node count: ", c.size.tree)
			s.Kill()
			if err := errors.Join(err, os.RemoveAll(copied)); err != nil {
				return err
			}
			times[m] = append(times[m], s.startTime.Seconds())
		}
	}
	for m, seconds := range times {
		c.set(m, "tree.start."+writer.name, median(seconds))
	}
	return nil
}

// copyAndSync copies a directory. It waits for the disk, so that the next measurement need not.
func copyAndSync(to, from string) error {
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		return err
	}
	return syncDisk(to)
}

func (c *comparison) restartTree(ctx context.Context, m *serverKind, dir string) error {
	s, err := m.start(ctx, dir, options{})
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
	c.set(m, "tree.restarted", float64(mem.rss)/mb)
	return s.Stop()
}

// snapshotRate is the number of writes per second during snapshots. It is far below the server's
// limit, so that only snapshots can delay writes.
const snapshotRate = 1000

// snapshotTree measures the latency of writes with and without snapshots, in turns. Each turn has
// the same length and begins with a restart. A large snapCount prevents snapshots, a small one
// causes one every few seconds. The result is the median of the turns, because the longest fsync of
// thousands varies much, even without snapshots.
func (c *comparison) snapshotTree(ctx context.Context, m *serverKind, dir string) error {
	measured := map[string][]float64{}
	var all snapshots
	for range c.size.snapshotRounds {
		quiet, none, err := c.writeAtRate(ctx, m, dir, 100_000_000)
		if err != nil {
			return err
		}
		if none.count != 0 {
			return fmt.Errorf("%v snapshots were written, expected none", none.count)
		}
		busy, taken, err := c.writeAtRate(ctx, m, dir, 3*snapshotRate)
		if err != nil {
			return err
		}
		if taken.count == 0 {
			return fmt.Errorf("no snapshot was completed in %v", busy.Elapsed)
		}
		all.count += taken.count
		all.millis += taken.millis
		latencies := map[string]*Histogram{"quiet.": &quiet.Latency, "snapshot.": &busy.Latency}
		for prefix, h := range latencies {
			measured[prefix+"p999"] = append(measured[prefix+"p999"], millis(h.Quantile(.999)))
			measured[prefix+"max"] = append(measured[prefix+"max"], millis(h.Max()))
		}
	}
	for key, values := range measured {
		c.set(m, key, median(values))
	}
	c.set(m, "snapshot.count", all.count)
	c.set(m, "snapshot.time", all.millis/all.count/1000)
	c.set(m, "snapshot.extra", median(measured["snapshot.max"])-median(measured["quiet.max"]))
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
	ctx context.Context, m *serverKind, dir string, snapCount int,
) (*Result, snapshots, error) {
	// With a large tree, zebu needs the limit on the log too. Five writes log about one kilobyte.
	limits := []string{
		fmt.Sprintf("snapCount=%d", snapCount), fmt.Sprintf("snapSizeLimitInKb=%d", snapCount/5),
	}
	s, err := m.start(ctx, dir, options{lines: limits})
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
	warmUp := Run{Rate: snapshotRate, Duration: c.size.warmUp}
	if _, err := t.mixed(ctx, only(opSet), warmUp); err != nil {
		return nil, snapshots{}, err
	}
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
	if err != nil {
		return nil, snapshots{}, err
	}
	return res, snapshots{after.count - before.count, after.millis - before.millis}, s.Stop()
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// sessionsScenario measures the memory of idle sessions.
func sessionsScenario(ctx context.Context, c *comparison) error {
	return c.each(ctx, "sessions", func(m *serverKind, dir string) error {
		return c.withSessions(ctx, m, dir, func(s *server, _ *pool, empty int64) error {
			mem, err := stableMemory(s.PID())
			if err != nil {
				return err
			}
			c.set(m, "sessions.memory", float64(mem.rss)/mb)
			c.set(m, "sessions.added", float64(mem.rss-empty)/mb)
			return nil
		})
	})
}

// withSessions starts a server and opens many sessions. Then it calls f, with the server's memory
// before the sessions.
func (c *comparison) withSessions(
	ctx context.Context, m *serverKind, dir string, f func(s *server, p *pool, empty int64) error,
) error {
	s, err := m.start(ctx, dir, options{})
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
	c.set(m, "sessions.rate", float64(c.size.sessions)/time.Since(begin).Seconds())
	return f(s, p, empty.rss)
}

// watchesScenario measures the memory of watches. In the first case, every session watches its own
// nodes. In the second, all sessions watch the same nodes.
func watchesScenario(ctx context.Context, c *comparison) error {
	n := c.size.watches
	shapes := []struct {
		name  string
		first func(conn int) int
	}{
		{"watches.distinct", func(conn int) int { return conn * n }},
		{"watches.shared", func(int) int { return 0 }},
	}
	for _, shape := range shapes {
		err := c.each(ctx, shape.name, func(m *serverKind, dir string) error {
			return c.withSessions(ctx, m, dir, func(s *server, p *pool, empty int64) error {
				before, err := stableMemory(s.PID())
				if err != nil {
					return err
				}
				if err := watchAll(ctx, p, n, shape.first); err != nil {
					return err
				}
				if err := s.requireCount("wchs", "Total watches:", n*len(p.conns)); err != nil {
					return err
				}
				mem, err := stableMemory(s.PID())
				if err != nil {
					return err
				}
				c.set(m, shape.name+".memory", float64(mem.rss)/mb)
				c.set(m, shape.name+".added", float64(mem.rss-before.rss)/mb)
				return nil
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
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
