package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"zebu/test/harness/peers"
)

// latencyBench measures single operations on ensembles whose members are far apart.
type latencyBench struct {
	runner
	quick  bool
	jars   string        // of Curator
	turn   time.Duration // how long a system repeats an operation, without the round trips
	warmUp time.Duration
	rounds int
}

// latencyStep is an operation, and the title of its row.
type latencyStep struct {
	title, unit string
	measure     func(*farCluster, context.Context) (float64, error)
}

func latencyCommand() *cobra.Command {
	b := &latencyBench{turn: time.Second, warmUp: 20 * time.Second, rounds: 5}
	cmd := b.newCommand("latency", "Measure single operations on members that are far apart",
		b.measure)
	b.addTo(cmd)
	cmd.Flags().BoolVar(&b.quick, "quick", false, quickUsage)
	return cmd
}

const latencyMethod = `Three servers with the given round trip. Clients are next to their server, unless a row says
otherwise. Medians of one operation at a time. ZooKeeper's sync is not
linearizable. The lock is Curator's InterProcessMutex, with %d contenders on all members that
release it immediately.
`

func (b *latencyBench) measure(ctx context.Context) error {
	kinds, err := serverKinds(ctx, []string{"zebu", "apache"}, b.zebu)
	etcd, etcdErr := etcdKind(ctx)
	jars, jarsErr := peers.CuratorJars(ctx)
	if err := errors.Join(err, etcdErr, jarsErr); err != nil {
		return err
	}
	if !inNamespace() {
		return b.runInNamespace(ctx, kinds[0].Factory.(*peers.Zebu).Binary)
	}
	b.jars = jars
	if b.quick {
		b.turn, b.warmUp, b.rounds = 100*time.Millisecond, 100*time.Millisecond, 1
	}
	var trials []runnable
	add := func(peer *serverKind, roundTrip time.Duration, steps ...latencyStep) []row {
		t, rows := b.newTrial(systemsOf(ensembleSize, kinds[0], peer), peer == etcd, roundTrip, steps)
		trials = append(trials, delayedTrial{t, roundTrip})
		return rows
	}
	const ms = time.Millisecond
	apache, set := kinds[1], latencyStep{"set at a follower", "ms", (*farCluster).setAtFollower}
	rows := add(apache, 2*ms, set,
		latencyStep{"set at the leader", "ms", (*farCluster).setAtLeader},
		latencyStep{"from a set to its event at the other follower", "ms", (*farCluster).watch},
		latencyStep{"sync at a follower", "ms", (*farCluster).sync})
	rows = append(rows, add(apache, 30*ms, set,
		latencyStep{"lock hand-overs", perSecond, (*farCluster).handOverLock})...)
	remote := latencyStep{"set at a follower, client equally far", "ms", (*farCluster).setFromAfar}
	rows = append(rows, add(apache, ms, remote)...)
	etcdRows := add(etcd, 2*ms,
		latencyStep{"put at a follower", "ms", (*farCluster).put},
		latencyStep{"linearizable get at a follower", "ms", (*farCluster).get})
	return b.run(ctx, benchmark{
		title:  "Members that are far apart",
		trials: trials,
		body: []block{
			prose(latencyMethod, lockContenders),
			apacheTable(rows),
			ratioTable(columnOf("zebu"), columnOf("etcd"), etcdRows),
		},
	})
}

// newTrial returns a trial in which the systems take turns at the steps, and its rows.
func (b *latencyBench) newTrial(
	systems []system, etcdAPI bool, roundTrip time.Duration, steps []latencyStep,
) (t *trial[*farCluster], rows []row) {
	t = &trial[*farCluster]{
		systems:   systems,
		schedule:  roundByRound,
		rounds:    b.rounds,
		alternate: true,
		start: func(ctx context.Context, in *instance) (*farCluster, error) {
			c := &farCluster{turn: b.turn + 30*roundTrip, jars: b.jars}
			return c, c.start(ctx, in, etcdAPI, b.warmUp)
		},
	}
	for _, s := range steps {
		title := fmt.Sprintf("%g ms: %s", millis(roundTrip), s.title)
		rows = append(rows, row{title, s.unit, medianOf(title)})
		run := func(c *farCluster, ctx context.Context) error {
			value, err := s.measure(c, ctx)
			if err == nil {
				c.record(title, value)
			}
			return err
		}
		t.steps = append(t.steps, step[*farCluster]{name: title, run: run})
	}
	return t, rows
}
