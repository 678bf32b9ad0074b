package main

import (
	"context"
	"slices"
)

// phase is a load of gets, sets, creates or deletes. Its connections are spread over the members.
type phase struct {
	name   string
	mix    string
	single bool // one connection, one request at a time
}

// loadedCluster is a cluster with a filled tree, and the connections for the phases.
type loadedCluster struct {
	*cluster
	many *tree
	one  *tree // nil with TLS
}

// phasesTrial returns a trial that measures throughput, latency and CPU time. With a setup, the
// clients use TLS.
func (c *comparison) phasesTrial(
	systems []system, phases []phase, setup *tlsSetup,
) *trial[*loadedCluster] {
	t := &trial[*loadedCluster]{
		name:     "load",
		systems:  systems,
		schedule: roundByRound,
		rounds:   c.size.rounds,
	}
	t.start = func(ctx context.Context, in *instance) (*loadedCluster, error) {
		l, err := c.startLoaded(ctx, in, setup)
		if err != nil {
			return nil, err
		}
		return l, c.warmUp(ctx, l.many, phases)
	}
	for _, p := range phases {
		run := func(l *loadedCluster, ctx context.Context) error { return c.runPhase(ctx, l, p) }
		t.steps = append(t.steps, step[*loadedCluster]{name: p.name, run: run})
	}
	return t
}

func (c *comparison) startLoaded(
	ctx context.Context, in *instance, setup *tlsSetup,
) (l *loadedCluster, err error) {
	l = new(loadedCluster)
	opt := clusterOptions{lines: settings, profiled: true, tls: setup}
	if l.cluster, err = in.startCluster(ctx, opt); err != nil {
		return nil, err
	}
	in.kinds[0].version = reportedVersion(l.Members[0].Addr())
	if setup != nil {
		l.many, err = setup.openTree(ctx, l.cluster)
	} else {
		err = l.openTrees(ctx, c.seed)
	}
	if err != nil {
		return nil, err
	}
	_, err = l.many.fill(ctx, c.size.keys)
	if l.one != nil {
		l.one.keys, l.one.space = l.many.keys, l.many.space
	}
	return l, err
}

func (l *loadedCluster) openTrees(ctx context.Context, seed uint64) (err error) {
	if l.many, err = l.openTree(ctx, l.Addrs(), connections, seed); err != nil {
		return err
	}
	l.one, err = l.openTree(ctx, l.Addrs()[:1], 1, seed)
	return err
}

// warmUp runs gets and sets. If the phases have creates, it also creates and deletes nodes.
func (c *comparison) warmUp(ctx context.Context, t *tree, phases []phase) error {
	run := Run{Depth: depth, Duration: c.size.warmUp}
	for _, op := range []opKind{opGet, opSet} {
		if _, err := t.mixed(ctx, only(op), run); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(phases, func(p phase) bool { return p.mix == "create" }) {
		return nil
	}
	if _, err := t.mixed(ctx, mustMix("create=1,delete=1"), run); err != nil {
		return err
	}
	_, err := t.mixed(ctx, only(opDelete), Run{Depth: depth})
	return err
}

func (c *comparison) runPhase(ctx context.Context, l *loadedCluster, p phase) error {
	run, t := Run{Depth: depth, Duration: c.size.phase}, l.many
	switch {
	case p.single:
		run.Depth, t = 1, l.one
	case p.mix == "create":
		// All servers create the same number of nodes, because creates are slower in a larger tree.
		run.Duration, run.Ops = 0, c.size.creates
	case p.mix == "delete":
		run.Duration = 0
	}
	load := func() (*Result, error) { return t.mixed(ctx, mustMix(p.mix), run) }
	return l.measureLoad(ctx, p.name, profile{p.name, l.round, c.size.phase}, load)
}

// loadRows returns the throughput, the CPU time and the latency of loads.
func loadRows(names ...string) (rows []row) {
	for _, name := range names {
		rows = append(rows, rateRow(name), cpuRow(name),
			row{name + ", p99", "ms", ofLoad(name, p99)})
	}
	return rows
}

func rateRow(name string) row { return row{name, perSecond, ofLoad(name, (*Result).Rate)} }

// timeRow returns the mean latency of a load that has one request in flight.
func timeRow(name string) row {
	return row{name, "ms", ofLoad(name, func(r *Result) float64 { return 1000 / r.Rate() })}
}

func cpuRow(name string) row { return row{name + ", CPU", "µs", ofLoad(name, serverCPU)} }
