package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/dev/kubeload"
	"zebu/internal/dev/peers"
)

// kubernetesBench measures zebu and etcd through a Kubernetes API server.
type kubernetesBench struct {
	objects, rounds, runs int
	dir                   string
}

type kubernetesMetric struct {
	name, unit string
	value      float64
}

func kubernetesCommand() *cobra.Command {
	var b kubernetesBench
	var f sharedFlags
	cmd := &cobra.Command{
		Use:   "kubernetes",
		Short: "Measure zebu and etcd behind a Kubernetes API server",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if min(b.objects, b.rounds, b.runs) < 1 {
				return errors.New("--objects, --rounds and --runs must be at least 1")
			}
			if b.dir, err = f.newDir(); err != nil {
				return err
			}
			defer os.RemoveAll(b.dir)
			report, err := b.run(cmd.Context())
			if err != nil {
				return err
			}
			return publishText(cmd.OutOrStdout(), report, f.out)
		},
	}
	f.addDir(cmd)
	f.addOut(cmd)
	fl := cmd.Flags()
	fl.IntVar(&b.objects, "objects", 5000, "number of objects to create")
	fl.IntVar(&b.rounds, "rounds", 3, "number of lists, and of leaders that are killed")
	fl.IntVar(&b.runs, "runs", 5, "number of new clusters of each kind")
	return cmd
}

func (b *kubernetesBench) run(ctx context.Context) (report string, err error) {
	etcd, err := peers.Etcd37(ctx)
	if err != nil {
		return "", err
	}
	built, err := peers.BuildZebu(ctx, false)
	if err != nil {
		return "", err
	}
	zebu, err := built.LinkAsEtcd(b.dir)
	if err != nil {
		return "", err
	}
	runs := map[string][][]kubernetesMetric{}
	for run := range b.runs {
		for _, program := range orderForRound([]string{zebu, etcd}, run) {
			metrics, err := b.measure(ctx, program)
			if err != nil {
				return "", fmt.Errorf("%s: %w", program, err)
			}
			runs[program] = append(runs[program], metrics)
		}
	}
	return b.report(medianMetrics(runs[zebu]), medianMetrics(runs[etcd])), nil
}

func medianMetrics(runs [][]kubernetesMetric) []kubernetesMetric {
	medians := slices.Clone(runs[0])
	for i := range medians {
		var values []float64
		for _, run := range runs {
			values = append(values, run[i].value)
		}
		medians[i].value = median(values)
	}
	return medians
}

func (b *kubernetesBench) measure(ctx context.Context, program string) ([]kubernetesMetric, error) {
	dir, err := os.MkdirTemp(b.dir, "")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	c, err := kubeload.Start(ctx, program, dir)
	if err != nil {
		return nil, err
	}
	defer c.Stop()
	creates, err := medianTime(1, func() error { return c.Create(ctx, b.objects) })
	if err := errors.Join(err, c.Verify(ctx)); err != nil {
		return nil, err
	}
	responses, events := c.Latencies()
	list, err := medianTime(b.rounds, func() error { _, err := c.List(ctx); return err })
	if err != nil {
		return nil, err
	}
	cpu, peak, err := usageOfMembers(c.Members)
	if err != nil {
		return nil, err
	}
	var gaps []float64
	for range b.rounds {
		gap, err := c.KillLeader(ctx)
		if err != nil {
			return nil, err
		}
		gaps = append(gaps, millis(gap))
	}
	return []kubernetesMetric{
		{"creates", perSecond, float64(b.objects) / creates * 1000},
		{"create, median", "ms", millis(responses[b.objects/2])},
		{"create, p99", "ms", millis(responses[b.objects*99/100])},
		{"from a create to its watch event, median", "ms", millis(events[b.objects/2])},
		{"list of all objects, median", "ms", list},
		{"CPU of all members for creates and lists", "s", cpu.Seconds()},
		{"peak memory of the largest member", "MB", float64(peak) / 1e6},
		{"no creates after the leader is killed, median", "ms", median(gaps)},
	}, c.Verify(ctx)
}

func usageOfMembers(members []*peers.EtcdMember) (cpu time.Duration, peak int64, err error) {
	for _, m := range members {
		used, cpuErr := cpuTime(m.PID())
		memory, memoryErr := memoryOf(m.PID())
		cpu, peak, err = cpu+used, max(peak, memory.maxRSS), errors.Join(err, cpuErr, memoryErr)
	}
	return cpu, peak, err
}

const kubernetesMethod = `One apiextensions-apiserver without its watch cache uses three members, in plain text. %d clients
create %s objects of %s bytes while one client watches. Lists have pages of %d objects. Then
the leader is killed %d times under load. All acknowledged objects must remain. Each figure is
the median of %d new clusters; zebu and etcd take turns.
`

func (b *kubernetesBench) report(zebu, etcd []kubernetesMetric) string {
	out := newSection("Behind a Kubernetes API server", "kubernetes", b.dir)
	fmt.Fprintf(out, kubernetesMethod, kubeload.Writers, formatCount(b.objects),
		formatCount(kubeload.ObjectSize), kubeload.PageSize, b.rounds, b.runs)
	t := newTable(out, "zebu", "etcd")
	for i, m := range zebu {
		t.add(m.name, m.unit, m.value, etcd[i].value)
	}
	return out.String()
}
