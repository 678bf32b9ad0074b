package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
)

// tlsLimit is the time limit for the whole comparison.
const tlsLimit = 10 * time.Minute

var tlsPhases = []phase{{name: "get", mix: "get"}, {name: "set", mix: "set"}}

func tlsCommand() *cobra.Command {
	var f compareFlags
	cmd := &cobra.Command{
		Use:   "tls",
		Short: "Compare zebu with Apache ZooKeeper over TLS",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return f.compareTLS(cmd) },
	}
	f.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&f.servers, "servers", []string{"zebu", "apache"}, "servers to measure")
	fl.StringSliceVar(&f.only, "only", []string{"load", "reconnects"}, "scenarios to run")
	fl.BoolVar(&f.quick, "quick", false, quickUsage)
	fl.StringVar(&f.profile, "profile", "", "directory for a CPU profile of zebu under each load")
	return cmd
}

func (f *compareFlags) compareTLS(cmd *cobra.Command) error {
	if slices.Contains(f.servers, "echo") {
		return errors.New("--servers: echo has no TLS")
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), tlsLimit)
	defer cancel()
	c, err := f.prepare(ctx)
	if err != nil {
		return err
	}
	defer os.RemoveAll(c.dir)
	c.progress = cmd.ErrOrStderr()
	setup, err := newTLSSetup(c.dir)
	if err != nil {
		return err
	}
	if slices.Contains(f.only, "load") {
		err = c.tlsLoads(ctx, setup)
	}
	if err == nil && slices.Contains(f.only, "reconnects") {
		err = c.each(ctx, "reconnects", func(m *serverKind, dir string) error {
			return c.tlsReconnects(ctx, setup, m, dir)
		})
	}
	if err != nil {
		return err
	}
	return publishText(cmd.OutOrStdout(), c.tlsReport(), f.out)
}

// tlsLoads measures standalone servers. They take turns.
func (c *comparison) tlsLoads(ctx context.Context, setup *tlsSetup) error {
	var servers []*loadServer
	for _, m := range c.kinds {
		addr, lines, err := setup.securePort()
		if err != nil {
			return err
		}
		opt := options{lines: lines, pprof: c.profiles != "" && m.name == "zebu"}
		s := new(loadServer)
		if s.server, err = m.start(ctx, filepath.Join(c.dir, m.name), opt); err != nil {
			return err
		}
		defer s.close()
		clients, err := setup.dialPool(ctx, []string{addr}, connections)
		if err == nil {
			s.many = &tree{pool: clients, space: new(space), dataSize: dataSize}
			err = c.prepareTLSLoads(ctx, s.many)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		servers = append(servers, s)
	}
	for round := range c.size.rounds {
		for _, p := range tlsPhases {
			for _, s := range servers {
				if err := c.phase(ctx, s, p, round); err != nil {
					return fmt.Errorf("%s, %s: %w", s.kind.name, p.name, err)
				}
			}
		}
	}
	return nil
}

// prepareTLSLoads creates the nodes and runs each load once.
func (c *comparison) prepareTLSLoads(ctx context.Context, t *tree) error {
	if err := t.conns[0].makeNode(root); err != nil {
		return err
	}
	if _, err := t.fill(ctx, c.size.keys); err != nil {
		return err
	}
	run := Run{Depth: depth, Duration: c.size.warmUp}
	for _, p := range tlsPhases {
		if _, err := t.mixed(ctx, mustMix(p.mix), run); err != nil {
			return err
		}
	}
	return nil
}

var tlsRows = append(loadRows("get", "set"),
	comparisonRow{"handshakes with a new session", perSecond, ofValue("sessions per second")},
	comparisonRow{"CPU of the three servers for each", "µs", ofValue("CPU per session")},
	comparisonRow{"all clients served after the leader is killed", "s",
		ofValue("seconds until all are served")},
)

const tlsMethod = `TLS 1.3 with X25519, and ECDSA P-256 certificates on both sides. No TLS session is resumed. Apache
uses Netty and the TLS of the JDK. Gets and sets are the loads of one server.

For the handshakes, %s clients open sessions on three servers, which allow 500 handshakes at a
time and whose own links are in plain text. Then the leader is killed. A client is served when its
sync is answered, or when it has resumed its session and read a node. It waits for up to a second
after a failed attempt. The times include the clients' side of the handshakes.
`

// tlsReport returns the results as Markdown.
func (c *comparison) tlsReport() string {
	b := newSection("ZooKeeper API with TLS", "tls", c.dir)
	fmt.Fprintf(b, tlsMethod, formatCount(c.size.sessions))
	c.reportRows(b, "Apache", tlsRows)
	c.reportNotes(b)
	return b.String()
}
