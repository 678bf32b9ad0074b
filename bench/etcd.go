package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/dev/peers"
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

// shortTurn is how long a server gets a load before the next one has its turn. The speed of a
// shared machine changes within seconds, so longer turns would make ratios less exact.
const shortTurn = 250 * time.Millisecond

// turnLength returns shortTurn, or the shortest time of a CPU profile if profiles are wanted.
func turnLength(profiles string) time.Duration {
	if profiles != "" {
		return time.Second
	}
	return shortTurn
}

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

// etcdSystems are the systems to compare.
var etcdSystems = []string{"zebu", "etcd"}

// partIdle is a part of the comparison. The other parts are those of etcdLoads.
const partIdle = "idle"

// etcdBench compares zebu's etcd API with etcd.
type etcdBench struct {
	size     etcdSizes
	only     []string // parts to run; all if empty
	dir      string   // holds the servers' data
	profiles string   // the folder for CPU profiles of zebu; "" for none
	progress io.Writer
	zebu     *peers.Zebu
	etcd     string // path of the program

	loads  map[clusterSpec]map[string][]*Result // one result for each round, by load
	values map[clusterSpec]map[string][]float64 // all other values, by key
}

// clusterSpec is a system and its number of servers.
type clusterSpec struct {
	system  string
	members int
}

func (s clusterSpec) String() string { return fmt.Sprintf("%s/%d", s.system, s.members) }

// etcdFlags are the flags of the command etcd.
type etcdFlags struct {
	sharedFlags
	only    []string
	members []int
	short   bool
	rounds  int
	phase   time.Duration
	procs   int
	profile string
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
	var f etcdFlags
	cmd := &cobra.Command{
		Use:   "etcd",
		Short: "Compare zebu's etcd API with etcd",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return f.execute(cmd) },
	}
	f.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&f.only, "only", nil,
		"parts to run: "+strings.Join(etcdPartNames(), " ")+" (default all)")
	fl.IntSliceVar(&f.members, "members", []int{1, 3}, "sizes of the ensembles to measure")
	fl.BoolVar(&f.short, "short", false, quickUsage)
	fl.IntVar(&f.rounds, "rounds", 0, "number of rounds of each load (default 50)")
	fl.DurationVar(&f.phase, "phase", 0,
		"duration of a load in one round (default 250ms, with --profile 1s)")
	fl.IntVar(&f.procs, "procs", 1, "number of processors for the clients")
	fl.StringVar(&f.profile, "profile", "",
		"directory for CPU profiles of zebu's first server, under each load of at least a second")
	return cmd
}

func (f *etcdFlags) execute(cmd *cobra.Command) error {
	for _, name := range f.only {
		if !slices.Contains(etcdPartNames(), name) {
			return fmt.Errorf("--only: unknown part %q, expected one of %s",
				name, strings.Join(etcdPartNames(), " "))
		}
	}
	runtime.GOMAXPROCS(f.procs)
	ctx, cancel := context.WithTimeout(cmd.Context(), etcdLimit)
	defer cancel()
	b, err := f.prepare(ctx)
	if err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	b.progress = cmd.ErrOrStderr()
	begin := time.Now()
	for _, members := range f.members {
		if err := b.measureLoads(ctx, members); err != nil {
			return fmt.Errorf("%d servers: %w", members, err)
		}
	}
	if b.wants(partIdle) {
		if err := b.measureIdle(ctx); err != nil {
			return fmt.Errorf("idle gateway: %w", err)
		}
	}
	fmt.Fprintf(b.progress, "took %v\n", time.Since(begin).Round(time.Second))
	return publishText(cmd.OutOrStdout(), b.report(f.members), f.out)
}

func (f *etcdFlags) prepare(ctx context.Context) (*etcdBench, error) {
	b := &etcdBench{
		size:     etcdFull,
		only:     f.only,
		profiles: f.profile,
		loads:    map[clusterSpec]map[string][]*Result{},
		values:   map[clusterSpec]map[string][]float64{},
	}
	if f.short {
		b.size = etcdShort
	}
	if f.profile != "" {
		b.size.phase = turnLength(f.profile)
	}
	if f.phase > 0 {
		b.size.phase = f.phase
	}
	if f.rounds > 0 {
		b.size.rounds = f.rounds
	}
	var err error
	if b.etcd, err = peers.Etcd37(ctx); err != nil {
		return nil, err
	}
	if b.zebu, err = zebuFactory(ctx, f.zebu); err != nil {
		return nil, err
	}
	if f.profile != "" {
		if err := os.MkdirAll(f.profile, 0o755); err != nil {
			return nil, err
		}
	}
	b.dir, err = f.newDir()
	return b, err
}

func (b *etcdBench) wants(part string) bool {
	return len(b.only) == 0 || slices.Contains(b.only, part)
}

// set stores and prints a measured value.
func (b *etcdBench) set(id clusterSpec, key string, value float64) {
	if b.values[id] == nil {
		b.values[id] = map[string][]float64{}
	}
	b.values[id][key] = append(b.values[id][key], value)
	fmt.Fprintf(b.progress, "%-7v %-28s %.4g\n", id, key, value)
}

// orderForRound returns the systems in the order for a round. The order changes with each round,
// so that each system is first equally often.
func orderForRound[T any](systems []T, round int) []T {
	if round%2 == 0 {
		return systems
	}
	other := slices.Clone(systems)
	slices.Reverse(other)
	return other
}

// measureLoads runs the loads on both systems in turns. All servers run at the same time.
func (b *etcdBench) measureLoads(ctx context.Context, members int) error {
	if !slices.ContainsFunc(etcdLoads, func(l etcdLoad) bool { return b.wants(l.part) }) {
		return nil
	}
	var ensembles []*etcdCluster
	defer func() {
		for _, t := range ensembles {
			t.close()
			_ = os.RemoveAll(t.Dir) // only a temporary directory
		}
	}()
	for _, system := range etcdSystems {
		profiled := b.profiles != "" && system == "zebu"
		t, err := b.startCluster(ctx, clusterSpec{system, members}, profiled)
		if err != nil {
			return fmt.Errorf("%s: %w", system, err)
		}
		ensembles = append(ensembles, t)
		if err := t.connect(ctx); err != nil {
			return fmt.Errorf("%s: %w", system, err)
		}
		if err := t.prepareLoads(ctx, b.size.warmUp); err != nil {
			return fmt.Errorf("%s: %w", system, err)
		}
	}
	for round := range b.size.rounds {
		for i := range etcdLoads {
			due := etcdLoads[i].run != nil || round%watchEvery == 0
			if !b.wants(etcdLoads[i].part) || !due {
				continue
			}
			for _, t := range orderForRound(ensembles, round) {
				if err := b.measureLoad(ctx, t, &etcdLoads[i]); err != nil {
					return fmt.Errorf("%s, %s: %w", t.id.system, etcdLoads[i].name, err)
				}
			}
		}
	}
	return nil
}

// measureLoad runs one load on one system.
func (b *etcdBench) measureLoad(ctx context.Context, t *etcdCluster, l *etcdLoad) error {
	d := b.size.phase
	if l.run == nil {
		d = b.size.watch
	}
	admin := ""
	if d >= time.Second {
		admin = t.servers[0].admin
	}
	name := strings.NewReplacer(" ", "-", ",", "").Replace(l.name)
	file := filepath.Join(b.profiles, fmt.Sprintf("%s-%d.pprof", name, t.id.members))
	res, err := measure(t.PIDs(), func() (*Result, error) {
		return withProfile(ctx, admin, d, file, func() (*Result, error) {
			if l.run == nil {
				return t.watchLoad(ctx, d)
			}
			return t.runLoad(ctx, l, d)
		})
	})
	if err != nil {
		return err
	}
	if b.loads[t.id] == nil {
		b.loads[t.id] = map[string][]*Result{}
	}
	b.loads[t.id][l.name] = append(b.loads[t.id][l.name], res)
	fmt.Fprintf(b.progress, "%-7v %-28s %8.0f/s  CPU %6.1f us, client %6.1f us  p50 %v p99 %v\n",
		t.id, l.name, res.Rate(), res.perOp(res.ServerCPU), res.perOp(res.ClientCPU),
		res.Latency.Quantile(.5), res.Latency.Quantile(.99))
	return nil
}
