package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/data/backup"
)

const backupHelp = `Save the znodes, sessions and etcd keys of a running ensemble at one zxid. Each run
adds a backup to DIR. 'zebu restore' reads it.

SERVER is the AdminServer of a zebu server: [https://]HOST[:PORT], by default on port
8080. Name all members, so that the backup succeeds if one fails.

With --follow, the command also saves every committed transaction until it gets SIGINT
or SIGTERM. Then any moment can be restored. It continues the newest backup in DIR if
a server still has the log.

If the majority is down, the command warns and saves the server with the highest zxid,
with all that its log has. If the other members do not answer at all, that needs
--survivor.

Exit codes: 0 success, 1 error, 2 invalid command line.`

func newBackupCommand() *cobra.Command {
	var access backupAccessFlags
	var job backup.Job
	cmd := &cobra.Command{
		Use:   "backup SERVER... DIR",
		Short: "Back up a running ensemble",
		Long:  backupHelp,
		Example: `  zebu backup zk1 zk2 zk3 /backup/zebu --auth @/etc/zebu/backup.auth
  zebu backup zk1 zk2 zk3 /backup/zebu --follow --keep 7`,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := checkBackupArgs(cmd, args, &job)
			if err == nil {
				job.Path = args[len(args)-1]
				job.Client, err = access.client(args[:len(args)-1])
			}
			if err != nil {
				return &exitError{exitInvalid, usageError{cmd, err}}
			}
			return runUntilInterrupt(cmd, func(ctx context.Context, out *backupOutput) error {
				return runBackup(ctx, &job, out)
			})
		},
	}
	flags := cmd.Flags()
	flags.BoolVarP(&job.Follow, "follow", "f", false, "also save all later transactions")
	flags.DurationVar(&job.SnapshotEvery, "snapshot-every", 24*time.Hour,
		"with --follow: begin a new backup after this time; 0 for never")
	flags.IntVar(&job.Keep, "keep", 0, "after a new backup, remove all but the newest `N` (default: keep all)")
	flags.BoolVar(&job.Survivor, "survivor", false,
		"if no server has a leader, save the newest one")
	access.add(cmd)
	return cmd
}

func checkBackupArgs(cmd *cobra.Command, args []string, job *backup.Job) error {
	if len(args) < 2 || args[len(args)-1] == "" {
		return errors.New("expected SERVER... DIR")
	}
	dir := args[len(args)-1]
	_, _, notAddress := net.SplitHostPort(dir)
	switch {
	case strings.Contains(dir, "://"), notAddress == nil && !strings.ContainsAny(dir, `/\`):
		return fmt.Errorf("the last argument must be a directory, but %q looks like a server", dir)
	case job.Survivor && job.Follow:
		return errors.New("--survivor and --follow cannot be combined")
	case job.Keep < 0:
		return errors.New("--keep: expected 1 or more, or 0 for all")
	case job.SnapshotEvery != 0 && job.SnapshotEvery < time.Second:
		return errors.New("--snapshot-every: expected 1s or more, or 0 for never")
	case cmd.Flags().Changed("snapshot-every") && !job.Follow:
		return errors.New("--snapshot-every needs --follow")
	}
	return nil
}

// runUntilInterrupt calls run with a context that SIGINT and SIGTERM end. A second signal ends the
// process.
func runUntilInterrupt(cmd *cobra.Command, run func(context.Context, *backupOutput) error) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	context.AfterFunc(ctx, stop)
	out := newBackupOutput(cmd)
	defer out.line.clear()
	err := run(ctx, out)
	if ctx.Err() != nil && (errors.Is(err, context.Cause(ctx)) || errors.Is(err, ctx.Err())) {
		return fmt.Errorf("the %s was interrupted", cmd.Name())
	}
	return err
}

func runBackup(ctx context.Context, job *backup.Job, out *backupOutput) error {
	following := ""
	job.Progress = out.progress
	job.Warn = func(err error) {
		following = ""
		out.warnf("%v", err)
	}
	job.Saved = func(b *backup.Backup) {
		out.printf("Saved the state at zxid %v in %s (%s).\n", b.First.Zxid, b.Path, bytesText(b.Size()))
	}
	job.LogSynced = func(b *backup.Backup, server string) {
		if server != following {
			following = server
			out.printf("Following the log of %s at zxid %v.\n", server, b.Last.Zxid)
		}
		out.line.show(func() string {
			return fmt.Sprintf("Saved %d transactions up to zxid %v (%s)", b.Txns, b.Last.Zxid,
				bytesText(b.Log.Size))
		})
	}
	b, err := job.Run(ctx)
	if err == nil && job.Follow {
		out.printf("The backup ends at zxid %v, %s.\n", b.Last.Zxid, backup.FormatTime(b.Last.Time))
	}
	return err
}
