package main

import (
	"github.com/spf13/cobra"

	"zebu/internal/text/terminal"
	"zebu/storage/dump"
	"zebu/storage/timetravel"
)

func newTxnlogCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "txnlog",
		Short: "Print and check transaction logs",
		Long: `Print and check the transaction logs of zebu and of Apache ZooKeeper. Logs are the
files log.<zxid> in version-2 of the dataLogDir. The commands only read files, so
the server may be running.`,
	}
	cmd.AddCommand(newTxnlogDumpCommand(), newTxnlogVerifyCommand())
	return cmd
}

func newTxnlogDumpCommand() *cobra.Command {
	var f dumpFlags
	var times timeFlags
	only := timetravel.Selection{Below: true}
	cmd := &cobra.Command{
		Use:   "dump FILE|DIR...",
		Short: "Print the transactions in log files",
		Long: `Print one transaction per line: zxid, time, session, the client's request number
(cxid), operation, path, size of the data, and the digest of the tree after it. The
operations of a multi follow, indented.

A FILE is a server or backup log. A DIR is a data directory or a backup directory:
all its transactions are printed in order, with a line for each gap. --path selects
the transactions that refer to a path or key. 'zebu history' also finds indirect
changes.

For an etcd transaction, print "etcd", the request and its key, and the operations
of both branches of a txn. The log does not show whether the request had an effect,
because that is decided when it is applied. The session identifies the server that
received the request.`,
		Example: `  zebu txnlog dump /var/lib/zookeeper/version-2/log.1
  zebu txnlog dump --data log.1 | grep /config
  zebu txnlog dump /var/lib/zookeeper --path /config --since 2h
  zebu txnlog dump -o json log.* | jq 'select(.session == "0x100000000000001")'`,
		Args: atLeastOneFile,
	}
	f.add(cmd)
	times.add(cmd)
	cmd.Flags().StringVar(&only.Path, "path", "",
		"print only transactions that refer to this path or key, or one below it")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		format, err := f.format()
		if err != nil {
			return err
		}
		if err := times.parse(&only); err != nil {
			return usage(cmd, err)
		}
		if only.Path != "" {
			warnOfChroot(cmd)
		}
		return dump.Logs(cmd.Context(), terminal.Writer(cmd.OutOrStdout()), args, format, only)
	}
	return cmd
}

func newTxnlogVerifyCommand() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "verify FILE...",
		Short: "Check log files for corruption and gaps",
		Long: `Check the checksum of every transaction, and that no zxid is missing within a file
or between two files. An incomplete transaction at the end of a file is reported,
but it is not an error: a crash can cause it. The command does not read snapshots,
so it also reports the harmless gap that a snapshot from the leader leaves between
files.

Exit codes: 0 no corruption, 1 corruption or a gap.`,
		Example: `  zebu txnlog verify /var/lib/zookeeper/version-2/log.*`,
		Args:    atLeastOneFile,
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return dump.VerifyLogs(output.results(cmd), args)
	}
	output.add(cmd, "text", perLine)
	return cmd
}
