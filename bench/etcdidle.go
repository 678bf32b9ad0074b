package main

import (
	"context"
	"fmt"
	"os"

	"zebu/internal/dev/freeport"
)

// idleOn is a zebu server with an unused gateway, and idleOff one without a gateway.
var (
	idleOn  = clusterSpec{"gateway idle", 1}
	idleOff = clusterSpec{"gateway off", 1}
)

// measureIdle runs ZooKeeper sets on both servers in short turns. The turns must be short, because
// the speed of the machine changes within seconds by more than the difference to be measured.
func (b *etcdBench) measureIdle(ctx context.Context) error {
	var trees []*tree
	var servers []*server
	ids := []clusterSpec{idleOn, idleOff}
	for _, id := range ids {
		var opt options
		if id == idleOn {
			port, err := freeport.Next()
			if err != nil {
				return err
			}
			opt.lines = []string{
				fmt.Sprintf("etcd.clientPort=%d", port), "etcd.clientPortAddress=127.0.0.1",
			}
		}
		dir, err := os.MkdirTemp(b.dir, "idle-")
		if err != nil {
			return err
		}
		s, err := (&serverKind{name: "zebu", Factory: b.zebu}).start(ctx, dir, opt)
		if err != nil {
			return err
		}
		defer s.Kill()
		m, err := stableMemory(s.PID())
		if err != nil {
			return err
		}
		b.set(id, "idle.memory", float64(m.rss)/1e6)
		t, err := openTree(ctx, []string{s.Addr}, connections, dataSize, 1)
		if err != nil {
			return err
		}
		defer t.close()
		if _, err := t.fill(ctx, 1000); err != nil {
			return err
		}
		warmUp := Run{Depth: depth, Duration: b.size.warmUp}
		if _, err := t.mixed(ctx, mustMix("set"), warmUp); err != nil {
			return err
		}
		trees, servers = append(trees, t), append(servers, s)
	}
	for round := range b.size.idleRounds {
		for _, i := range orderForRound([]int{0, 1}, round) {
			res, err := servers[i].measure(func() (*Result, error) {
				run := Run{Depth: depth, Duration: b.size.idlePhase}
				return trees[i].mixed(ctx, mustMix("set"), run)
			})
			if err == nil {
				err = complete(ctx, res)
			}
			if err != nil {
				return err
			}
			b.set(ids[i], "idle.rate", res.Rate())
			b.set(ids[i], "idle.cpu", res.perOp(res.ServerCPU))
		}
	}
	return nil
}
