package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/conf"
	"zebu/internal/data/backup"
	"zebu/proto"
	"zebu/server"
)

const restoreHelp = `Create the data directory of a new server from the backups in DIR. It gets the last
state, or that of --time or --zxid. The dataDir of --config must not contain
version-2. Without --config, it is ./zebu-data. The command checks the backup before
it writes anything, and never changes a running ensemble.

Clients hang if zxids or etcd revisions go back. So the new ensemble starts above all
that clients may have seen. Say what that is in one of three ways:

  --old SERVER,...                   ask the old ensemble, and report the differences
  --seen-epoch N --seen-revision N   give upper limits
  --new-clients                      no client of the old ensemble will connect

For an ensemble, run the command for every member before you start one. It prints the
flags that give the other members the same state.

Exit codes: 0 success, 1 error, 2 invalid command line or configuration.`

// restoreFlags are the flags of zebu restore.
type restoreFlags struct {
	config     configFlags
	access     backupAccessFlags
	zxid, time string
	old        []string
	seen       backup.Seen
	limit      uint

	list, dryRun, newClients, endSessions bool
}

// restoreRun is one run of zebu restore.
type restoreRun struct {
	restoreFlags
	given  func(flag string) bool
	target backup.Target
	client *backup.Client // of the old ensemble; nil without --old
	cfg    *conf.Config
	out    *backupOutput
}

func newRestoreCommand() *cobra.Command {
	var r restoreRun
	cmd := &cobra.Command{
		Use:   "restore DIR",
		Short: "Create a server's data directory from a backup",
		Long:  restoreHelp,
		Example: `  zebu restore /backup/zebu --list
  zebu restore /backup/zebu --time 2h --old zk1,zk2,zk3 --dry-run
  zebu restore /backup/zebu --time 24h --new-clients --config test/zoo.cfg`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			r.given = cmd.Flags().Changed
			if err := r.parse(args); err != nil {
				return &exitError{exitInvalid, usageError{cmd, err}}
			}
			if r.cfg, err = r.config.load(cmd, nil); err != nil {
				return err
			}
			return runUntilInterrupt(cmd, func(ctx context.Context, out *backupOutput) error {
				r.out = out
				return r.run(ctx, args[0])
			})
		},
	}
	r.add(cmd)
	return cmd
}

func (f *restoreFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&f.list, "list", false, "list the times and zxids that can be restored")
	flags.BoolVarP(&f.dryRun, "dry-run", "n", false, "check the backup and report, but create nothing")
	flags.StringVar(&f.zxid, "zxid", "", "restore the state after the transaction with this `ZXID`")
	flags.StringVar(&f.time, "time", "",
		"restore the state at this `TIME`: 2026-03-01T14:30:00Z, or 90m for that long ago")
	flags.StringSliceVar(&f.old, "old", nil, "AdminServers of the old ensemble: `SERVER,...`")
	flags.Int64Var((*int64)(&f.seen.Epoch), "seen-epoch", 0, "clients have seen no epoch above `N`")
	flags.Int64Var(&f.seen.Revision, "seen-revision", 0, "clients have seen no etcd revision above `N`")
	flags.BoolVar(&f.newClients, "new-clients", false, "no client of the old ensemble will connect")
	flags.BoolVar(&f.endSessions, "end-sessions", false,
		"end all sessions and leases, so that clients take their locks again")
	flags.UintVar(&f.limit, "limit", 10, "print up to `N` names for each kind of difference; 0 for all")
	f.access.add(cmd)
	f.config.add(cmd)
	flags.Lookup("config").Usage = "zoo.cfg of the new server"
}

func (r *restoreRun) parse(args []string) (err error) {
	limits, old := r.given("seen-epoch"), len(r.old) > 0
	switch {
	case len(args) != 1 || args[0] == "":
		return errors.New("expected DIR")
	case r.given("zxid") && r.given("time"):
		return errors.New("--zxid and --time cannot be combined")
	case r.given("seen-revision") && !limits:
		return errors.New("--seen-revision needs --seen-epoch")
	case limits && old, r.newClients && (limits || old):
		return errors.New("use only one of --old, --seen-epoch and --new-clients")
	case !limits && !old && !r.newClients && !r.list && !r.dryRun:
		return errors.New("the backup does not show which zxids and revisions clients have seen " +
			"since: use --old, --seen-epoch or --new-clients")
	case r.given("zxid"):
		digits, isHex := strings.CutPrefix(r.zxid, "0x")
		z, err := strconv.ParseUint(digits, 16, 63)
		if err != nil || !isHex {
			return fmt.Errorf("--zxid %q: expected a number such as 0x30000001f", r.zxid)
		}
		r.target.Zxid = new(proto.Zxid(z))
	case r.given("time"):
		if r.target.Time, err = parseRestoreTime(r.time); err != nil {
			return err
		}
	}
	if old {
		r.client, err = r.access.client(r.old)
	}
	return err
}

// parseRestoreTime requires a time zone, because the members of an ensemble may have different
// ones.
func parseRestoreTime(text string) (*time.Time, error) {
	if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		return new(time.Now().Add(-ago)), nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return nil, fmt.Errorf("--time %q: expected a time with its zone, such as "+
			"2026-03-01T14:30:00Z or 2026-03-01T15:30:00+01:00, or a duration such as 90m", text)
	}
	return &t, nil
}

func (r *restoreRun) run(ctx context.Context, path string) (err error) {
	dir, err := backup.Open(path)
	if err != nil {
		return err
	}
	for _, name := range dir.Incomplete {
		r.out.warnf("ignoring %s: it was interrupted, or is still being written", name)
	}
	if r.list {
		return listBackups(r.out.out, dir)
	}
	if err := server.CheckUnused(r.cfg); err != nil && !r.dryRun {
		return fmt.Errorf("%w: stop that server and move its version-2 away", err)
	} else if err != nil && r.config.file != "" {
		r.out.warnf("%v: move its version-2 away before the restore", err)
	}
	known, err := r.findSeen(ctx, dir)
	if err != nil {
		return err
	}
	state, err := dir.Load(ctx, r.target, r.out.progress)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	if state.UsesEtcd() && !r.cfg.Etcd.Addr.IsSet() && (!r.dryRun || r.config.file != "") {
		return &exitError{exitInvalid,
			errors.New("the backup contains data of the etcd API: set etcd.clientPort in zoo.cfg")}
	}
	if err := r.reportState(state); err != nil {
		return err
	}
	if err := r.reportDifferences(ctx, state); err != nil {
		return err
	}
	if !known {
		r.out.printf("\nThis state can be restored. Add --old to see what differs from now.\n")
		return nil
	}
	return r.write(ctx, state)
}

// findSeen sets r.seen. It returns false for a dry run without flags for that.
func (r *restoreRun) findSeen(ctx context.Context, dir *backup.Dir) (known bool, err error) {
	switch {
	case r.newClients:
		r.seen = dir.Seen()
	case r.client != nil:
		if r.seen, err = r.client.Seen(ctx, dir); err != nil {
			return false, fmt.Errorf("--old: %w", err)
		}
	case !r.given("seen-epoch"):
		return false, nil
	case !r.given("seen-revision") && dir.Seen().Revision > 0:
		return false, &exitError{exitInvalid,
			errors.New("the old ensemble had the etcd API: give --seen-revision too")}
	}
	if err := r.seen.Check(dir); err != nil {
		return false, &exitError{exitInvalid, err}
	}
	return true, nil
}

func (r *restoreRun) write(ctx context.Context, state *backup.State) error {
	flags := fmt.Sprintf("--zxid %v --seen-epoch %d", state.Zxid(), r.seen.Epoch)
	if r.seen.Revision > 0 {
		flags += fmt.Sprintf(" --seen-revision %d", r.seen.Revision)
	}
	if r.endSessions {
		flags += " --end-sessions"
	}
	restored, err := state.Restore(r.seen, r.endSessions, !r.cfg.Distributed())
	if err != nil {
		return err
	}
	r.out.printf("\nThe new ensemble starts at zxid %v", restored.Zxid())
	if restored.Revision > 1 {
		r.out.printf(" and etcd revision %d", restored.Revision)
	}
	r.out.printf(".\n")
	if r.dryRun {
		r.out.printf("Nothing was written. To restore this state, use these flags on every member:\n"+
			"  %s\n", flags)
		return nil
	}
	r.out.printf("Writing %s.\n", absolute(r.cfg.DataDir))
	if err := server.WriteRestored(ctx, r.cfg, restored); err != nil {
		return err
	}
	r.out.printf("Done. The user that zebu runs as must own the directory.\n")
	if r.cfg.Distributed() {
		r.out.printf("Before you start any member, restore all of them with these flags:\n  %s\n", flags)
	}
	return nil
}
