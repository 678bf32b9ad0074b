package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/peers"
)

// storeBench is a command that measures a large store.
type storeBench struct {
	runner
	objects int
}

// newStoreCommand returns a command whose function measure gets zebu under the name etcd.
func (b *storeBench) newStoreCommand(
	name, short string, objects int, measure func(ctx context.Context, zebu *serverKind) error,
) *cobra.Command {
	cmd := b.newCommand(name, short, func(ctx context.Context) error {
		if b.objects < namespaces || b.objects%namespaces != 0 {
			return fmt.Errorf("--objects must be a multiple of %d", namespaces)
		}
		zebu, err := b.zebuAsEtcd(ctx)
		if err != nil {
			return err
		}
		return measure(ctx, zebu)
	})
	b.addTo(cmd)
	cmd.Flags().IntVar(&b.objects, "objects", objects, "number of objects")
	return cmd
}

// store is one server with Kubernetes' objects.
type store struct {
	*instance
	*peers.EtcdMember
	flags   []string
	admin   string // the address of the AdminServer; "" for none
	objects int
	conns   []*clientv3.Client
}

var storeServerFlags = []string{"--quota-backend-bytes=60000000000", "--log-level=warn"}

// startStore starts an empty server.
func startStore(ctx context.Context, in *instance, objects int, flags ...string) (*store, error) {
	members, err := peers.NewEtcdCluster(in.dir, "http", 1)
	if err != nil {
		return nil, err
	}
	s := &store{
		instance:   in,
		EtcdMember: members[0],
		flags:      append(flags, storeServerFlags...),
		objects:    objects,
	}
	in.onStop(s.kill)
	return s, s.start(ctx)
}

// memoryInterval is the time between two samples of a server's memory.
const memoryInterval = 100 * time.Millisecond

// sampleMemory samples the anonymous memory of a process until stop is called. That records the
// highest sample under key, in MB.
func (s *store) sampleMemory(key string, pid int) (stop func()) {
	var most int64
	sample := func() {
		m, _ := memoryOf(pid) // if the process has ended, the measurement fails anyway
		most = max(most, m.anonymous)
	}
	stopped := make(chan struct{})
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(memoryInterval):
				sample()
			}
		}
	})
	return func() {
		close(stopped)
		sampler.Wait()
		sample()
		s.record(key, float64(most)/1e6)
	}
}

// start starts the server, waits until it answers a linearizable read, and connects to it.
func (s *store) start(ctx context.Context) error {
	if err := s.Start(s.kinds[0].program, s.flags...); err != nil {
		return err
	}
	defer s.sampleMemory("start.memory", s.PID())()
	addr := strings.TrimPrefix(s.ClientURL, "http://")
	for askEtcd(ctx, addr) != nil {
		if s.Ended() {
			return fmt.Errorf("the server exited:\n%s", s.Log())
		}
		if err := wait(ctx, 20*time.Millisecond); err != nil {
			return err
		}
	}
	for range 8 {
		c, err := dialEtcd(addr)
		if err != nil {
			return err
		}
		s.conns = append(s.conns, c)
	}
	return nil
}

func (s *store) kill() {
	for _, c := range s.conns {
		c.Close()
	}
	s.conns = nil
	s.End(os.Kill)
}

// storeLoad is a load whose figure is the server's CPU time.
type storeLoad struct {
	key, title string
	run        func(*store, context.Context) error
	requests   int // 0 for one with each object
}

var storeLoads = []storeLoad{
	{"fill", "filling it, 100 puts in a transaction", (*store).fill, 0},
	{"update", "updates with a compare, 100 clients", (*store).update, objectUpdates},
	{"get", "gets of random keys, 50 clients", (*store).get, objectGets},
	{"page", "first pages of 500 keys, not cached", (*store).readPages, objectPages},
	{"keys", "all keys without values", (*store).listKeys, 0},
}

// runLoads measures the CPU time of each load, and the most memory during and after one.
func (s *store) runLoads(ctx context.Context) error {
	defer s.sampleMemory("loads.memory", s.PID())()
	for _, l := range storeLoads {
		res, err := measure([]int{s.PID()}, func() (*Result, error) {
			return new(Result), l.run(s, ctx)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", l.title, err)
		}
		s.record(l.key, res.ServerCPU.Seconds())
		s.record(l.key+".each", res.ServerCPU.Seconds()*1e6/float64(cmp.Or(l.requests, s.objects)))
		m, err := memoryOf(s.PID())
		if err != nil {
			return err
		}
		s.record("memory", float64(m.anonymous)/1e6)
	}
	return nil
}

// taskStep returns a step that measures how long a task takes, and the most memory and the slowest
// update of another client meanwhile.
func taskStep(key string, task func(*store, context.Context) error) step[*store] {
	run := func(s *store, ctx context.Context) error {
		defer s.sampleMemory(key+".memory", s.PID())()
		begin := time.Now()
		slowest, err := s.writeDuring(ctx, func() error { return task(s, ctx) })
		if err != nil {
			return fmt.Errorf("%w\n%s", err, s.Log())
		}
		s.record(key, time.Since(begin).Seconds())
		s.record(key+".put", millis(slowest))
		return nil
	}
	return step[*store]{name: key, run: run}
}

// restart measures what the server has written, kills it, and measures its start.
func (s *store) restart(ctx context.Context) error {
	written, err := bytesWritten(s.PID())
	size, sizeErr := diskUse(ctx, s.DataDir)
	if err := errors.Join(err, sizeErr); err != nil {
		return err
	}
	s.record("written", float64(written)/1e9)
	s.record("disk", float64(size)/1e9)
	s.kill()
	begin := time.Now()
	if err := s.start(ctx); err != nil {
		return err
	}
	s.record("start", time.Since(begin).Seconds())
	return s.get(ctx)
}

var (
	loadsStep   = step[*store]{name: "loads", run: (*store).runLoads}
	restartStep = step[*store]{name: "restart", run: (*store).restart}
)

func storeCommand() *cobra.Command {
	b := new(storeBench)
	return b.newStoreCommand("store", "Compare a large Kubernetes store with etcd",
		2_000_000, b.compareStores)
}

const storeMethod = `One server with etcd's flags has %s distinct objects of %s bytes under Kubernetes' names.
Both servers also use the page cache; a miss costs a disk read. zebu's disk use includes unpurged
logs.
`

func (b *storeBench) compareStores(ctx context.Context, zebu *serverKind) error {
	etcd, err := etcdKind(ctx)
	if err != nil {
		return err
	}
	stores := &trial[*store]{
		systems: systemsOf(1, zebu, etcd),
		start: func(ctx context.Context, in *instance) (*store, error) {
			return startStore(ctx, in, b.objects)
		},
		steps: []step[*store]{loadsStep, taskStep("compaction", (*store).compact), restartStep},
	}
	return b.run(ctx, benchmark{
		title:  "etcd API, a large store",
		trials: []runnable{stores},
		body: []block{
			prose(storeMethod, formatCount(b.objects), formatCount(objectSize)),
			ratioTable(columnOf("zebu"), columnOf("etcd"), storeRows()),
		},
	})
}

func storeRows() (rows []row) {
	for _, l := range storeLoads {
		title := l.title
		if l.requests > 0 {
			title = formatCount(l.requests) + " " + title
		}
		rows = append(rows, row{title, "s of CPU", lastOf(l.key)})
	}
	return append(rows,
		row{"most anonymous memory after a load", "MB", maxOf("memory")},
		row{"slowest put during a compaction", "ms", lastOf("compaction.put")},
		row{"written to the disk in all", "GB", lastOf("written")},
		row{"on the disk at the end", "GB", lastOf("disk")},
		row{"start after `kill -9`", "s", lastOf("start")},
	)
}
