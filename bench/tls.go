package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"
)

// tlsLimit is the time limit for the whole comparison.
const tlsLimit = 10 * time.Minute

var tlsPhases = []phase{{name: "get", mix: "get"}, {name: "set", mix: "set"}}

var tlsParts = []string{"load", "reconnects"}

func tlsCommand() *cobra.Command {
	c := new(comparison)
	cmd := c.newCommand("tls", "Compare zebu with Apache ZooKeeper over TLS", c.compareTLS)
	c.addTo(cmd)
	fl := cmd.Flags()
	fl.StringSliceVar(&c.servers, "servers", []string{"zebu", "apache"}, "servers to measure")
	fl.StringSliceVar(&c.only, "only", tlsParts, "scenarios to run")
	fl.BoolVar(&c.quick, "quick", false, quickUsage)
	fl.StringVar(&c.profiles, "profile", "", "directory for a CPU profile of zebu under each load")
	return cmd
}

func (c *comparison) compareTLS(ctx context.Context) error {
	if slices.Contains(c.servers, "echo") {
		return errors.New("--servers: echo has no TLS")
	}
	if err := c.prepare(ctx, tlsParts); err != nil {
		return err
	}
	setup, err := newTLSSetup(c.tempDir)
	if err != nil {
		return err
	}
	var trials []runnable
	if c.wants("load") {
		trials = append(trials, c.phasesTrial(systemsOf(1, c.kinds...), tlsPhases, setup))
	}
	if c.wants("reconnects") {
		run := func(ctx context.Context, in *instance) error {
			return c.tlsReconnects(ctx, in, setup)
		}
		trials = append(trials, c.scenario("reconnects", ensembleSize, 0, run))
	}
	return c.run(ctx, benchmark{
		title:  "ZooKeeper API with TLS",
		limit:  tlsLimit,
		trials: trials,
		body:   []block{prose(tlsMethod, formatCount(c.size.sessions)), apacheTable(tlsRows)},
	})
}

var tlsRows = append(loadRows("get", "set"),
	row{"handshakes with a new session", perSecond, lastOf("sessions per second")},
	row{"CPU of the three servers per handshake", "µs", lastOf("CPU per session")},
	row{"all clients served after the leader is killed", "s",
		lastOf("seconds until all are served")},
)

const tlsMethod = `The loads of "compare", over TLS 1.3 with X25519, mutual ECDSA P-256 certificates and no
resumption. ZooKeeper uses Netty and the JDK's TLS.

Then %s clients open sessions on three servers (500 concurrent handshakes, plaintext quorum
links), and the leader is killed. A client is served once it has synced, or resumed its session and
read a node. It retries within a second. Times include the clients' side of the handshakes.
`
