package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/tool/connect"
	"zebu/internal/tool/doctor"
	"zebu/internal/tool/ui"
)

const doctorHelp = `Examine an ensemble of zebu or Apache ZooKeeper servers, before a migration or after
a failure. Each finding says what to do about it.

The command checks versions, quorum, lag, elections, clocks, fsync times, disk usage,
limits, large nodes, nodes with many watchers, settings that differ between the
servers, AdminServers that are open to other machines, Kafka's migration to KRaft, and
whether ClickHouse gets the extensions of ClickHouse Keeper (zebu.keeper).
With --config, it also says what zebu would do differently with that zoo.cfg.

Name all servers, as for 'zebu status'. The command opens a session on each, and reads
the sizes and ACLs of nodes from one. It changes no node. It uses the four-letter
words srvr, mntr, conf, cons and wchp, and reports the checks that it had to skip.

Exit codes: 0 there are no findings, or only notes; 1 there is a problem or a warning;
2 invalid command line.`

type doctorFlags struct {
	connectFlags
	collector doctor.Collector
	output    outputFlag
	auth      []string
}

func newDoctorCommand() *cobra.Command {
	var f doctorFlags
	cmd := &cobra.Command{
		Use:   "doctor [HOST:PORT…]",
		Short: "Examine an ensemble and say what to do about each finding",
		Long:  doctorHelp,
		Example: `  zebu doctor zk1 zk2 zk3
  zebu doctor zk1,zk2,zk3 --config /etc/zookeeper/conf/zoo.cfg
  zebu doctor zk1,zk2,zk3 --auth @super.txt -o json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			q, err := f.query(args, f.collector.Timeout)
			if err == nil {
				err = f.parse()
			}
			if err != nil {
				return usage(cmd, err)
			}
			return f.run(cmd, q.Servers)
		},
	}
	flags := cmd.Flags()
	f.output.add(cmd, "text", "")
	flags.DurationVar(&f.collector.Timeout, "timeout", 5*time.Second, "timeout for each request")
	flags.IntVar(&f.collector.MaxNodes, "max-nodes", 100_000,
		"examine at most this many nodes; 0 skips the tree")
	flags.StringArrayVar(&f.auth, "auth", nil,
		"identity for reading nodes, as `SCHEME:CREDENTIALS` or @FILE; repeatable")
	f.add(cmd)
	return cmd
}

func (f *doctorFlags) parse() error {
	if err := f.output.check(); err != nil {
		return err
	}
	switch {
	case f.collector.Timeout <= 0:
		return fmt.Errorf("--timeout %v: expected a time above 0", f.collector.Timeout)
	case f.collector.MaxNodes < 0:
		return fmt.Errorf("--max-nodes %d: expected 0 or more", f.collector.MaxNodes)
	}
	auths, err := connect.ParseAuths(f.auth)
	if err != nil {
		return fmt.Errorf("--auth: %w", err)
	}
	f.collector.Auth = auths
	return nil
}

func (f *doctorFlags) run(cmd *cobra.Command, servers connect.Servers) error {
	progress := ui.NewTerminalProgress(cmd.ErrOrStderr())
	f.collector.Progress = func(nodes int) {
		progress.Show(func() string { return fmt.Sprintf("examined %d nodes", nodes) })
	}
	report := f.collector.Examine(cmd.Context(), servers, f.server.sources())
	progress.Clear()
	write := report.WriteText
	if f.output.json() {
		write = report.WriteJSON
	}
	if err := write(cmd.OutOrStdout()); err != nil {
		return err
	}
	return report.Err()
}
