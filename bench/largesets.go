package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// setTime is how long each server gets sets. That includes a snapshot of the largest tree.
const setTime = time.Minute

// setLoadServer is a server for one load of sets.
type setLoadServer struct {
	loadServer
	key   string
	depth int
	sum   Result
}

// setsOnLargeTrees starts servers for each load. They take turns, because the speed of a shared
// machine varies.
func (c *comparison) setsOnLargeTrees(ctx context.Context) error {
	var servers []*setLoadServer
	for _, load := range []struct {
		key          string
		nodes, depth int
	}{
		// This one is the first, because other sessions could expire meanwhile.
		{"sets.5000000", 5_000_000, depth},
		{"sets.1000000", 1_000_000, depth},
		{"sets.10000", 10_000, depth},
		{"sets.single", 10_000, 1},
	} {
		for _, m := range slices.Backward(c.kinds) {
			dir := filepath.Join(c.dir, m.name+"-"+load.key)
			defer os.RemoveAll(dir)
			opt := options{pprof: c.profiles != "" && m.name == "zebu"}
			started, err := m.start(ctx, dir, opt)
			if err != nil {
				return err
			}
			s := &setLoadServer{
				loadServer: loadServer{server: started},
				key:        load.key,
				depth:      load.depth,
			}
			defer s.close()
			fill := func() error { return s.fill(ctx, load.nodes) }
			if err := runAndPause(s.Server, fill); err != nil {
				return err
			}
			servers = append(servers, s)
		}
	}
	return c.setsInTurns(ctx, servers)
}

func (c *comparison) setsInTurns(ctx context.Context, servers []*setLoadServer) error {
	turn := turnLength(c.profiles)
	for round := range int(setTime / turn) {
		for _, s := range orderForRound(servers, round) {
			profile := filepath.Join(c.profiles, fmt.Sprintf("%s-%d.pprof", s.key, round))
			s.many.seed++ // other nodes in each round
			run := func() error { return s.runRound(ctx, turn, profile) }
			if err := runAndPause(s.Server, run); err != nil {
				return fmt.Errorf("%s, %s: %w", s.kind.name, s.key, err)
			}
		}
	}
	for _, s := range servers {
		c.set(s.kind, s.key, s.sum.Rate())
		c.set(s.kind, s.key+".cpu", serverCPU(&s.sum))
	}
	return nil
}

// fill creates the nodes and warms the server up.
func (s *setLoadServer) fill(ctx context.Context, nodes int) (err error) {
	if s.many, err = openTree(ctx, []string{s.Addr}, connections, dataSize, 1); err != nil {
		return err
	}
	if _, err = s.many.fill(ctx, nodes); err != nil {
		return err
	}
	_, err = s.many.mixed(ctx, only(opSet), Run{Depth: depth, Duration: 2 * fullSize.warmUp})
	return err
}

func (s *setLoadServer) runRound(ctx context.Context, d time.Duration, profile string) error {
	run := Run{Depth: s.depth, Duration: d}
	res, err := s.measure(func() (*Result, error) {
		return withProfile(ctx, s.admin, run.Duration, profile,
			func() (*Result, error) { return s.many.mixed(ctx, only(opSet), run) })
	})
	if err != nil {
		return err
	}
	s.sum.Merge(res)
	return complete(ctx, res)
}
