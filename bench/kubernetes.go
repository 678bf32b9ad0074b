package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"zebu/test/harness/kubeload"
	"zebu/test/harness/peers"
)

// kubernetesBench measures zebu and etcd through a Kubernetes API server.
type kubernetesBench struct {
	runner
	objects, rounds, runs int
}

func kubernetesCommand() *cobra.Command {
	b := new(kubernetesBench)
	cmd := b.newCommand("kubernetes", "Measure zebu and etcd behind a Kubernetes API server",
		b.measure)
	b.addDir(cmd)
	b.addOut(cmd)
	fl := cmd.Flags()
	fl.IntVar(&b.objects, "objects", 5000, "number of objects to create")
	fl.IntVar(&b.rounds, "rounds", 3, "number of lists, and of leaders that are killed")
	fl.IntVar(&b.runs, "runs", 5, "number of new clusters of each kind")
	return cmd
}

const kubernetesMethod = `One apiextensions-apiserver without its watch cache uses three members, without TLS. %d clients
create %s objects of %s bytes while one watches. Lists have pages of %d. Then the leader is
killed %d times under load; all acknowledged objects must remain. Medians of %d new clusters.
`

var kubernetesRows = []row{
	{"creates", perSecond, medianOf("creates")},
	{"create, median", "ms", medianOf("create.p50")},
	{"create, p99", "ms", medianOf("create.p99")},
	{"from a create to its watch event, median", "ms", medianOf("event.p50")},
	{"list of all objects, median", "ms", medianOf("list")},
	{"CPU of all members for creates and lists", "s", medianOf("cpu")},
	{"peak memory of the largest member", "MB", medianOf("memory")},
	{"leader killed, until the next create", "s", medianOf("gap")},
}

func (b *kubernetesBench) measure(ctx context.Context) error {
	if min(b.objects, b.rounds, b.runs) < 1 {
		return errors.New("--objects, --rounds and --runs must be at least 1")
	}
	etcd, err := etcdKind(ctx)
	if err != nil {
		return err
	}
	zebu, err := b.zebuAsEtcd(ctx)
	if err != nil {
		return err
	}
	clusters := eachAlone("Kubernetes", systemsOf(1, zebu, etcd), b.measureCluster)
	clusters.rounds, clusters.alternate = b.runs, true
	return b.run(ctx, benchmark{
		title:  "Behind a Kubernetes API server",
		trials: []runnable{clusters},
		body: []block{
			prose(kubernetesMethod, kubeload.Writers, formatCount(b.objects),
				formatCount(kubeload.ObjectSize), kubeload.PageSize, b.rounds, b.runs),
			ratioTable(columnOf("zebu"), columnOf("etcd"), kubernetesRows),
		},
	})
}

func (b *kubernetesBench) measureCluster(ctx context.Context, in *instance) error {
	c, err := kubeload.Start(ctx, in.kinds[0].program, in.dir)
	if err != nil {
		return err
	}
	defer c.Stop()
	creates, err := medianTime(1, func() error { return c.Create(ctx, b.objects) })
	if err := errors.Join(err, c.Verify(ctx)); err != nil {
		return err
	}
	responses, events := c.Latencies()
	in.record("creates", float64(b.objects)/creates*1000)
	in.record("create.p50", millis(responses[b.objects/2]))
	in.record("create.p99", millis(responses[b.objects*99/100]))
	in.record("event.p50", millis(events[b.objects/2]))
	list, err := medianTime(b.rounds, func() error { _, err := c.List(ctx); return err })
	if err != nil {
		return err
	}
	in.record("list", list)
	cpu, peak, err := usageOfMembers(c.Members)
	if err != nil {
		return err
	}
	in.record("cpu", cpu.Seconds())
	in.record("memory", float64(peak)/1e6)
	var gaps []float64
	for range b.rounds {
		gap, err := c.KillLeader(ctx)
		if err != nil {
			return err
		}
		gaps = append(gaps, gap.Seconds())
	}
	in.record("gap", median(gaps))
	return c.Verify(ctx)
}

func usageOfMembers(members []*peers.EtcdMember) (cpu time.Duration, peak int64, err error) {
	for _, m := range members {
		used, cpuErr := cpuTime(m.PID())
		memory, memoryErr := memoryOf(m.PID())
		cpu, peak, err = cpu+used, max(peak, memory.maxRSS), errors.Join(err, cpuErr, memoryErr)
	}
	return cpu, peak, err
}
