package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"zebu/proto"
)

// reconnectLimit is how long the clients have to resume their sessions.
const reconnectLimit = time.Minute

// tlsReconnects opens many sessions on an ensemble, kills its leader, and measures the time until
// all clients are served again.
func (c *comparison) tlsReconnects(ctx context.Context, in *instance, s *tlsSetup) error {
	e, err := in.startCluster(ctx, clusterOptions{lines: settings, tls: s})
	if err != nil {
		return err
	}
	clients := new(pool)
	opened, err := measure(e.PIDs(), func() (_ *Result, err error) {
		begin := time.Now()
		clients, err = s.dialPool(ctx, e.secureAddrs, c.size.sessions)
		return &Result{Ops: int64(c.size.sessions), Elapsed: time.Since(begin)}, err
	})
	if err != nil {
		return err
	}
	defer clients.close()
	in.record("sessions per second", opened.Rate())
	in.record("CPU per session", serverCPU(opened))

	leader, err := e.CurrentLeader()
	if err != nil {
		return err
	}
	killed := time.Now()
	leader.Server.Kill()
	served := s.resumeAll(ctx, clients, e.secureAddrs)
	in.record("seconds until all are served", time.Since(killed).Seconds())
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
