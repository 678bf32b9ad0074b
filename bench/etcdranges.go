package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/peers"
)

const rangeKeys = 100_000

var largeEtcdRows = []row{
	{"puts of 100,000 keys of 1 kB in random order, 200 clients",
		perSecond, ofSamples(putsStep, overallRate)},
	{"range of all these keys", "ms", medianOf("etcd.all")},
	{"its CPU time", "ms", medianOf("etcd.all.cpu")},
	{"the same with RangeStream", "ms", medianOf(streamStep)},
	{"RangeStream's CPU time", "ms", medianOf(streamStep + ".cpu")},
	{"keys only", "ms", medianOf("etcd.keys")},
	{"count only", "ms", medianOf("etcd.count")},
	{"first range of 100 of them, without cached values", "ms", medianOf("etcd.uncached")},
	{"a page of 500 of them", "ms", medianOf("etcd.page")},
	{"range of 100 of them", "ms", medianOf("etcd.hundred")},
	{"50 puts of 1 MB", "ms", medianOf("etcd.large")},
	{"other client's p99 while 1,000,000 revisions are compacted",
		"ms", medianOf("etcd.compact")},
	{"CPU time of a new server in 10 idle seconds", "ms", medianOf("etcd.idle")},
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

var largeEtcdSteps = []struct {
	key string
	run etcdStep
}{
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

type rangesBench struct {
	runner
	etcd36 bool
}

func rangesCommand() *cobra.Command {
	b := new(rangesBench)
	cmd := b.newCommand("ranges", "Compare ranges and large values with etcd", b.measure)
	b.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&b.only, "only", nil,
		"steps to run, such as etcd.large; without etcd.puts, transactions put the keys "+
			"(default all)")
	fl.StringVar(&b.profiles, "profile", "", "directory for CPU profiles of zebu")
	fl.BoolVar(&b.etcd36, "etcd36", false, "compare with etcd 3.6, which has no RangeStream")
	cmd.MarkFlagsMutuallyExclusive("etcd36", "out")
	return cmd
}

const rangesMethod = `One server each. Times are medians. The other client writes every 2 ms.
`

func (b *rangesBench) measure(ctx context.Context) error {
	zebu, err := newKind(ctx, "zebu", b.zebu)
	if err != nil {
		return err
	}
	etcd, err := etcdKind(ctx)
	if err == nil && b.etcd36 {
		etcd.program, err = peers.Etcd(ctx, "etcd")
	}
	if err != nil {
		return err
	}
	servers := &trial[*etcdCluster]{
		systems:   systemsOf(1, zebu, etcd),
		start:     b.start,
		steps:     b.steps(),
		schedule:  stepByStep,
		rounds:    largeEtcdRounds,
		alternate: true,
		syncDisk:  true,
	}
	return b.run(ctx, benchmark{
		title:  "etcd API, ranges and large values",
		trials: []runnable{servers},
		body: []block{
			prose(rangesMethod),
			ratioTable(columnOf("zebu"), columnOf("etcd"), largeEtcdRows),
		},
	})
}

func (b *rangesBench) start(ctx context.Context, in *instance) (*etcdCluster, error) {
	ec, err := startEtcdCluster(ctx, in)
	if err == nil && !b.wants(putsStep) {
		err = ec.putInTransactions(ctx)
	}
	return ec, err
}

// steps returns the steps that the flags select.
func (b *rangesBench) steps() (steps []step[*etcdCluster]) {
	for _, s := range largeEtcdSteps {
		part := strings.TrimSuffix(s.key, ".cpu")
		if !b.wants(part) || (b.etcd36 && part == streamStep) {
			continue
		}
		run := func(ec *etcdCluster, ctx context.Context) error {
			return ec.runStep(ctx, s.key, s.run)
		}
		selected := step[*etcdCluster]{name: s.key, run: run}
		if s.key == putsStep {
			selected.rounds = putRounds
		}
		steps = append(steps, selected)
	}
	return steps
}

// overallRate returns the rate of rounds that had the given rates and the same number of requests.
func overallRate(rates []float64) float64 {
	var sum float64
	for _, rate := range rates {
		sum += 1 / rate
	}
	return float64(len(rates)) / sum
}

// runStep records the value of one round, and pauses the server until its next turn.
func (ec *etcdCluster) runStep(ctx context.Context, key string, step etcdStep) error {
	load := func() (*Result, error) {
		value, err := step(ec, ctx)
		if err == nil {
			ec.record(key, value)
		}
		return new(Result), err
	}
	return runAndPause(ec.Members[0].Server, func() error {
		_, err := ec.withProfile(ctx, profile{key, ec.round, time.Second}, load)
		return err
	})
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
