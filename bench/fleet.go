package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/test/harness/peers"
)

// fleetBench has the workloads of large Dubbo and Kafka installations.
type fleetBench struct {
	runner
	rounds int
	quick  bool
}

// fleetSizes are the sizes of the workloads.
type fleetSizes struct {
	consumers     int
	providers     int // of the popular service
	services      int // in the registry
	subscriptions int // per consumer of the registry
	partitions    int
}

var (
	fullFleet  = fleetSizes{1700, 1000, 18_000, 1766, 200_000}
	quickFleet = fleetSizes{30, 100, 1200, 100, 2000}
	fleetParts = []string{"popular", "registry", "controller"}
)

func fleetCommand() *cobra.Command {
	b := new(fleetBench)
	cmd := b.newCommand("fleet", "Measure the workloads of large Dubbo and Kafka installations",
		b.measure)
	b.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&b.only, "only", fleetParts, "workloads to run")
	fl.IntVar(&b.rounds, "rounds", 3, "runs per workload, each on new servers")
	fl.BoolVar(&b.quick, "quick", false, quickUsage)
	return cmd
}

const fleetMethod = `Synthetic workloads on three servers, with an MTU of 1,500 and socket buffers of up to 6 MiB. Runs
per workload: %d; figures are medians. ZooKeeper's heap is 512 MB, and 5 GB for the registry. Memory
is that of the largest server. The quiet client writes every 10 ms.

- **Popular service:** %s providers with 700-byte names. %s consumers list them after each
  change; slow ones wait 2 s before reading the response.
- **Registry:** %s services with 15 providers each. Each consumer has %s watches. A provider
  process registers 300 services. Disconnected clients retry within 1 s, like Java's.
- **Controller:** %s partitions, and one session at a follower with ten requests in flight.
`

var fleetRows = []row{
	{"popular service: ten changes reach all consumers", "s", medianOf("changes")},
	{"the same, CPU time", "s", medianOf("changes.cpu")},
	{"the same, the quiet client's longest write", "ms", medianOf("changes.quiet")},
	{"peak memory with slow consumers, including socket buffers", "MB", medianOf("slow.memory")},
	{"registry: two providers restart", "s", medianOf("restart")},
	{"the quiet client's longest write meanwhile", "ms", medianOf("restart.quiet")},
	{"leader killed, until all clients are served", "s", medianOf("failover")},
	{"registry: peak memory", "MB", medianOf("failover.memory")},
	{"controller: read all partitions", "s", medianOf("read")},
	{"conditional writes to a tenth of them", "s", medianOf("move")},
	{"controller: serial writes to a fortieth of the partitions", "s", medianOf("serial")},
	{"controller: peak memory", "MB", medianOf("serial.memory")},
}

func (b *fleetBench) measure(ctx context.Context) error {
	if b.rounds < 1 {
		return errors.New("--rounds must be at least 1")
	}
	if err := b.checkOnly(fleetParts); err != nil {
		return err
	}
	kinds, err := serverKinds(ctx, []string{"zebu", "apache"}, b.zebu)
	if err != nil {
		return err
	}
	if !inNamespace() {
		return b.runInNamespace(ctx, kinds[0].Factory.(*peers.Zebu).Binary)
	}
	size := fullFleet
	if b.quick {
		size = quickFleet
	}
	var trials []runnable
	add := func(name, heap string, run func(*fleet, context.Context) error) {
		start := func(ctx context.Context, in *instance) (*fleet, error) {
			kinds[1].Factory.(*peers.Java).Options = []string{heap, "-Dzebu.peers.level=WARN"}
			return startFleet(ctx, in, size)
		}
		if b.wants(name) {
			trials = append(trials, &trial[*fleet]{
				systems:  systemsOf(ensembleSize, kinds...),
				start:    start,
				steps:    []step[*fleet]{{name: name, run: run}},
				rounds:   b.rounds,
				syncDisk: true,
			})
		}
	}
	add("controller", "-Xmx512m", (*fleet).controller)
	add("popular", "-Xmx512m", (*fleet).popular)
	add("registry", "-Xmx5g", (*fleet).registry)
	method := prose(fleetMethod, b.rounds, formatCount(size.providers), formatCount(size.consumers),
		formatCount(size.services), formatCount(3*size.subscriptions), formatCount(size.partitions))
	return b.run(ctx, benchmark{
		title:  "Dubbo and Kafka workloads",
		trials: trials,
		body:   []block{method, apacheTable(fleetRows)},
	})
}

// fleet is an ensemble under one of the workloads.
type fleet struct {
	*cluster
	fleetSizes
	leader       *peers.Member
	addrs        []string // the leader's is first
	pids         []int    // in the same order
	owner, quiet *conn    // at the leader, and at a follower
}

func startFleet(ctx context.Context, in *instance, size fleetSizes) (f *fleet, err error) {
	f = &fleet{fleetSizes: size}
	lines := []string{"maxSessionTimeout=600000", "maxClientCnxns=0"}
	if f.cluster, err = in.startCluster(ctx, clusterOptions{lines: lines}); err != nil {
		return nil, err
	}
	if f.leader, err = f.CurrentLeader(); err != nil {
		return nil, err
	}
	f.addrs, f.pids = f.Addrs(), f.PIDs()
	i := slices.Index(f.Members, f.leader)
	f.addrs[0], f.addrs[i] = f.addrs[i], f.addrs[0]
	f.pids[0], f.pids[i] = f.pids[i], f.pids[0]
	p, err := f.connect(ctx, 2)
	if err != nil {
		return nil, err
	}
	f.owner, f.quiet = p.conns[0], p.conns[1]
	return f, f.owner.makeNode(root)
}

// connect opens n sessions, spread over the members.
func (f *fleet) connect(ctx context.Context, n int) (*pool, error) {
	p, err := dialPool(ctx, f.addrs, n)
	if err == nil {
		f.onStop(p.close)
	}
	return p, err
}

// timed records the duration and the CPU time of work, and the peak memory so far.
func (f *fleet) timed(key string, work func() error) error {
	begin := time.Now()
	res, err := measure(f.pids, func() (*Result, error) { return new(Result), work() })
	if err != nil {
		return err
	}
	f.record(key, time.Since(begin).Seconds())
	f.record(key+".cpu", res.ServerCPU.Seconds())
	return f.recordPeakMemory(key+".memory", f.pids)
}

// recordPeakMemory records the most resident memory that any of the processes has had.
func (in *instance) recordPeakMemory(key string, pids []int) error {
	var peak int64
	for _, pid := range pids {
		m, err := memoryOf(pid)
		if err != nil {
			return err
		}
		peak = max(peak, m.maxRSS)
	}
	in.record(key, float64(peak>>20))
	return nil
}

// recordMemoryWithSockets runs work. Then it records the largest sum of a process's peak resident
// memory and the peak of its socket queues. Sampling those costs too much CPU for timed work.
func (in *instance) recordMemoryWithSockets(key string, pids []int, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	queued := make([]int64, len(pids))
	var sampleErr error
	for len(done) == 0 {
		time.Sleep(100 * time.Millisecond)
		for i, pid := range pids {
			n, err := peers.SocketBytes(pid)
			queued[i], sampleErr = max(queued[i], n), cmp.Or(sampleErr, err)
		}
	}
	var peak int64
	for i, pid := range pids {
		m, err := memoryOf(pid)
		peak, sampleErr = max(peak, m.maxRSS+queued[i]), cmp.Or(sampleErr, err)
	}
	in.record(key, float64(peak>>20))
	return errors.Join(<-done, sampleErr)
}

// timedWithQuiet is like timed, and also records the longest write of the quiet client.
func (f *fleet) timedWithQuiet(ctx context.Context, key string, work func() error) error {
	ctx, stop := context.WithCancel(ctx)
	var writer errgroup.Group
	var longest time.Duration
	writer.Go(func() (err error) {
		for err == nil && sleep.For(ctx, 10*time.Millisecond) {
			begin := time.Now()
			err = f.quiet.do(proto.OpSetData, &proto.SetDataRequest{Path: root, Version: -1})
			longest = max(longest, time.Since(begin))
		}
		return err
	})
	err := f.timed(key, work)
	stop()
	err = errors.Join(err, writer.Wait())
	f.record(key+".quiet", millis(longest))
	return err
}
