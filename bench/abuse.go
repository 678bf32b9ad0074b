package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

const (
	abuseLimit    = 5 * time.Minute // for the whole measurement
	abuseDuration = 8 * time.Second // of one flood, after its warm-up
)

// abuseBench measures a quiet client beside floods.
type abuseBench struct {
	runner
	duration    time.Duration
	connections int  // of the flood
	onLeader    bool // both clients use the leader, not a follower
	withoutPeer bool
	logs        bool // print the end of each server's log
}

// abuseRow is the result of one flood on one system.
type abuseRow struct {
	flood  *flood
	system string
	quiet  quietResult
	rate   float64       // successful requests of the flood per second
	fsync  time.Duration // the slowest one of [slowestFsync]
	left   int           // how often a member has left the ensemble
}

func abuseCommand() *cobra.Command {
	b := new(abuseBench)
	cmd := b.newCommand("abuse", "Measure a quiet client beside a client that floods its server",
		b.measure)
	b.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&b.only, "only", nil,
		"floods to run: "+floodNames()+" (default: the first six)")
	fl.DurationVar(&b.duration, "duration", abuseDuration, "duration of each measurement")
	fl.IntVar(&b.connections, "connections", 1, "number of connections of the flood")
	fl.BoolVar(&b.onLeader, "leader", false, "connect both clients to the leader")
	fl.BoolVar(&b.withoutPeer, "without-peer", false, "measure only zebu")
	fl.BoolVar(&b.logs, "logs", false, "print the end of each server's log")
	cmd.AddCommand(floodCommand())
	return cmd
}

const abuseMethod = `One process floods the %s of a new three-member ensemble, and reconnects if necessary.
ZooKeeper's heap is 2 GB. A quiet client on the same server has a session or lease of %v, and starts
a read or a write of %d bytes every %v. It is measured for %v, after %v of warm-up.
Requests still open %v later count as failed. A member has left if it began an election, or exited.

The last column is the slowest fsync of a small file beside the servers' data. A single disk stall
delays every request meanwhile, so a p99 near that figure shows the disk, not the server.

| Flood | Servers | Quiet p50 (ms) | Quiet p99 (ms) | Failed | Connection | Session | A member left | Flood (requests/s) | Slowest fsync (ms) |
|---|---|---:|---:|---:|---|---|---|---:|---:|
`

func (b *abuseBench) measure(ctx context.Context) error {
	selected, err := selectFloods(b.only)
	if err != nil {
		return err
	}
	if b.duration <= 0 {
		b.duration = abuseDuration
	}
	b.connections = max(b.connections, 1)
	server := "follower"
	if b.onLeader {
		server = "leader"
	}
	var table strings.Builder
	bench := benchmark{title: "A quiet client beside floods", limit: abuseLimit}
	bench.body = []block{
		prose(abuseMethod,
			server, quietSession, dataSize, quietInterval, b.duration, b.duration/4, quietSession),
		written(&table),
		prose("\nA flood uses %s with this load:\n\n", floodConnections(b.connections)),
	}
	for _, f := range selected {
		systems, err := b.besidePeer(ctx, f.call != nil, b.withoutPeer)
		if err != nil {
			return err
		}
		run := func(ctx context.Context, in *instance) error { return b.flood(ctx, in, f, &table) }
		floods := eachAlone(f.name, systems, run)
		floods.syncDisk = true
		bench.trials = append(bench.trials, floods)
		peer := columnOf(systems[len(systems)-1].name)
		bench.summary = append(bench.summary, ratioTable(columnOf("zebu"), peer,
			[]row{{f.title + ", quiet p99", "ms", lastOf(f.name)}}))
		bench.body = append(bench.body,
			prose("- %s: %s, %s in flight.\n", f.title, f.method, formatCount(f.depth)))
	}
	if err := syncDisk(b.tempDir); err != nil { // the build has just written files
		return err
	}
	return b.run(ctx, bench)
}

// besidePeer returns an ensemble of zebu, and one of the peer that has an API.
func (r *runner) besidePeer(ctx context.Context, etcdAPI, withoutPeer bool) ([]system, error) {
	zebu, err := newKind(ctx, "zebu", r.zebu)
	if err != nil || withoutPeer {
		return systemsOf(ensembleSize, zebu), err
	}
	if etcdAPI {
		etcd, err := etcdKind(ctx)
		return systemsOf(ensembleSize, zebu, etcd), err
	}
	apache, err := apacheFactory(ctx)
	return systemsOf(ensembleSize, zebu, &serverKind{name: "ZooKeeper", Factory: apache}), err
}

// flood writes the row of a flood. It starts a new ensemble, so that no flood affects the next one.
func (b *abuseBench) flood(ctx context.Context, in *instance, f *flood, table io.Writer) error {
	c, err := in.startCluster(ctx, clusterOptions{etcdAPI: f.call != nil})
	if err != nil {
		return err
	}
	if b.logs {
		defer c.printLogs()
	}
	addr, err := c.clientAddr(ctx, b.onLeader)
	if err != nil {
		return err
	}
	if f.prepare != nil {
		if err := f.prepare(ctx, addr); err != nil {
			return fmt.Errorf("prepare: %w", err)
		}
	}
	before, err := c.elections(ctx)
	if err != nil {
		return err
	}
	r := &abuseRow{flood: f, system: in.name}
	if err := b.runClients(ctx, r, addr); err != nil {
		return err
	}
	r.left = c.departuresSince(ctx, before)
	in.runner.results.addSample(in.name, f.name, millis(r.quiet.latency.Quantile(.99)))
	fmt.Fprint(io.MultiWriter(table, b.progress), r)
	return ctx.Err()
}

// runClients runs the flood and the quiet client on the server at addr.
func (b *abuseBench) runClients(ctx context.Context, r *abuseRow, addr string) error {
	dialQuiet := dialQuietZooKeeper
	if r.flood.call != nil {
		dialQuiet = dialQuietEtcd
	}
	quiet, err := dialQuiet(ctx, addr)
	if err != nil {
		return fmt.Errorf("quiet client: %w", err)
	}
	defer quiet.close()
	flooder, err := startFlooder(ctx, r.flood, addr, b.connections)
	if err != nil {
		return err
	}
	defer flooder.stop()
	measureQuiet(ctx, quiet, b.duration/4, 0) // the warm-up
	first, err := flooder.answered()
	if err != nil {
		return err
	}
	begin := time.Now()
	r.fsync, err = slowestFsync(ctx, b.tempDir, func() {
		r.quiet = measureQuiet(ctx, quiet, b.duration, quietSession)
	})
	if err != nil {
		return err
	}
	last, err := flooder.answered()
	if err != nil {
		return err
	}
	r.rate = float64(last-first) / time.Since(begin).Seconds()
	flooder.stop()
	r.quiet.keptSession = hasSession(ctx, quiet)
	r.quiet.keptConnection = quiet.keptConnection()
	return nil
}

func selectFloods(names []string) ([]*flood, error) {
	if len(names) == 0 {
		return slices.DeleteFunc(slices.Clone(floods), func(f *flood) bool { return f.extra }), nil
	}
	var selected []*flood
	for _, name := range names {
		i := slices.IndexFunc(floods, func(f *flood) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown flood %q, expected one of %s", name, floodNames())
		}
		selected = append(selected, floods[i])
	}
	return selected, nil
}

func floodNames() string {
	var names []string
	for _, f := range floods {
		names = append(names, f.name)
	}
	return strings.Join(names, " ")
}

// String returns the row as a line of the table.
func (r *abuseRow) String() string {
	kept := map[bool]string{true: "kept", false: "**lost**"}
	left := "no"
	if r.left > 0 {
		left = fmt.Sprintf("**yes** (%d)", r.left)
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %d | %s | %s | %s | %s | %s |\n",
		r.flood.title, r.system,
		number(millis(r.quiet.latency.Quantile(.5))), number(millis(r.quiet.latency.Quantile(.99))),
		r.quiet.failed, kept[r.quiet.keptConnection], kept[r.quiet.keptSession], left,
		number(r.rate), number(millis(r.fsync)))
}

func floodConnections(n int) string {
	if n == 1 {
		return "one connection"
	}
	return fmt.Sprint(n, " connections, each")
}
