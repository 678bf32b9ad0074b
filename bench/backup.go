package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/storage/backup"
)

const (
	backupRate   = 1000 // writes per second while a backup runs
	backupRounds = 5
)

// backupBench measures zebu backup and zebu restore with an ensemble of three.
type backupBench struct {
	runner
	nodes    int
	duration time.Duration // how long the loads without a snapshot run
	binary   string
	cluster  *cluster
	admins   string // the addresses of the AdminServers, with commas
	tree     *tree

	idle, withBackup, following Result
	times                       []time.Duration // how long each snapshot took
	size, logSize, txns         int64
	restoreTime                 time.Duration
}

func backupCommand() *cobra.Command {
	b := new(backupBench)
	cmd := b.newCommand("backup", "Measure a backup, its effect on clients, and a restore",
		b.measure)
	b.addTo(cmd)
	fl := cmd.Flags()
	fl.IntVar(&b.nodes, "nodes", 1_000_000, "number of znodes")
	fl.DurationVar(&b.duration, "duration", 10*time.Second,
		"time without a backup, and with --follow")
	return cmd
}

func (b *backupBench) measure(ctx context.Context) error {
	if b.nodes < 1 || b.duration < time.Second {
		return errors.New("expected --nodes of 1 or more, and --duration of 1s or more")
	}
	zebu, err := zebuFactory(ctx, b.zebu)
	if err != nil {
		return err
	}
	b.binary = zebu.Binary
	backups := &trial[*backupBench]{
		systems: systemsOf(ensembleSize, &serverKind{name: "zebu", Factory: zebu}),
		start:   b.start,
		steps: []step[*backupBench]{
			{name: "fill", run: (*backupBench).fill},
			{name: "snapshots", run: (*backupBench).snapshots},
			{name: "follow", run: (*backupBench).follow},
			{name: "restore", run: (*backupBench).restore},
		},
	}
	return b.run(ctx, benchmark{
		title:  "Backup and restore",
		trials: []runnable{backups},
		body: []block{
			prose(backupMethod, formatCount(b.nodes), dataSize, formatCount(backupRate)),
			b.writeRows,
		},
	})
}

func (b *backupBench) start(ctx context.Context, in *instance) (_ *backupBench, err error) {
	// The servers' own snapshots would disturb only some of the loads.
	lines := append(slices.Clone(settings), "snapCount=1000000000")
	b.cluster, err = in.startCluster(ctx, clusterOptions{lines: lines, admin: true})
	if err != nil {
		return nil, err
	}
	b.admins = strings.Join(b.cluster.admins, ",")
	b.tree, err = in.openTree(ctx, b.cluster.Addrs(), 12, 1)
	return b, err
}

// randomNodes gives each node other data, so that compression does not distort the size.
type randomNodes struct {
	createSource
	random *rand.ChaCha8
}

func (r *randomNodes) next(c *conn) bool {
	_, _ = r.random.Read(r.data) // never fails
	return r.createSource.next(c)
}

func (b *backupBench) fill(ctx context.Context) error {
	t := b.tree
	t.keys = b.nodes
	sources := make([]source, len(t.conns))
	for i := range sources {
		sources[i] = &randomNodes{
			createSource{keys: t.keys, data: t.data(), tree: t.space},
			rand.NewChaCha8([32]byte{byte(i)}),
		}
	}
	res, err := t.run(ctx, Run{Depth: 64}, sources)
	if err != nil {
		return err
	}
	return complete(ctx, res)
}

// load writes for the time d, or until ctx ends if d is 0. It adds the result to sum.
func (b *backupBench) load(ctx context.Context, d time.Duration, sum *Result) error {
	res, err := b.tree.mixed(ctx, only(opSet), Run{Rate: backupRate, Duration: d})
	if err != nil {
		return err
	}
	sum.Merge(res)
	return complete(context.WithoutCancel(ctx), res)
}

func (b *backupBench) zebuCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, b.binary, args...)
	cmd.Dir, cmd.Stderr = b.cluster.dir, os.Stderr
	return cmd
}

// snapshots alternates between loads without and with a backup.
func (b *backupBench) snapshots(ctx context.Context) error {
	for i := range backupRounds {
		if err := b.load(ctx, b.duration/backupRounds, &b.idle); err != nil {
			return err
		}
		running, stop := context.WithCancel(ctx)
		loaded := make(chan error, 1)
		go func() { loaded <- b.load(running, 0, &b.withBackup) }()
		begin := time.Now()
		err := b.zebuCommand(ctx, "backup", "--auth", asSuper, b.admins, backupDir(i)).Run()
		b.times = append(b.times, time.Since(begin))
		stop()
		if err := errors.Join(err, <-loaded); err != nil {
			return err
		}
	}
	return nil
}

func backupDir(round int) string { return fmt.Sprint("backup", round) }

func (b *backupBench) follow(ctx context.Context) error {
	cmd := b.zebuCommand(ctx, "backup", "--follow", "--auth", asSuper, b.admins, backupDir(0))
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if _, err = bufio.NewReader(out).ReadString('\n'); err == nil { // it has caught up
		err = b.load(ctx, b.duration, &b.following)
	}
	err = errors.Join(err, cmd.Process.Signal(os.Interrupt))
	_, _ = io.Copy(io.Discard, out) // Wait reports failures
	return errors.Join(err, cmd.Wait())
}

func (b *backupBench) restore(ctx context.Context) error {
	dir, err := backup.Open(filepath.Join(b.cluster.dir, backupDir(0)))
	if err != nil {
		return err
	}
	m := dir.Backups[0]
	b.size, b.logSize, b.txns = m.Znodes.Size, m.Log.Size, m.Txns
	begin := time.Now()
	err = b.zebuCommand(ctx, "restore", backupDir(0), "--new-clients").Run()
	b.restoreTime = time.Since(begin)
	return err
}

const backupMethod = `Three zebu servers with %s znodes of %d random bytes, %s sets per second, and no
snapshots of their own.

| | |
|---|---:|
`

func (b *backupBench) writeRows(out *strings.Builder, _ *results) {
	slices.Sort(b.times)
	add := func(title string, value float64, unit string) {
		fmt.Fprintf(out, "| %s | %s %s |\n", title, number(value), unit)
	}
	add("`zebu backup`, median", b.times[backupRounds/2].Seconds(), "s")
	add("size of the snapshot", float64(b.size)/1e6, "MB")
	add("size of a write in the log", float64(b.logSize/max(1, b.txns)), "bytes")
	add(fmt.Sprintf("`zebu restore`, with %s transactions", number(float64(b.txns))),
		b.restoreTime.Seconds(), "s")
	add("p99 of sets without a backup", p99(&b.idle), "ms")
	add("p99 of sets during the snapshot", p99(&b.withBackup), "ms")
	add("p99 of sets with `--follow`", p99(&b.following), "ms")
}
