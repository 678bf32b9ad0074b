package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/backups"
	"zebu/internal/sys/interrupt"
	"zebu/storage/backup"
	"zebu/storage/backup/s3"
)

const backupHelp = `Save the znodes, sessions and etcd keys of a running ensemble at one zxid. Each run
adds a backup to DIR. 'zebu restore' reads it.

On a server's host, root and the server's user need no configuration or password.
Other callers use the AdminServers. If a member fails, the command tries another.
SERVER arguments restrict it to those servers (default port 8080). Without SERVER or
--server, a new DIR must contain a slash, as in ./backups.

With --follow, the command also saves every committed transaction until it receives
SIGINT or SIGTERM, which enables point-in-time restore. It resumes the newest backup
in DIR if a server still has the log.

After quorum loss, the command prints a warning and backs up the server with the
highest zxid, including its entire log. If the other members are unresponsive, this
requires --survivor.

With --upload, the command copies the backups in DIR to object storage, and --keep
applies there too. A slow or unavailable store does not delay local backups.
` + storeHelp + `

` + serversHelp + `

Exit codes: 0 success, 1 error, 2 invalid command line.`

func newBackupCommand() *cobra.Command {
	var output outputFlag
	var servers serverFlags
	var job backup.Job
	var upload uploadFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "backup [SERVER...] DIR",
		Short: "Back up a running ensemble",
		Long:  backupHelp,
		Example: `  zebu backup /backup/zebu --server zk1 --auth @/etc/zebu/backup.auth
  zebu backup /backup/zebu --server zk1 --follow --keep 7
  zebu backup /backup/zebu --follow --keep 7 --upload s3://backups/zebu`,
		Args: func(cmd *cobra.Command, args []string) error {
			if err := checkBackupArgs(cmd, args, &job); err != nil {
				return usage(cmd, err)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := upload.parse(&job, cmd.Flags().Changed); err != nil {
				return usage(cmd, err)
			}
			last := len(args) - 1
			job.Path = args[last]
			servers.options.Only = servers.options.Only || last > 0
			t, err := servers.adminTarget(cmd, args[:last])
			if err != nil {
				return err
			}
			return output.run(cmd, func(ctx context.Context, out *backups.Output) error {
				newClient := t.BackupClient
				if job.Follow {
					newClient = t.FollowClient
				}
				if job.Client, err = newClient(ctx); err != nil {
					return err
				}
				switch {
				case dryRun && upload.Store != nil:
					return upload.Plan(ctx, &job, out)
				case dryRun:
					return backups.Plan(ctx, &job, out)
				case upload.Store != nil:
					return upload.Run(ctx, &job, out)
				case upload.MetricsAddr != "":
					return backups.SaveWithMetrics(ctx, &job, out, upload.MetricsAddr)
				}
				return backups.Save(ctx, &job, out)
			})
		},
	}
	flags := cmd.Flags()
	flags.BoolVarP(&job.Follow, "follow", "f", false, "continuously back up new transactions")
	flags.DurationVar(&job.SnapshotEvery, "snapshot-every", 24*time.Hour,
		"with --follow: interval between full backups; 0 disables them")
	flags.IntVar(&job.Keep, "keep", 0,
		"after a new backup, remove all but the newest `N` (default: keep all)")
	flags.BoolVarP(&dryRun, "dry-run", "n", false,
		"query the servers and print what --keep would remove, but write nothing")
	flags.BoolVar(&job.Survivor, "survivor", false,
		"after quorum loss, back up the most up-to-date server")
	upload.add(cmd)
	servers.add(cmd, adminTimeout)
	output.add(cmd, "text", perLine)
	return cmd
}

func checkBackupArgs(cmd *cobra.Command, args []string, job *backup.Job) error {
	if len(args) < 1 || args[len(args)-1] == "" {
		return errors.New("expected DIR")
	}
	dir := args[len(args)-1]
	namesServers := len(args) > 1 || cmd.Flags().Changed("server")
	switch {
	case s3.IsURL(dir):
		return errors.New("expected a local DIR; specify the store with --upload")
	case looksLikeServer(dir):
		return fmt.Errorf("the last argument must be a directory, but %q looks like a server", dir)
	case !namesServers && mayBeHost(dir):
		return fmt.Errorf("there is no directory %[1]q; if it is a server, add DIR after it, "+
			"and for a new directory write ./%[1]s", dir)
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

// looksLikeServer reports whether an argument is a URL, HOST:PORT, an IP address or a list.
func looksLikeServer(arg string) bool {
	if strings.ContainsAny(arg, `/\`) {
		return strings.Contains(arg, "://")
	}
	_, _, err := net.SplitHostPort(arg)
	return err == nil || net.ParseIP(arg) != nil || strings.Contains(arg, ",")
}

// mayBeHost reports whether an argument is a bare name that no file has.
func mayBeHost(arg string) bool {
	_, err := os.Lstat(arg)
	return !strings.ContainsAny(arg, `/\`) && errors.Is(err, fs.ErrNotExist)
}

// run calls work with a context that SIGINT and SIGTERM end. A later signal ends the process.
func (f *outputFlag) run(
	cmd *cobra.Command, work func(context.Context, *backups.Output) error,
) error {
	ctx, stop := interrupt.Once(cmd.Context(), interrupt.Stop)
	defer stop()
	out := backups.NewOutput(f.results(cmd), cmd.ErrOrStderr())
	defer out.Close()
	err := work(ctx, out)
	if ctx.Err() != nil && (errors.Is(err, context.Cause(ctx)) || errors.Is(err, ctx.Err())) {
		return fmt.Errorf("the %s was interrupted", cmd.Name())
	}
	return err
}
