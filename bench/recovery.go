package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/dev/peers"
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

// recovery measures how long an ensemble acknowledges no writes after its leader was killed.
type recovery struct {
	dir       string
	progress  io.Writer
	ensembles []*recoveryEnsemble
}

// recoveryEnsemble is an ensemble whose leader is killed in each round.
type recoveryEnsemble struct {
	*peers.Cluster
	kind *serverKind
	gaps []time.Duration
}

func recoveryCommand() *cobra.Command {
	var rounds int
	var f sharedFlags
	cmd := &cobra.Command{
		Use:   "recovery",
		Short: "Measure how long writes fail after the leader was killed",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			kinds, err := serverKinds(cmd.Context(), []string{"zebu", "apache"}, f.zebu)
			if err != nil {
				return err
			}
			r := &recovery{progress: cmd.ErrOrStderr()}
			if r.dir, err = f.newDir(); err != nil {
				return err
			}
			defer os.RemoveAll(r.dir)
			if err := r.run(cmd.Context(), kinds, rounds); err != nil {
				return err
			}
			return publishText(cmd.OutOrStdout(), r.report(), f.out)
		},
	}
	f.addTo(cmd)
	fl := cmd.Flags()
	fl.IntVar(&rounds, "rounds", 9, "number of times that each leader is killed")
	return cmd
}

// run starts all ensembles and kills their leaders in turns.
func (r *recovery) run(ctx context.Context, kinds []*serverKind, rounds int) error {
	defer func() {
		for _, t := range r.ensembles {
			t.KillAll()
		}
	}()
	for _, m := range kinds {
		t := &recoveryEnsemble{Cluster: newCluster(filepath.Join(r.dir, m.name)), kind: m}
		r.ensembles = append(r.ensembles, t)
		if err := t.start(ctx); err != nil {
			return fmt.Errorf("ensemble of %s: %w", m.name, err)
		}
	}
	for range rounds {
		for _, t := range r.ensembles {
			gap, err := t.round(ctx)
			if err != nil {
				return fmt.Errorf("ensemble of %s: %w", t.kind.name, err)
			}
			t.gaps = append(t.gaps, gap)
			fmt.Fprintf(r.progress, "%-7s %v\n", t.kind.name, gap.Round(time.Millisecond))
		}
	}
	return nil
}

func (e *recoveryEnsemble) start(ctx context.Context) error {
	if err := e.AddMembers(e.kind.Factory, ensembleSize); err != nil {
		return err
	}
	if err := e.StartAll(ctx); err != nil {
		return err
	}
	e.kind.version = reportedVersion(e.Members[0].Addr())
	c, err := dial(e.Members[0].Addr())
	if err != nil {
		return err
	}
	defer c.drop()
	return c.makeNode(root)
}

// round kills the leader under load and starts it again. It returns the time from the kill to the
// first acknowledged write on a connection that was opened after it. Acknowledgements on older
// connections do not count, because the old leader may have committed those writes.
func (e *recoveryEnsemble) round(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	leader, err := e.CurrentLeader()
	if err != nil {
		return 0, err
	}
	w := &writers{stop: make(chan struct{}), first: make(chan time.Time, 1)}
	for i := range ensembleSize * recoveryWriters {
		w.running.Go(func() { w.write(e.Addrs(), i) })
	}
	defer func() {
		close(w.stop)
		w.running.Wait()
	}()
	if !sleep.For(ctx, recoveryLoad) {
		return 0, ctx.Err()
	}
	killed := w.begin()
	leader.Server.Kill()
	var gap time.Duration
	select {
	case first := <-w.first:
		gap = first.Sub(killed)
	case <-ctx.Done():
		return 0, errors.New("no write was acknowledged after the leader was killed")
	}
	if err := e.LaunchMember(leader); err != nil {
		return 0, err
	}
	return gap, e.AwaitAll(ctx)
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

const recoveryMethod = `Three servers with %s. The leader's process is killed %d times
while %d connections have %d sets in flight each. A client whose connection breaks opens a new
session on another member. The time is until the first write on a new connection is acknowledged.
`

// report returns the results as Markdown.
func (r *recovery) report() string {
	zebu := slices.Sorted(slices.Values(r.ensembles[0].gaps))
	apache := slices.Sorted(slices.Values(r.ensembles[1].gaps))
	rounds := len(zebu)
	b := newSection("The leader's process dies", "recovery", r.dir)
	fmt.Fprintf(b, recoveryMethod, strings.Join(ensembleSettings, ", "), rounds,
		ensembleSize*recoveryWriters, recoveryDepth)
	t := newTable(b, "zebu", "Apache")
	t.add("median", "ms", millis(zebu[rounds/2]), millis(apache[rounds/2]))
	t.add("longest", "ms", millis(zebu[rounds-1]), millis(apache[rounds-1]))
	return b.String()
}
