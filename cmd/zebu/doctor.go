package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/doctor"
	"zebu/internal/text/ui"
)

const doctorHelp = `Diagnose an ensemble of zebu or Apache ZooKeeper servers, before a migration or
after a failure. Each finding includes a recommended action.

The command checks versions, quorum, lag, elections, clocks, fsync times, disk
usage, limits, large nodes, nodes with many watchers, settings that differ between
the servers, Kafka's migration to KRaft, and whether ClickHouse is offered the
ClickHouse Keeper extensions (zebu.keeper). With --config, it also reports how zebu
would treat that zoo.cfg differently, and whether the ensemble is ready to migrate.

Findings of the checklist in docs/production.md, such as forceSync=no or an open ACL
of /, are notes. With --production, they are warnings.

The command opens a session on each server, and reads the sizes and ACLs of nodes
from one. It does not modify any node. It uses the four-letter words srvr, mntr
and conf. Clients and watched paths come from the AdminServers or the local socket:
run the command on a server's host as root, or pass the credentials of super with
--auth. It reports the checks that it had to skip.

` + serversHelp + `

Exit codes: 0 no findings, or only notes; 1 a problem or a warning; 2 invalid
command line.`

type doctorFlags struct {
	servers   serverFlags
	collector doctor.Collector
	output    outputFlag
}

func newDoctorCommand() *cobra.Command {
	var f doctorFlags
	cmd := &cobra.Command{
		Use:   "doctor [SERVER...]",
		Short: "Diagnose an ensemble and recommend fixes",
		Long:  doctorHelp,
		Example: `  zebu doctor --server zk1
  zebu doctor --config /etc/zookeeper/conf/zoo.cfg
  zebu doctor --server zk1 --auth @super.txt -o json`,
		Args: anyServers,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return usage(cmd, err)
			}
			t, err := f.servers.target(cmd, args)
			if err != nil {
				return err
			}
			return f.run(cmd, t)
		},
	}
	f.output.add(cmd, "text", "")
	cmd.Flags().IntVar(&f.collector.MaxNodes, "max-nodes", 100_000,
		"examine at most this many nodes; 0 skips the tree")
	cmd.Flags().BoolVar(&f.collector.Production, "production", false,
		"fail if the ensemble is not production-ready")
	f.servers.add(cmd, 5*time.Second)
	return cmd
}

func (f *doctorFlags) check() error {
	if f.collector.MaxNodes < 0 {
		return fmt.Errorf("--max-nodes %d: expected 0 or more", f.collector.MaxNodes)
	}
	return f.output.check()
}

func (f *doctorFlags) run(cmd *cobra.Command, t *connect.Target) error {
	progress := ui.NewTerminalProgress(cmd.ErrOrStderr())
	f.collector.Progress = func(nodes int) {
		progress.Show(func() string { return fmt.Sprintf("examined %d nodes", nodes) })
	}
	report := f.collector.Examine(cmd.Context(), t, f.servers.config.sources())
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
