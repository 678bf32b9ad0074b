package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"zebu/internal/dev/peers"
	"zebu/proto"
)

// reconnectLimit is how long the clients have to resume their sessions.
const reconnectLimit = time.Minute

// tlsReconnects opens many sessions on an ensemble, kills its leader, and measures the time until
// all clients are served again.
func (c *comparison) tlsReconnects(
	ctx context.Context, s *tlsSetup, m *serverKind, dir string,
) error {
	e := newCluster(dir, settings...)
	defer e.KillAll()
	addrs, err := s.startEnsemble(ctx, e, m.Factory)
	if err != nil {
		return err
	}
	clients := new(pool)
	opened, err := measure(e.PIDs(), func() (_ *Result, err error) {
		begin := time.Now()
		clients, err = s.dialPool(ctx, addrs, c.size.sessions)
		return &Result{Ops: int64(c.size.sessions), Elapsed: time.Since(begin)}, err
	})
	if err != nil {
		return err
	}
	defer clients.close()
	c.set(m, "sessions per second", opened.Rate())
	c.set(m, "CPU per session", serverCPU(opened))

	leader, err := e.CurrentLeader()
	if err != nil {
		return err
	}
	killed := time.Now()
	leader.Server.Kill()
	served := s.resumeAll(ctx, clients, addrs)
	c.set(m, "seconds until all are served", time.Since(killed).Seconds())
	if served < c.size.sessions {
		return fmt.Errorf("only %d of %d clients were served, so the real time is longer",
			served, c.size.sessions)
	}
	return nil
}

// resumeAll lets each client sync, which needs a new leader. If its server has closed the
// connection instead, the client resumes its session on the next one. It returns how many have
// succeeded.
func (s *tlsSetup) resumeAll(ctx context.Context, clients *pool, addrs []string) int {
	ctx, cancel := context.WithTimeout(ctx, reconnectLimit)
	defer cancel()
	var served atomic.Int64
	var running sync.WaitGroup
	for i, c := range clients.conns {
		running.Go(func() {
			_, code, err := c.call(proto.OpSync, &proto.PathRequest{Path: "/"})
			if err == nil && code == proto.OK {
				served.Add(1)
				return
			}
			c.drop()
			if s.connectAny(ctx, c, addrs, i+1) == nil {
				served.Add(1)
			}
		})
	}
	running.Wait()
	return int(served.Load())
}

// startEnsemble adds members to c and starts them. It returns the addresses of their secure ports.
func (s *tlsSetup) startEnsemble(
	ctx context.Context, c *peers.Cluster, f peers.Factory,
) (addrs []string, err error) {
	if err := c.AddMembers(f, ensembleSize); err != nil {
		return nil, err
	}
	for _, m := range c.Members {
		addr, lines, err := s.securePort()
		if err != nil {
			return nil, err
		}
		m.Lines = lines
		addrs = append(addrs, addr)
	}
	return addrs, c.StartAll(ctx)
}
