package main

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// etcdLimit is the time limit for a comparison with etcd.
const etcdLimit = 25 * time.Minute

// etcdSizes has the lengths and sizes of a comparison with etcd.
type etcdSizes struct {
	rounds     int           // how often each load runs
	phase      time.Duration // length of a load in one round
	warmUp     time.Duration
	watch      time.Duration // length of the watch load in one round
	idleRounds int           // rounds of ZooKeeper sets with and without the gateway
	idlePhase  time.Duration
}

// watchEvery is the number of rounds from one watch load to the next.
const watchEvery = 5

var (
	etcdFull = etcdSizes{
		rounds:     50,
		phase:      shortTurn,
		warmUp:     time.Second,
		watch:      time.Second,
		idleRounds: 15,
		idlePhase:  700 * time.Millisecond,
	}
	etcdShort = etcdSizes{
		rounds:     1,
		phase:      500 * time.Millisecond,
		warmUp:     200 * time.Millisecond,
		watch:      time.Second,
		idleRounds: 3,
		idlePhase:  300 * time.Millisecond,
	}
)

// partIdle is a part of the comparison. The other parts are those of etcdLoads.
const partIdle = "idle"

// etcdBench compares zebu's etcd API with etcd.
type etcdBench struct {
	runner
	members []int
	short   bool
	rounds  int
	phase   time.Duration
	procs   int
	size    etcdSizes
}

func etcdPartNames() []string {
	var names []string
	for i := range etcdLoads {
		if name := etcdLoads[i].part; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return append(names, partIdle)
}

func etcdCommand() *cobra.Command {
	b := new(etcdBench)
	cmd := b.newCommand("etcd", "Compare zebu's etcd API with etcd", b.measure)
	b.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&b.only, "only", nil,
		"parts to run: "+strings.Join(etcdPartNames(), " ")+" (default all)")
	fl.IntSliceVar(&b.members, "members", []int{1, 3}, "sizes of the ensembles to measure")
	fl.BoolVar(&b.short, "short", false, quickUsage)
	fl.IntVar(&b.rounds, "rounds", 0, "number of rounds of each load (default 50)")
	fl.DurationVar(&b.phase, "phase", 0,
		"duration of a load in one round (default 250ms, with --profile 1s)")
	fl.IntVar(&b.procs, "procs", 1, "number of processors for the clients")
	fl.StringVar(&b.profiles, "profile", "",
		"directory for CPU profiles of zebu's first server, under each load of at least a second")
	return cmd
}

const etcdMethod = `etcd's Go client, on %d of the CPUs, needs about as much CPU time as the servers. Each client has
one request in flight. %d clients share %d connections to all members; a single client uses the
leader. Keys are sequential and have %d bytes, values %d. For watches, %d watchers share a key with
%d puts per second, and the time counts from sending the put. zebu runs with %s.
`

func (b *etcdBench) measure(ctx context.Context) error {
	if err := b.checkOnly(etcdPartNames()); err != nil {
		return err
	}
	runtime.GOMAXPROCS(b.procs)
	b.chooseSizes()
	etcd, err := etcdKind(ctx)
	if err != nil {
		return err
	}
	zebu, err := b.zebuAsEtcd(ctx)
	if err != nil {
		return err
	}
	withZooCfg, err := newKind(ctx, "zebu", b.zebu)
	if err != nil {
		return err
	}
	setUp := "etcd's flags"
	if b.profiles != "" { // the profiles come from the AdminServer
		zebu, setUp = withZooCfg, "a zoo.cfg"
	}
	bench := benchmark{title: "etcd API, small stores", limit: etcdLimit}
	bench.body = []block{prose(etcdMethod, runtime.GOMAXPROCS(0), etcdClients, etcdConnections,
		keySize, valueSize, etcdWatchers, watchRate, setUp)}
	for _, members := range b.members {
		b.addLoads(&bench, systemsOf(members, zebu, etcd))
	}
	if b.wants(partIdle) {
		b.addIdle(&bench, withZooCfg)
	}
	return b.run(ctx, bench)
}

func (b *etcdBench) chooseSizes() {
	b.size = etcdFull
	if b.short {
		b.size = etcdShort
	}
	if b.profiles != "" {
		b.size.phase = turnLength(b.profiles)
	}
	if b.phase > 0 {
		b.size.phase = b.phase
	}
	if b.rounds > 0 {
		b.size.rounds = b.rounds
	}
}

// addLoads adds the trial and the table for systems of one size.
func (b *etcdBench) addLoads(bench *benchmark, systems []system) {
	members := len(systems[0].kinds)
	loads := &trial[*etcdCluster]{
		systems:   systems,
		start:     b.startForLoads,
		schedule:  roundByRound,
		rounds:    b.size.rounds,
		alternate: true,
	}
	var rows []row
	for _, l := range etcdLoads {
		if !b.wants(l.part) {
			continue
		}
		key := serverCount(members) + ", " + l.name
		if l.run == nil {
			loads.steps = append(loads.steps, b.watchStep(key))
			rows = append(rows,
				row{key + ", median", "ms", ofLoad(key, p50)},
				row{key + ", p99", "ms", ofLoad(key, p99)})
		} else {
			loads.steps = append(loads.steps, b.loadStep(key, &l))
			speed := rateRow(key)
			if l.clients == 1 {
				speed = timeRow(key)
			}
			rows = append(rows, speed, cpuRow(key))
		}
	}
	if len(loads.steps) > 0 {
		bench.trials = append(bench.trials, loads)
	}
	bench.body = append(bench.body, ratioTable(columnOf("zebu"), columnOf("etcd"), rows))
}

func (b *etcdBench) startForLoads(ctx context.Context, in *instance) (*etcdCluster, error) {
	ec, err := startEtcdCluster(ctx, in)
	if err != nil {
		return nil, err
	}
	return ec, ec.prepareLoads(ctx, b.size.warmUp)
}

func (b *etcdBench) loadStep(key string, l *etcdLoad) step[*etcdCluster] {
	run := func(ec *etcdCluster, ctx context.Context) error {
		var p profile
		if b.size.phase >= time.Second {
			p = profile{l.name, len(ec.Members), b.size.phase}
		}
		return ec.measureLoad(ctx, key, p, func() (*Result, error) {
			return ec.runLoad(ctx, l, b.size.phase)
		})
	}
	return step[*etcdCluster]{name: key, run: run}
}

func (b *etcdBench) watchStep(key string) step[*etcdCluster] {
	run := func(ec *etcdCluster, ctx context.Context) error {
		if ec.round%watchEvery != 0 {
			return nil
		}
		p := profile{"watch", len(ec.Members), b.size.watch}
		return ec.measureLoad(ctx, key, p, func() (*Result, error) {
			return ec.watchLoad(ctx, b.size.watch)
		})
	}
	return step[*etcdCluster]{name: key, run: run}
}
