package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"zebu/internal/text/terminal"
	"zebu/internal/text/userinput"
	"zebu/storage/dump"
)

func newSnapshotCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: "Inspect snapshot files (to take one, use 'zebu backup')",
		Long: `Print, check and compare the snapshots of zebu and of Apache ZooKeeper. Snapshots
are the files snapshot.<zxid> in version-2 of the dataDir, with .gz or .snappy at
the end if they are compressed. The commands only read files, so the server may be
running. To save the state of a running ensemble, use 'zebu backup'.`,
	}
	cmd.AddCommand(newSnapshotDumpCommand(), newSnapshotVerifyCommand(), newSnapshotStatsCommand(),
		newSnapshotSummaryCommand(), newSnapshotCompareCommand())
	return cmd
}

func newSnapshotDumpCommand() *cobra.Command {
	var f dumpFlags
	cmd := &cobra.Command{
		Use:   "dump FILE",
		Short: "Print the sessions, ACLs, nodes and digest of a snapshot",
		Example: `  zebu snapshot dump /var/lib/zookeeper/version-2/snapshot.1c
  zebu snapshot dump --data snapshot.1c.gz | grep ' /config'
  zebu snapshot dump -o json snapshot.1c | jq -r 'select(.size > 100000) | .path'`,
		Args: oneFile,
	}
	f.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		format, err := f.format()
		if err != nil {
			return err
		}
		return dump.Snapshot(terminal.Writer(cmd.OutOrStdout()), args[0], format)
	}
	return cmd
}

func newSnapshotVerifyCommand() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "verify FILE...",
		Short: "Check snapshots for corruption",
		Long: `Check the checksums of snapshots, decode them completely, and compare the zxid in
the file name with the content.

Exit codes: 0 no corruption, 1 a snapshot is corrupt or misnamed.`,
		Example: `  zebu snapshot verify /var/lib/zookeeper/version-2/snapshot.*`,
		Args:    atLeastOneFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			return dump.VerifySnapshots(output.results(cmd), args)
		},
	}
	output.add(cmd, "text", perLine)
	return cmd
}

func newSnapshotStatsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stats FILE...",
		Short: "Print the node and byte counts of snapshots",
		Long: `Count the nodes, ephemerals, sessions, ACLs and bytes in a snapshot, and the nodes
and bytes below each child of the root. With several files, the file name comes
first, in JSON as "file".`,
		Example: `  zebu snapshot stats /var/lib/zookeeper/version-2/snapshot.1c
  zebu snapshot stats -o json /var/lib/zookeeper/version-2/snapshot.* | jq -r '[.file, .nodes] | @tsv'`,
		Args: atLeastOneFile,
	}
	var output outputFlag
	output.add(cmd, "text", " (one object per line)")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := output.check(); err != nil {
			return err
		}
		return dump.SnapshotStats(terminal.Writer(cmd.OutOrStdout()), args, output.json())
	}
	return cmd
}

func newSnapshotSummaryCommand() *cobra.Command {
	var output outputFlag
	depth := 0
	cmd := &cobra.Command{
		Use:   "summary FILE [PATH]",
		Short: "Print the size of each subtree of a snapshot",
		Long: `Print the number of nodes and bytes of data below each node that has children,
starting with PATH. The output is that of ZooKeeper's
zkSnapshotRecursiveSummaryToolkit.sh, sorted by name.`,
		Example: `  zebu snapshot summary /var/lib/zookeeper/version-2/snapshot.1c / --depth 2`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || len(args) > 2 {
				return usage(cmd, errors.New("expected FILE [PATH]"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if depth < 0 {
				return usage(cmd, errors.New("--depth must not be negative"))
			}
			path := "/"
			if len(args) == 2 {
				path = userinput.Path(args[1])
				warnOfChroot(cmd)
			}
			return dump.SnapshotSummary(output.results(cmd), args[0], path, depth)
		},
	}
	cmd.Flags().IntVar(&depth, "depth", 0, "number of levels below PATH to print; 0 prints all")
	output.add(cmd, "text", perLine)
	return cmd
}

func newSnapshotCompareCommand() *cobra.Command {
	var output outputFlag
	var bytes int64
	var nodes int
	cmd := &cobra.Command{
		Use:   "compare LEFT RIGHT",
		Short: "Print the differences between two snapshots",
		Long: `Print the nodes that exist in only one snapshot, the nodes whose data differs, and
the nodes whose subtrees differ in size. With --bytes or --nodes, print only larger
differences.`,
		Example: `  zebu snapshot compare snapshot.1c snapshot.2a0
  zebu snapshot compare snapshot.1c snapshot.2a0 --bytes 100000 --nodes 1000   # only large changes`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return usage(cmd, fmt.Errorf("expected two files, got %d", len(args)))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			w := output.results(cmd)
			return dump.CompareSnapshots(w, args[0], args[1], bytes, nodes)
		},
	}
	cmd.Flags().Int64VarP(&bytes, "bytes", "b", 0,
		"omit differences of at most this many bytes, if --nodes omits them too")
	acceptSize(cmd, "bytes")
	cmd.Flags().IntVarP(&nodes, "nodes", "n", 0,
		"omit differences of at most this many nodes, if --bytes omits them too")
	output.add(cmd, "text", perLine)
	return cmd
}
