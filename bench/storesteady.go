package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// The steady load.
const (
	steadyRate    = 1000 // updates a second
	steadyTxnSize = 20
	steadyParts   = 6 // rows of the table
	compactEvery  = time.Minute
	sampleEvery   = 5 * time.Second
)

type steadyBench struct {
	storeBench
	length time.Duration
}

func steadyCommand() *cobra.Command {
	b := new(steadyBench)
	cmd := b.newStoreCommand("steady", "Measure zebu's disk use and memory under steady updates",
		100_000, b.measure)
	cmd.Flags().DurationVar(&b.length, "for", time.Hour, "length of the run")
	return cmd
}

const steadyMethod = `zebu alone, with etcd's flags, has %s objects of %s bytes. It gets %s random updates
per second, in transactions of %d. Each minute, history older than a minute is compacted. Figures
are peaks, sampled every %.0f s.

| minutes | updates so far, in sizes of the store | on the disk (MB) | anonymous memory (MB) |
|---|---:|---:|---:|
`

func (b *steadyBench) measure(ctx context.Context, zebu *serverKind) error {
	var table strings.Builder
	run := func(ctx context.Context, in *instance) error { return b.update(ctx, in, &table) }
	return b.run(ctx, benchmark{
		title:  "etcd API, steady updates",
		trials: []runnable{eachAlone("updates", systemsOf(1, zebu), run)},
		body: []block{
			prose(steadyMethod, formatCount(b.objects), formatCount(objectSize),
				formatCount(steadyRate), steadyTxnSize, sampleEvery.Seconds()),
			written(&table),
		},
	})
}

// update runs the load on a new store, and writes a row for each part of the time.
func (b *steadyBench) update(ctx context.Context, in *instance, table io.Writer) error {
	s, err := startStore(ctx, in, b.objects)
	if err != nil {
		return err
	}
	if err := s.fill(ctx); err != nil {
		return err
	}
	run := &steadyRun{store: s, begin: time.Now(), compacted: time.Now()}
	part := b.length / steadyParts
	for i := range time.Duration(steadyParts) {
		from, to := i*part, (i+1)*part
		disk, memory, err := run.until(ctx, run.begin.Add(to))
		if err != nil {
			return fmt.Errorf("%w\n%s", err, s.Log())
		}
		fmt.Fprintf(io.MultiWriter(table, b.progress), "| %.0f to %.0f | %s | %s | %s |\n",
			from.Minutes(), to.Minutes(), number(float64(run.updates)/float64(s.objects)),
			number(float64(disk)/1e6), number(float64(memory)/1e6))
	}
	if run.timeouts > 0 {
		fmt.Fprintf(table, "\nTransactions that timed out: %d.\n", run.timeouts)
	}
	return s.listKeys(ctx)
}

// steadyRun is the state of the steady load.
type steadyRun struct {
	*store
	begin     time.Time
	updates   int
	timeouts  int
	compacted time.Time // when the last compaction began
	compactTo int64     // the revision at that time, or 0
}

// until runs the load up to a time, and returns the most bytes on the disk and in memory.
func (r *steadyRun) until(ctx context.Context, end time.Time) (disk, memory int64, err error) {
	for time.Now().Before(end) {
		if err := r.updateFor(ctx, sampleEvery); err != nil {
			return 0, 0, err
		}
		size, sizeErr := diskUse(ctx, r.DataDir)
		m, memoryErr := memoryOf(r.PID())
		if err := errors.Join(sizeErr, memoryErr, r.compactIfDue(ctx)); err != nil {
			return 0, 0, err
		}
		disk, memory = max(disk, size), max(memory, m.anonymous)
	}
	return disk, memory, nil
}

func (r *steadyRun) updateFor(ctx context.Context, d time.Duration) error {
	for end := time.Now().Add(d); time.Now().Before(end); r.updates += steadyTxnSize {
		due := r.begin.Add(time.Duration(r.updates) * time.Second / steadyRate)
		if err := wait(ctx, time.Until(due)); err != nil {
			return err
		}
		// A transaction must not put a key twice, so each put has its own part of the objects.
		part := r.objects / steadyTxnSize
		puts := make([]clientv3.Op, steadyTxnSize)
		for i := range puts {
			puts[i] = clientv3.OpPut(objectKey(i*part+rand.IntN(part)), objectValue())
		}
		_, err := r.conns[0].Txn(ctx).Then(puts...).Commit()
		if errors.Is(err, rpctypes.ErrTimeout) {
			r.timeouts++ // a disk that others use too can stall
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (r *steadyRun) compactIfDue(ctx context.Context) (err error) {
	if time.Since(r.compacted) < compactEvery {
		return nil
	}
	r.compacted = time.Now()
	if r.compactTo > 0 {
		if _, err := r.conns[0].Compact(ctx, r.compactTo); err != nil {
			return err
		}
	}
	r.compactTo, err = r.revision(ctx)
	return err
}
