package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/dev/peers"
)

const (
	abuseLimit    = 5 * time.Minute // for the whole measurement
	abuseDuration = 8 * time.Second // of one flood, after its warm-up
)

// abuseOptions are the settings of a measurement of a quiet client beside floods. The zero value
// selects the whole measurement.
type abuseOptions struct {
	sharedFlags
	only        []string // names of floods; if empty, all that are not extra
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
	rate   float64 // successful requests of the flood per second
	left   int     // how often a member has left the ensemble
}

func abuseCommand() *cobra.Command {
	var o abuseOptions
	cmd := &cobra.Command{
		Use:   "abuse",
		Short: "Measure a quiet client beside a client that floods its server",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			text, err := abuseSection(cmd.Context(), o, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			b := newSection("A quiet client beside a flood", "abuse", cmp.Or(o.dir, os.TempDir()))
			return publishText(cmd.OutOrStdout(), b.String()+text, o.out)
		},
	}
	o.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&o.only, "only", nil,
		"floods to run: "+floodNames()+" (default: the first six)")
	fl.DurationVar(&o.duration, "duration", abuseDuration, "duration of each measurement")
	fl.IntVar(&o.connections, "connections", 1, "number of connections of the flood")
	fl.BoolVar(&o.onLeader, "leader", false, "connect both clients to the leader")
	fl.BoolVar(&o.withoutPeer, "without-peer", false, "measure only zebu")
	fl.BoolVar(&o.logs, "logs", false, "print the end of each server's log")
	cmd.AddCommand(floodCommand())
	return cmd
}

// abuseSection runs the floods on zebu and its peers. It returns the method and the results as
// Markdown, without a heading.
func abuseSection(ctx context.Context, o abuseOptions, progress io.Writer) (string, error) {
	selected, err := selectFloods(o.only)
	if err != nil {
		return "", err
	}
	if o.duration <= 0 {
		o.duration = abuseDuration
	}
	o.connections = max(o.connections, 1)
	zebu, err := zebuFactory(ctx, o.zebu)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, abuseLimit)
	defer cancel()
	var rows []abuseRow
	for _, f := range selected {
		systems := []string{"zebu", f.peer()}
		if o.withoutPeer {
			systems = systems[:1]
		}
		for _, system := range systems {
			row := abuseRow{flood: f, system: system}
			if err := row.measure(ctx, &o, zebu, progress); err != nil {
				return "", fmt.Errorf("%s on %s: %w", f.name, system, err)
			}
			fmt.Fprint(progress, row.String())
			rows = append(rows, row)
		}
	}
	return abuseReport(&o, rows), nil
}

// measure runs the row's flood on a new ensemble, so that no flood affects the next one.
func (r *abuseRow) measure(
	ctx context.Context, o *abuseOptions, zebu peers.Factory, progress io.Writer,
) error {
	dir, err := o.newDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	e := &floodedEnsemble{Cluster: newCluster(dir), system: r.system, etcdAPI: r.flood.call != nil}
	defer e.KillAll()
	if err := e.start(ctx, zebu); err != nil {
		return err
	}
	if o.logs {
		defer e.printLogs(progress)
	}
	addr, err := e.clientAddr(ctx, o.onLeader)
	if err != nil {
		return err
	}
	if r.flood.prepare != nil {
		if err := r.flood.prepare(ctx, addr); err != nil {
			return fmt.Errorf("prepare: %w", err)
		}
	}
	before, err := e.elections(ctx)
	if err != nil {
		return err
	}
	if err := r.runClients(ctx, o, addr); err != nil {
		return err
	}
	r.left = e.departuresSince(ctx, before)
	return ctx.Err()
}

// runClients runs the flood and the quiet client on the server at addr.
func (r *abuseRow) runClients(ctx context.Context, o *abuseOptions, addr string) error {
	dialQuiet := dialQuietZooKeeper
	if r.flood.call != nil {
		dialQuiet = dialQuietEtcd
	}
	quiet, err := dialQuiet(ctx, addr)
	if err != nil {
		return fmt.Errorf("quiet client: %w", err)
	}
	defer quiet.close()
	flooder, err := startFlooder(ctx, r.flood, addr, o.connections)
	if err != nil {
		return err
	}
	defer flooder.stop()
	measureQuiet(ctx, quiet, o.duration/4, 0) // the warm-up
	first, err := flooder.answered()
	if err != nil {
		return err
	}
	begin := time.Now()
	r.quiet = measureQuiet(ctx, quiet, o.duration, quietSession)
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
	return fmt.Sprintf("| %s | %s | %s | %s | %d | %s | %s | %s | %s |\n", r.flood.title, r.system,
		number(millis(r.quiet.latency.Quantile(.5))), number(millis(r.quiet.latency.Quantile(.99))),
		r.quiet.failed, kept[r.quiet.keptConnection], kept[r.quiet.keptSession], left,
		number(r.rate))
}

func abuseReport(o *abuseOptions, rows []abuseRow) string {
	server := "follower"
	if o.onLeader {
		server = "leader"
	}
	var b strings.Builder
	fmt.Fprintf(&b, `Each row is a new ensemble of three servers with default settings.
Apache ZooKeeper has a heap of 2 GB. One process floods the %s, and connects again if it must.
A quiet client in another process uses the same server, with a session or lease of %v. It starts
a read or a write of %d bytes every %v, also if earlier ones are not answered yet. Times are those
of %v, after %v of the same load. A request without an answer %v after the end counts as failed,
with the time that it has waited. A member has left if it began an election, or its process ended.

`, server, quietSession, dataSize, quietInterval, o.duration, o.duration/4, quietSession)
	b.WriteString("| Flood | Servers | Quiet p50 (ms) | Quiet p99 (ms) | Failed | Connection | " +
		"Session | A member left | Flood (requests/s) |\n" +
		"|---|---|---:|---:|---:|---|---|---|---:|\n")
	for i := range rows {
		b.WriteString(rows[i].String())
	}
	fmt.Fprintf(&b, "\nConnections of each flood: %d. On each of them:\n\n", o.connections)
	for i := range rows {
		if f := rows[i].flood; rows[i].system == "zebu" {
			fmt.Fprintf(&b, "- %s: %s, %s in flight.\n", f.title, f.method, formatCount(f.depth))
		}
	}
	return b.String()
}
