package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/internal/dev/peers"
)

const rangeKeys = 100_000

var largeEtcdRows = []comparisonRow{
	{"puts of 100,000 keys of 1 kB in random order, 200 clients",
		perSecond, ofValue(putsStep)},
	{"range of all these keys", "ms", ofValue("etcd.all")},
	{"the same, the server's CPU time", "ms", ofValue("etcd.all.cpu")},
	{"the same with RangeStream", "ms", ofValue(streamStep)},
	{"the same, the server's CPU time", "ms", ofValue(streamStep + ".cpu")},
	{"range of all these keys, keys only", "ms", ofValue("etcd.keys")},
	{"the same, count only", "ms", ofValue("etcd.count")},
	{"first range of 100 of them, without cached values", "ms", ofValue("etcd.uncached")},
	{"a page of 500 of them", "ms", ofValue("etcd.page")},
	{"range of 100 of them", "ms", ofValue("etcd.hundred")},
	{"50 puts of 1 MB", "ms", ofValue("etcd.large")},
	{"other client's p99 while 1,000,000 revisions are compacted",
		"ms", ofValue("etcd.compact")},
	{"CPU time of a new server in 10 idle seconds", "ms", ofValue("etcd.idle")},
}

// The number of turns that each server has for the puts, and for each other step.
const (
	putRounds       = 40
	largeEtcdRounds = 5
)

const (
	putsStep   = "etcd.puts"
	streamStep = "etcd.stream"
)

// etcdStep measures one round of a load.
type etcdStep func(*etcdCluster, context.Context) (float64, error)

type namedEtcdStep struct {
	key string
	run etcdStep
}

var largeEtcdSteps = []namedEtcdStep{
	{"etcd.idle", (*etcdCluster).idleCPU},
	{putsStep, (*etcdCluster).putInRandomOrder},
	{"etcd.all", ranges(3, 1, rangeKeys)},
	{"etcd.all.cpu", serverTime(ranges(1, 1, rangeKeys))},
	{streamStep, streamRanges(3)},
	{streamStep + ".cpu", serverTime(streamRanges(1))},
	{"etcd.keys", ranges(3, 1, rangeKeys, clientv3.WithKeysOnly())},
	{"etcd.count", ranges(20, 1, rangeKeys, clientv3.WithCountOnly())},
	{"etcd.uncached", ranges(20, rangeKeys, 100)},
	{"etcd.page", ranges(50, rangeKeys, rangeKeys, clientv3.WithLimit(500))},
	{"etcd.hundred", ranges(500, rangeKeys, 100)},
	{"etcd.large", (*etcdCluster).putLarge},
	{"etcd.compact", (*etcdCluster).putDuringCompaction},
}

type rangesFlags struct {
	compareFlags
	etcd36 bool
}

func rangesCommand() *cobra.Command {
	var f rangesFlags
	cmd := &cobra.Command{
		Use:   "ranges",
		Short: "Compare ranges and large values with etcd",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return f.executeRanges(cmd) },
	}
	f.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&f.only, "only", nil,
		"steps to run, such as etcd.large; without etcd.puts, transactions put the keys "+
			"(default all)")
	fl.StringVar(&f.profile, "profile", "", "directory for CPU profiles of zebu")
	fl.BoolVar(&f.etcd36, "etcd36", false, "compare with etcd 3.6, which has no RangeStream")
	cmd.MarkFlagsMutuallyExclusive("etcd36", "out")
	return cmd
}

const rangesMethod = `One server each. Times are medians. The other client writes every 2 ms, and a stall counts for each
write that was due meanwhile.
`

func (f *rangesFlags) executeRanges(cmd *cobra.Command) error {
	c, err := f.prepare(cmd.Context())
	if err != nil {
		return err
	}
	defer os.RemoveAll(c.dir)
	c.progress = cmd.ErrOrStderr()
	steps := slices.DeleteFunc(slices.Clone(largeEtcdSteps), func(step namedEtcdStep) bool {
		name := strings.TrimSuffix(step.key, ".cpu")
		isUnwanted := len(f.only) > 0 && !slices.Contains(f.only, name)
		return isUnwanted || (f.etcd36 && name == streamStep)
	})
	if err := c.largeEtcd(cmd.Context(), f, steps); err != nil {
		return err
	}
	b := newSection("etcd API, ranges and large values", "ranges", c.dir)
	b.WriteString(rangesMethod)
	c.reportRows(b, "etcd", largeEtcdRows)
	return publishText(cmd.OutOrStdout(), b.String(), f.out)
}

func (c *comparison) largeEtcd(ctx context.Context, f *rangesFlags, steps []namedEtcdStep) error {
	flags := etcdFlags{sharedFlags: sharedFlags{zebu: f.zebu, dir: c.dir}}
	b, err := flags.prepare(ctx)
	if err == nil && f.etcd36 {
		b.etcd, err = peers.Etcd(ctx, "etcd")
	}
	if err != nil {
		return err
	}
	var clusters []*etcdCluster
	for _, system := range etcdSystems {
		t, err := b.startCluster(ctx, clusterSpec{system: system, members: 1}, c.profiles != "")
		if err != nil {
			return err
		}
		defer t.close()
		if err := t.connect(ctx); err != nil {
			return err
		}
		if !slices.ContainsFunc(steps, func(s namedEtcdStep) bool { return s.key == putsStep }) {
			if err := t.putInTransactions(ctx); err != nil {
				return err
			}
		}
		clusters = append(clusters, t)
	}
	for _, step := range steps {
		if err := syncDisk(c.dir); err != nil {
			return err
		}
		if err := c.etcdStepInTurns(ctx, clusters, step); err != nil {
			return err
		}
	}
	return nil
}

// etcdStepInTurns measures one step.
func (c *comparison) etcdStepInTurns(
	ctx context.Context, clusters []*etcdCluster, step namedEtcdStep,
) error {
	rounds, summary := putRounds, overallRate
	if step.key != putsStep {
		rounds, summary = largeEtcdRounds, median
	}
	values := map[string][]float64{}
	for round := range rounds {
		file := filepath.Join(c.profiles, fmt.Sprintf("%s-%d.pprof", step.key, round))
		for _, t := range orderForRound(clusters, round) {
			value, err := t.runStep(ctx, step.run, file)
			if err != nil {
				return fmt.Errorf("%v, %s: %w", t.id, step.key, err)
			}
			values[t.id.system] = append(values[t.id.system], value)
		}
	}
	for _, t := range clusters {
		c.set(&serverKind{name: t.id.system}, step.key, summary(values[t.id.system]))
	}
	return nil
}

// overallRate returns the rate of rounds that had the given rates and the same number of requests.
func overallRate(rates []float64) float64 {
	var sum float64
	for _, rate := range rates {
		sum += 1 / rate
	}
	return float64(len(rates)) / sum
}

func (ec *etcdCluster) runStep(
	ctx context.Context, step etcdStep, profile string,
) (value float64, err error) {
	s := ec.servers[0]
	err = runAndPause(s.Server, func() error {
		_, err := withProfile(ctx, s.admin, time.Second, profile, func() (_ *Result, err error) {
			value, err = step(ec, ctx)
			return new(Result), err
		})
		return err
	})
	return value, err
}

func (ec *etcdCluster) idleCPU(ctx context.Context) (float64, error) {
	idle, err := measure(ec.PIDs(), func() (*Result, error) {
		return new(Result), wait(ctx, 10*time.Second)
	})
	if err != nil {
		return 0, err
	}
	return millis(idle.ServerCPU), nil
}

// ranges returns a step that reads n ranges. Each starts at a random key below spread.
func ranges(n, spread, keys int, options ...clientv3.OpOption) etcdStep {
	return func(t *etcdCluster, ctx context.Context) (float64, error) {
		return medianTime(n, func() error {
			from := rand.IntN(spread)
			end := clientv3.WithRange(rangeKey(from + keys))
			resp, err := t.leader.Get(ctx, rangeKey(from), append(options, end)...)
			if want := min(keys, rangeKeys-from); err == nil && resp.Count != int64(want) {
				err = fmt.Errorf("%d keys, expected %d", resp.Count, want)
			}
			return err
		})
	}
}

// serverTime returns a step that measures the server's CPU time for another step.
func serverTime(step etcdStep) etcdStep {
	const repeats = 3 // the clock has steps of 10 ms
	return func(t *etcdCluster, ctx context.Context) (float64, error) {
		res, err := measure(t.PIDs(), func() (_ *Result, err error) {
			for i := 0; i < repeats && err == nil; i++ {
				_, err = step(t, ctx)
			}
			return new(Result), err
		})
		if err != nil {
			return 0, err
		}
		return millis(res.ServerCPU) / repeats, nil
	}
}

func rangeKey(i int) string { return fmt.Sprintf("/registry/%08d", i) }

// putInRandomOrder puts the next part of the keys for the ranges. It returns the puts per second.
func (ec *etcdCluster) putInRandomOrder(ctx context.Context) (float64, error) {
	const part = rangeKeys / putRounds
	var sent counter
	order := rand.New(rand.NewPCG(1, 2)).Perm(rangeKeys)
	value := strings.Repeat(putValue, 1024/valueSize)
	res, err := ec.runClients(200, func(c *clientv3.Client, _ *Histogram) error {
		for sent.take() < part {
			if _, err := c.Put(ctx, rangeKey(order[ec.next.take()]), value); err != nil {
				return err
			}
		}
		return nil
	})
	return part / res.Elapsed.Seconds(), err
}

// putInTransactions puts the same keys in the same order, in much less time.
func (ec *etcdCluster) putInTransactions(ctx context.Context) error {
	value := strings.Repeat(putValue, 1024/valueSize)
	for keys := range slices.Chunk(rand.New(rand.NewPCG(1, 2)).Perm(rangeKeys), 125) {
		var puts []clientv3.Op
		for _, i := range keys {
			puts = append(puts, clientv3.OpPut(rangeKey(i), value))
		}
		if _, err := ec.leader.Txn(ctx).Then(puts...).Commit(); err != nil {
			return err
		}
	}
	return nil
}

func (ec *etcdCluster) putLarge(ctx context.Context) (float64, error) {
	value, begin := strings.Repeat(putValue, 1_000_000/valueSize), time.Now()
	for i := range 50 {
		if _, err := ec.leader.Put(ctx, fmt.Sprint("/large/", i), value); err != nil {
			return 0, err
		}
	}
	return millis(time.Since(begin)), nil
}

// putDuringCompaction changes 100 keys 10,000 times. It returns the p99 of puts while these changes
// are compacted, in milliseconds.
func (ec *etcdCluster) putDuringCompaction(ctx context.Context) (float64, error) {
	var puts []clientv3.Op
	for i := range 100 {
		puts = append(puts, clientv3.OpPut(fmt.Sprint("/changing/", i), "value"))
	}
	var revision int64
	for range 10_000 {
		resp, err := ec.leader.Txn(ctx).Then(puts...).Commit()
		if err != nil {
			return 0, err
		}
		revision = resp.Header.Revision
	}
	compacted := make(chan error, 1)
	go func() {
		_, err := ec.conns[1].Compact(ctx, revision, clientv3.WithCompactPhysical())
		compacted <- err
	}()
	var h Histogram
	for due := time.Now(); len(compacted) == 0; due = due.Add(2 * time.Millisecond) {
		time.Sleep(time.Until(due))
		if _, err := ec.leader.Put(ctx, "/other", "value"); err != nil {
			return 0, errors.Join(err, <-compacted)
		}
		h.Record(time.Since(due))
	}
	return millis(h.Quantile(.99)), <-compacted
}
