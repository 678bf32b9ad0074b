package main

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/sys/sleep"
	"zebu/proto"
)

const (
	recoveryWriters = 4 // for each member
	recoveryDepth   = 4 // writes in flight for each writer
	recoveryRetry   = 2 * time.Millisecond
	recoveryLoad    = time.Second // time under load before the leader is killed
	recoveryTimeout = time.Minute // longest wait for an acknowledged write
)

// recoveryBench measures how long an ensemble acknowledges no writes after its leader was killed.
type recoveryBench struct {
	runner
	rounds int
}

func recoveryCommand() *cobra.Command {
	b := new(recoveryBench)
	cmd := b.newCommand("recovery", "Measure how long writes fail after the leader was killed",
		b.measure)
	b.addTo(cmd)
	cmd.Flags().IntVar(&b.rounds, "rounds", 9, "number of times that each leader is killed")
	return cmd
}

const recoveryMethod = `Three servers with %s. The leader is killed %d times while
%d connections have %d sets in flight each. A disconnected client opens a new session on another
member. The time is until the first acknowledged write on a new connection.
`

func (b *recoveryBench) measure(ctx context.Context) error {
	if b.rounds < 1 {
		return errors.New("--rounds must be at least 1")
	}
	kinds, err := serverKinds(ctx, []string{"zebu", "apache"}, b.zebu)
	if err != nil {
		return err
	}
	kills := &trial[*cluster]{
		systems:  systemsOf(ensembleSize, kinds...),
		start:    startWithRoot,
		steps:    []step[*cluster]{{name: "kill", run: (*cluster).killLeader}},
		schedule: roundByRound,
		rounds:   b.rounds,
	}
	return b.run(ctx, benchmark{
		title:  "Leader killed under load",
		trials: []runnable{kills},
		body: []block{
			prose(recoveryMethod, strings.Join(ensembleSettings, ", "), b.rounds,
				ensembleSize*recoveryWriters, recoveryDepth),
			apacheTable([]row{
				{"leader killed under load", "s", medianOf("gap")},
				{"the longest of these", "s", maxOf("gap")},
			}),
		},
	})
}

// startWithRoot starts an ensemble and creates the node that the writers set.
func startWithRoot(ctx context.Context, in *instance) (*cluster, error) {
	c, err := in.startCluster(ctx, clusterOptions{})
	if err != nil {
		return nil, err
	}
	conn, err := dial(c.Members[0].Addr())
	if err != nil {
		return nil, err
	}
	defer conn.drop()
	return c, conn.makeNode(root)
}

// killLeader kills the leader under load and starts it again. It records the time from the kill to
// the first acknowledged write on a connection that was opened after it. Acknowledgements on older
// connections do not count, because the old leader may have committed those writes.
func (c *cluster) killLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	leader, err := c.CurrentLeader()
	if err != nil {
		return err
	}
	w := &writers{stop: make(chan struct{}), first: make(chan time.Time, 1)}
	for i := range ensembleSize * recoveryWriters {
		w.running.Go(func() { w.write(c.Addrs(), i) })
	}
	defer func() {
		close(w.stop)
		w.running.Wait()
	}()
	if !sleep.For(ctx, recoveryLoad) {
		return ctx.Err()
	}
	killed := w.begin()
	leader.Server.Kill()
	select {
	case first := <-w.first:
		c.record("gap", first.Sub(killed).Seconds())
	case <-ctx.Done():
		return errors.New("no write was acknowledged after the leader was killed")
	}
	if err := c.LaunchMember(leader); err != nil {
		return err
	}
	return c.AwaitAll(ctx)
}

// writers send writes to the members that accept them.
type writers struct {
	stop    chan struct{}
	first   chan time.Time // when the first write after the kill was acknowledged
	running sync.WaitGroup

	mu     sync.Mutex
	killed time.Time // only connections opened after this time count
}

func (w *writers) begin() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.killed = time.Now()
	return w.killed
}

func (w *writers) counts(dialed time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.killed.IsZero() && dialed.After(w.killed)
}

// write connects to one member after the other, as clients do. It uses a connection as long as its
// writes are acknowledged.
func (w *writers) write(addrs []string, n int) {
	for ; ; n++ {
		select {
		case <-w.stop:
			return
		case <-time.After(recoveryRetry):
		}
		dialed := time.Now()
		c, err := dial(addrs[n%len(addrs)])
		if err != nil {
			continue // the member does not run, or has no leader
		}
		w.load(c, dialed)
		c.drop()
	}
}

// load sends writes until the connection breaks or the round ends.
func (w *writers) load(c *conn, dialed time.Time) {
	req := proto.SetDataRequest{Path: root, Data: make([]byte, dataSize), Version: -1}
	for sent, done := 0, 0; ; done++ {
		for ; sent-done < recoveryDepth; sent++ {
			mark := c.begin(proto.OpSetData)
			c.out = req.Append(c.out)
			c.end(mark)
		}
		if err := c.nc.SetDeadline(time.Now().Add(callTimeout)); err != nil {
			return
		}
		if err := c.flush(); err != nil {
			return
		}
		frame, err := c.await()
		if err != nil {
			return
		}
		if code, _, err := c.checkReply(frame); code != proto.OK || err != nil {
			return
		}
		if w.counts(dialed) {
			select {
			case w.first <- time.Now():
			default:
			}
		}
		select {
		case <-w.stop:
			return
		default:
		}
	}
}
