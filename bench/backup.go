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

	"zebu/internal/data/backup"
	"zebu/internal/dev/peers"
)

const (
	backupRate   = 1000 // writes per second while a backup runs
	backupRounds = 5
)

// backupBench measures zebu backup and zebu restore with an ensemble of three.
type backupBench struct {
	nodes    int
	duration time.Duration // how long the loads without a snapshot run
	dir      string
	zebu     *peers.Zebu
	admins   []string
	tree     *tree

	idle, withBackup, following Result
	times                       []time.Duration // how long each snapshot took
	size, logSize, txns         int64
	restoreTime                 time.Duration
}

func backupCommand() *cobra.Command {
	var b backupBench
	var f sharedFlags
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Measure a backup, its effect on clients, and a restore",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if b.nodes < 1 || b.duration < time.Second {
				return errors.New("expected --nodes of 1 or more, and --duration of 1s or more")
			}
			factory, err := zebuFactory(cmd.Context(), f.zebu)
			if err != nil {
				return err
			}
			b.zebu = factory
			if b.dir, err = f.newDir(); err != nil {
				return err
			}
			defer os.RemoveAll(b.dir)
			if err := b.run(cmd.Context()); err != nil {
				return err
			}
			return publishText(cmd.OutOrStdout(), b.report(), f.out)
		},
	}
	f.addTo(cmd)
	fl := cmd.Flags()
	fl.IntVar(&b.nodes, "nodes", 1_000_000, "number of znodes")
	fl.DurationVar(&b.duration, "duration", 10*time.Second,
		"time without a backup, and with --follow")
	return cmd
}

func (b *backupBench) run(ctx context.Context) (err error) {
	c := newCluster(b.dir, settings...)
	defer c.KillAll()
	if err := b.start(ctx, c); err != nil {
		return err
	}
	if b.tree, err = openTree(ctx, c.Addrs(), 12, dataSize, 1); err != nil {
		return err
	}
	defer b.tree.close()
	for _, step := range []func(context.Context) error{b.fill, b.snapshots, b.follow, b.restore} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// start starts an ensemble whose members have an AdminServer.
func (b *backupBench) start(ctx context.Context, c *peers.Cluster) error {
	// The servers' own snapshots would disturb only some of the loads.
	c.Lines = append(c.Lines, "snapCount=1000000000")
	if err := c.AddMembers(b.zebu, ensembleSize); err != nil {
		return err
	}
	for _, m := range c.Members {
		addr, lines, err := adminPort()
		if err != nil {
			return err
		}
		m.Lines = lines
		b.admins = append(b.admins, addr)
	}
	return c.StartAll(ctx)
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

func (b *backupBench) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, b.zebu.Binary, args...)
	cmd.Dir, cmd.Stderr = b.dir, os.Stderr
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
		err := b.command(ctx, "backup", strings.Join(b.admins, ","), backupDir(i)).Run()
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
	cmd := b.command(ctx, "backup", "--follow", strings.Join(b.admins, ","), backupDir(0))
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
	dir, err := backup.Open(filepath.Join(b.dir, backupDir(0)))
	if err != nil {
		return err
	}
	m := dir.Backups[0]
	b.size, b.logSize, b.txns = m.Znodes.Size, m.Log.Size, m.Txns
	begin := time.Now()
	err = b.command(ctx, "restore", backupDir(0), "--new-clients").Run()
	b.restoreTime = time.Since(begin)
	return err
}

const backupMethod = `Three zebu servers with %s znodes of %d random bytes, and %s sets a second spread over
them. The servers write no snapshots of their own meanwhile.

| | |
|---|---:|
`

func (b *backupBench) report() string {
	slices.Sort(b.times)
	w := newSection("Backup and restore", "backup", b.dir)
	fmt.Fprintf(w, backupMethod, formatCount(b.nodes), dataSize, formatCount(backupRate))
	add := func(title string, value float64, unit string) {
		fmt.Fprintf(w, "| %s | %s %s |\n", title, number(value), unit)
	}
	add("`zebu backup`, median", b.times[backupRounds/2].Seconds(), "s")
	add("size of the snapshot", float64(b.size)/1e6, "MB")
	add("size of a write in the log", float64(b.logSize/max(1, b.txns)), "bytes")
	add(fmt.Sprintf("`zebu restore`, with %s transactions", number(float64(b.txns))),
		b.restoreTime.Seconds(), "s")
	add("p99 of sets without a backup", p99(&b.idle), "ms")
	add("p99 of sets during the snapshot", p99(&b.withBackup), "ms")
	add("p99 of sets with `--follow`", p99(&b.following), "ms")
	return w.String()
}
