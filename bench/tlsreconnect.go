package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"zebu/internal/dev/freeport"
	"zebu/internal/dev/peers"
)

// reconnectLimit is how long the clients have to resume their sessions.
const reconnectLimit = time.Minute

// tlsReconnects opens many sessions on an ensemble, kills its leader, and measures the time until
// all clients are served again.
func (c *comparison) tlsReconnects(
	ctx context.Context, s *tlsSetup, m *serverKind, dir string,
) error {
	e := &recoveryEnsemble{kind: m}
	defer func() {
		for _, member := range e.servers {
			member.Kill()
		}
	}()
	addrs, err := s.startEnsemble(ctx, e, dir)
	if err != nil {
		return err
	}
	var pids []int
	for _, member := range e.servers {
		pids = append(pids, member.PID())
	}
	clients := new(pool)
	opened, err := measure(pids, func() (_ *Result, err error) {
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

	leader, err := e.leader()
	if err != nil {
		return err
	}
	killed := time.Now()
	e.servers[leader].Kill()
	served := s.resumeAll(ctx, clients, addrs)
	c.set(m, "seconds until all are served", time.Since(killed).Seconds())
	if served < c.size.sessions {
		return fmt.Errorf("only %d of %d clients were served, so the real time is longer",
			served, c.size.sessions)
	}
	return nil
}

// resumeAll lets each client resume its session on the next server when its connection has ended.
// It returns how many have succeeded.
func (s *tlsSetup) resumeAll(ctx context.Context, clients *pool, addrs []string) int {
	deadline := time.Now().Add(reconnectLimit)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	var served atomic.Int64
	var running sync.WaitGroup
	for i, c := range clients.conns {
		running.Go(func() {
			for err := c.nc.SetDeadline(deadline); err == nil; {
				_, err = c.await()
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

// startEnsemble starts the members of e, and returns the addresses of their secure ports.
func (s *tlsSetup) startEnsemble(
	ctx context.Context, e *recoveryEnsemble, dir string,
) ([]string, error) {
	common := slices.Concat(settings, recoverySettings)
	for i := range recoveryMembers {
		line := fmt.Sprintf("server.%d=127.0.0.1", i+1)
		for range 2 { // for the quorum and for elections
			port, err := freeport.Next()
			if err != nil {
				return nil, err
			}
			line += fmt.Sprint(":", port)
		}
		common = append(common, line)
	}
	var addrs []string
	for i := range recoveryMembers {
		addr, lines, err := s.securePort()
		if err != nil {
			return nil, err
		}
		id := strconv.Itoa(i + 1)
		data := filepath.Join(dir, id, "data")
		if err := os.MkdirAll(data, 0o755); err != nil {
			return nil, err
		}
		if err := os.WriteFile(filepath.Join(data, "myid"), []byte(id), 0o644); err != nil {
			return nil, err
		}
		config := peers.Config{Dir: filepath.Dir(data), Extra: slices.Concat(common, lines)}
		member, err := peers.Launch(e.kind.Factory, config)
		if err != nil {
			return nil, err
		}
		e.servers, addrs = append(e.servers, member), append(addrs, addr)
	}
	return addrs, e.await(ctx)
}
