package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/backups"
	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/text/userinput"
	"zebu/proto"
	"zebu/storage/backup"
	"zebu/storage/backup/s3"
)

const restoreHelp = `Create the data directory of a new server from the backups in DIR. The latest
state is restored, unless --time or --zxid selects another. The directory is the
dataDir of --config, or else ./zebu-data. If a server has used it, stop that server
and add --replace, which retains the old files. The command checks the backup before
it writes anything, and without --path it never changes a running ensemble.

Clients hang if zxids or etcd revisions go backwards, so the new ensemble must start
above any value that clients may have seen. Specify that bound in one of three ways:

  --old SERVER                       query the old ensemble, and report the differences
  --seen-epoch N --seen-revision N   set explicit upper bounds
  --new-clients                      no client of the old ensemble will connect

All sessions and etcd leases end, so that clients reacquire their locks. They are
kept with --new-clients, or with --end-sessions=false.

For an ensemble, run the command for every member before you start any. It prints
the flags that restore the same state on the other members.

With --path, restore one subtree or etcd prefix into a running ensemble instead. DIR
can then also be the data directory of a server, which may be running. The command
creates missing nodes with their ACLs. It lists the nodes that differ, but does not
change or delete them unless you add --overwrite or --delete. It omits ephemeral
nodes and keys with a lease. If it was interrupted, run it again. For etcd keys,
specify the servers with --to etcd://SERVERS. See docs/restore.md.

DIR can also be s3://BUCKET/PREFIX, as in 'zebu backup --upload'.
` + storeHelp + `

` + serversHelp + `

Exit codes: 0 success, 1 error, 2 invalid command line or configuration. With --path
also 3 path not found in that state, 6 no server can be reached, 130 interrupted.`

// restoreFlags are the flags of 'zebu restore'.
type restoreFlags struct {
	job        backups.Restore
	servers    serverFlags
	zxid, time string
	source     backups.Source
	store      s3.Options
	dataDir    string
	old        []string
	subtree    pathFlags
}

func newRestoreCommand() *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "restore DIR",
		Short: "Restore a server's data directory, or one subtree, from a backup",
		Long:  restoreHelp,
		Example: `  zebu restore /backup/zebu --list
  zebu restore s3://backups/zebu --identity backup.key --verify
  zebu restore /backup/zebu --time 2h --old zk1 --dry-run
  zebu restore /backup/zebu --time 24h --new-clients --config test/zoo.cfg
  zebu restore /backup/zebu --time 2h --path /app/queues --server zk1 --dry-run
  zebu restore /backup/zebu --time 2h --path /app/config --to etcd://zk1,zk2,zk3`,
		Args: arguments(1, 1, "DIR"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.parseSource(args[0], cmd.Flags().Changed); err != nil {
				return usage(cmd, err)
			}
			if slices.ContainsFunc(onlyForPath, cmd.Flags().Changed) {
				return f.runPath(cmd, args)
			}
			if err := f.parse(args[0], cmd.Flags().Changed); err != nil {
				return usage(cmd, err)
			}
			return f.run(cmd)
		},
	}
	f.add(cmd)
	return cmd
}

func (f *restoreFlags) run(cmd *cobra.Command) (err error) {
	config := f.servers.config
	var old *connect.Target
	if f.hasOld() {
		f.servers.config = configFlags{} // it is that of the new server
		if old, err = f.servers.adminTarget(cmd, f.old); err != nil {
			return err
		}
	}
	if f.dataDir != "" {
		f.job.Config, err = backups.NewEtcdDir(f.dataDir)
	} else if !f.job.Verify {
		f.job.Config, err = config.load(cmd, nil)
	}
	if err != nil {
		return err
	}
	return f.subtree.output.run(cmd, func(ctx context.Context, out *backups.Output) error {
		if old != nil {
			if f.job.Old, err = old.BackupClient(ctx); err != nil {
				return fmt.Errorf("--old: %w", err)
			}
		}
		return f.job.Run(ctx, &f.source, out)
	})
}

// hasOld reports whether the flags name the old ensemble. Without --path, --server does that too.
func (f *restoreFlags) hasOld() bool { return len(f.old)+len(f.servers.options.Servers) > 0 }

func (f *restoreFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&f.job.List, "list", false, "list the times and zxids that can be restored")
	flags.BoolVarP(&f.job.DryRun, "dry-run", "n", false,
		"check the backup and report, but create nothing")
	flags.BoolVar(&f.job.Replace, "replace", false,
		"replace the data of a stopped server, and retain its old files")
	flags.StringVar(&f.zxid, "zxid", "", "restore the state after the transaction with this `ZXID`")
	flags.StringVar(&f.time, "time", "",
		"restore the state at this `TIME`: 2026-03-01T14:30:00Z, or an age such as 90m")
	flags.StringSliceVar(&f.old, "old", nil,
		"`SERVER` of the old ensemble; the default port is 8080")
	flags.Int64Var((*int64)(&f.job.Seen.Epoch), "seen-epoch", 0,
		"clients have seen no epoch above `N`")
	flags.Int64Var(&f.job.Seen.Revision, "seen-revision", 0,
		"clients have seen no etcd revision above `N`")
	flags.BoolVar(&f.job.NewClients, "new-clients", false,
		"no client of the old ensemble will connect")
	flags.BoolVar(&f.job.EndSessions, "end-sessions", false,
		"terminate all sessions and leases (default true, unless --new-clients)")
	flags.UintVar(&f.job.Limit, "limit", 10,
		"print up to `N` names per kind of difference; 0 for all")
	flags.BoolVar(&f.job.Verify, "verify", false,
		"test the restore in a temporary directory, then remove it")
	flags.StringVar(&f.dataDir, "data-dir", "",
		"instead of --config: the new data `DIR` of a 'zebu etcd' member")
	flags.StringVar(&f.store.IdentityFile, "identity", "",
		"age private key `FILE` for an encrypted backup")
	addStoreFlags(cmd, &f.store)
	f.servers.add(cmd, adminTimeout)
	f.subtree.add(cmd)
	flags.Lookup("config").Usage = "zoo.cfg of the new server; with --path, of a running one"
}

func (f *restoreFlags) parseSource(dir string, given func(flag string) bool) (err error) {
	f.source = backups.Source{Path: dir, TimeText: f.time, Through: &f.subtree.restore.DeletedUntil}
	if !s3.IsURL(dir) {
		return refuseFlags(given, "needs s3://BUCKET/PREFIX",
			"identity", "s3-endpoint", "s3-cloud-role", "s3-virtual-hosted")
	}
	f.source.Store, err = s3.Open(dir, f.store)
	return errors.Join(err, refuseFlags(given, "needs a data directory", "log-dir"))
}

func (f *restoreFlags) parse(dir string, given func(flag string) bool) error {
	if err := f.parseTarget(dir, given); err != nil {
		return err
	}
	f.job.HasSeenEpoch, f.job.HasSeenRevision = given("seen-epoch"), given("seen-revision")
	if !given("end-sessions") {
		f.job.EndSessions = !f.job.NewClients
	}
	limits, old := given("seen-epoch"), f.hasOld()
	switch {
	case f.job.Verify:
		return refuseFlags(given, "and --verify cannot be combined", "list", "dry-run", "replace",
			"config", "data-dir", "old", "server", "seen-epoch", "seen-revision", "end-sessions")
	case given("data-dir") && (f.dataDir == "" || given("config") || f.job.Replace):
		return errors.New("--data-dir: expected a new directory, without --config and --replace")
	case given("seen-revision") && !limits:
		return errors.New("--seen-revision needs --seen-epoch")
	case limits && old, f.job.NewClients && (limits || old):
		return errors.New("use only one of --old, --seen-epoch and --new-clients")
	case !limits && !old && !f.job.NewClients && !f.job.List && !f.job.DryRun:
		return errors.New("the backup does not show which zxids and revisions clients have seen " +
			"since: use --old, --seen-epoch or --new-clients")
	}
	return nil
}

// parseTarget parses the flags that select the state.
func (f *restoreFlags) parseTarget(dir string, given func(flag string) bool) error {
	switch {
	case given("zxid") && given("time"):
		return errors.New("--zxid and --time cannot be combined")
	case given("zxid"):
		z, err := userinput.ID(f.zxid)
		if err != nil {
			return fmt.Errorf("--zxid %q: %w", f.zxid, err)
		}
		f.job.Target.Zxid = new(proto.Zxid(z))
	case given("time"):
		t, err := parseExactTime("--time", f.time)
		f.job.Target.Time = &t
		if d, err := backup.Open(dir); err == nil { // it may be a data directory or a store
			backups.UseTimeOfBackup(&f.job.Target, d, f.time)
		}
		return err
	}
	return nil
}
