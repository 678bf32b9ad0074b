package main

import (
	"context"
	"slices"
	"time"
)

// setTime is how long each server gets sets. That includes a snapshot of the largest tree.
const setTime = time.Minute

// setLoad is a load of sets. Each kind of server has a system for each load.
type setLoad struct {
	key          string
	nodes, depth int
}

var setLoads = []setLoad{
	// This one is the first, because other sessions could expire meanwhile.
	{"sets.5000000", 5_000_000, depth},
	{"sets.1000000", 1_000_000, depth},
	{"sets.10000", 10_000, depth},
	{"sets.single", 10_000, 1},
}

func setSystem(kind, load string) string { return kind + "-" + load }

// setRate returns the sets per second of a kind under a load.
func setRate(load string) figure {
	return func(r *results, kind string) float64 {
		return ofLoad("sets", (*Result).Rate)(r, setSystem(kind, load))
	}
}

// setServer is a server for one load. It is paused between its turns.
type setServer struct {
	*cluster
	load setLoad
	tree *tree
}

func (b *largeBench) setsTrial() runnable {
	var systems []system
	loads := map[string]setLoad{}
	for _, load := range setLoads {
		for _, k := range slices.Backward(b.kinds) {
			name := setSystem(k.name, load.key)
			systems = append(systems, system{name, []*serverKind{k}})
			loads[name] = load
		}
	}
	return &trial[*setServer]{
		systems: systems,
		start: func(ctx context.Context, in *instance) (*setServer, error) {
			return startSetServer(ctx, in, loads[in.name])
		},
		steps:     []step[*setServer]{{name: "sets", run: (*setServer).sets}},
		schedule:  roundByRound,
		rounds:    int(setTime / turnLength(b.profiles)),
		alternate: true,
	}
}

func startSetServer(ctx context.Context, in *instance, load setLoad) (*setServer, error) {
	c, err := in.startCluster(ctx, clusterOptions{lines: settings, profiled: true})
	if err != nil {
		return nil, err
	}
	s := &setServer{cluster: c, load: load}
	return s, runAndPause(c.Members[0].Server, func() error { return s.fill(ctx) })
}

// fill creates the nodes and warms the server up.
func (s *setServer) fill(ctx context.Context) (err error) {
	if s.tree, err = s.openTree(ctx, s.Addrs(), connections, 1); err != nil {
		return err
	}
	if _, err = s.tree.fill(ctx, s.load.nodes); err != nil {
		return err
	}
	_, err = s.tree.mixed(ctx, only(opSet), Run{Depth: depth, Duration: 8 * time.Second})
	return err
}

func (s *setServer) sets(ctx context.Context) error {
	s.tree.seed++ // other nodes in each round
	run := Run{Depth: s.load.depth, Duration: turnLength(s.runner.profiles)}
	load := func() (*Result, error) { return s.tree.mixed(ctx, only(opSet), run) }
	return runAndPause(s.Members[0].Server, func() error {
		return s.measureLoad(ctx, "sets", profile{s.load.key, s.round, run.Duration}, load)
	})
}
