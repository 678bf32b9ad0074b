package main

import (
	"context"
	"fmt"
	"slices"

	"zebu/test/harness/freeport"
)

// idleServer is a zebu server with an unused etcd API, or without one.
type idleServer struct {
	*cluster
	tree *tree
	size etcdSizes
}

// addIdle adds ZooKeeper's sets on both servers. The turns must be short, because the speed of the
// machine changes within seconds by more than the difference to be measured.
// This trial comes first, because directly after the other loads its turns vary by half.
func (b *etcdBench) addIdle(bench *benchmark, zebu *serverKind) {
	sets := &trial[*idleServer]{
		systems:   []system{{"with", []*serverKind{zebu}}, {"without", []*serverKind{zebu}}},
		start:     b.startIdle,
		steps:     []step[*idleServer]{{name: "sets", run: (*idleServer).sets}},
		schedule:  roundByRound,
		rounds:    b.size.idleRounds,
		alternate: true,
	}
	bench.trials = append([]runnable{sets}, bench.trials...)
	bench.body = append(bench.body,
		prose("\nZooKeeper's sets on one zebu server, with and without an unused etcd API:\n"),
		ratioTable(columnOf("with"), columnOf("without"), []row{
			{"set", perSecond, medianOf("idle.rate")},
			{"resident before any load", "MB", medianOf("idle.memory")},
		}))
}

func (b *etcdBench) startIdle(ctx context.Context, in *instance) (s *idleServer, err error) {
	lines := slices.Clone(settings)
	if in.name == "with" { // not the option etcdAPI, which uses the API to wait for the server
		port, err := freeport.Next()
		if err != nil {
			return nil, err
		}
		lines = append(lines,
			fmt.Sprint("etcd.clientPort=", port), "etcd.clientPortAddress=127.0.0.1")
	}
	s = &idleServer{size: b.size}
	if s.cluster, err = in.startCluster(ctx, clusterOptions{lines: lines}); err != nil {
		return nil, err
	}
	m, err := stableMemory(s.PIDs()[0])
	if err != nil {
		return nil, err
	}
	in.record("idle.memory", float64(m.rss)/1e6)
	if s.tree, err = in.openTree(ctx, s.Addrs(), connections, 1); err != nil {
		return nil, err
	}
	if _, err := s.tree.fill(ctx, 1000); err != nil {
		return nil, err
	}
	_, err = s.tree.mixed(ctx, only(opSet), Run{Depth: depth, Duration: b.size.warmUp})
	return s, err
}

func (s *idleServer) sets(ctx context.Context) error {
	res, err := measure(s.PIDs(), func() (*Result, error) {
		return s.tree.mixed(ctx, only(opSet), Run{Depth: depth, Duration: s.size.idlePhase})
	})
	if err != nil {
		return err
	}
	s.record("idle.rate", res.Rate())
	s.record("idle.cpu", serverCPU(res))
	return complete(ctx, res)
}
