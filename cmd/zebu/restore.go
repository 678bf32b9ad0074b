package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/tool/backups"
	"zebu/proto"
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

// restoreFlags are the flags of 'zebu restore'.
type restoreFlags struct {
	job        backups.Restore
	config     configFlags
	access     backups.Access
	zxid, time string
	old        []string
}

func newRestoreCommand() *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "restore DIR",
		Short: "Create a server's data directory from a backup",
		Long:  restoreHelp,
		Example: `  zebu restore /backup/zebu --list
  zebu restore /backup/zebu --time 2h --old zk1,zk2,zk3 --dry-run
  zebu restore /backup/zebu --time 24h --new-clients --config test/zoo.cfg`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := f.parse(args, cmd.Flags().Changed); err != nil {
				return usage(cmd, err)
			}
			if f.job.Config, err = f.config.load(cmd, nil); err != nil {
				return err
			}
			return runUntilInterrupt(cmd, func(ctx context.Context, out *backups.Output) error {
				return f.job.Run(ctx, args[0], out)
			})
		},
	}
	f.add(cmd)
	return cmd
}

func (f *restoreFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&f.job.List, "list", false, "list the times and zxids that can be restored")
	flags.BoolVarP(&f.job.DryRun, "dry-run", "n", false,
		"check the backup and report, but create nothing")
	flags.StringVar(&f.zxid, "zxid", "", "restore the state after the transaction with this `ZXID`")
	flags.StringVar(&f.time, "time", "",
		"restore the state at this `TIME`: 2026-03-01T14:30:00Z, or 90m for that long ago")
	flags.StringSliceVar(&f.old, "old", nil, "AdminServers of the old ensemble: `SERVER,...`")
	flags.Int64Var((*int64)(&f.job.Seen.Epoch), "seen-epoch", 0,
		"clients have seen no epoch above `N`")
	flags.Int64Var(&f.job.Seen.Revision, "seen-revision", 0,
		"clients have seen no etcd revision above `N`")
	flags.BoolVar(&f.job.NewClients, "new-clients", false,
		"no client of the old ensemble will connect")
	flags.BoolVar(&f.job.EndSessions, "end-sessions", false,
		"end all sessions and leases, so that clients take their locks again")
	flags.UintVar(&f.job.Limit, "limit", 10,
		"print up to `N` names for each kind of difference; 0 for all")
	addAccessFlags(cmd, &f.access)
	f.config.add(cmd)
	flags.Lookup("config").Usage = "zoo.cfg of the new server"
}

func (f *restoreFlags) parse(args []string, given func(flag string) bool) (err error) {
	f.job.HasSeenEpoch, f.job.HasSeenRevision = given("seen-epoch"), given("seen-revision")
	limits, old := given("seen-epoch"), len(f.old) > 0
	switch {
	case len(args) != 1 || args[0] == "":
		return errors.New("expected DIR")
	case given("zxid") && given("time"):
		return errors.New("--zxid and --time cannot be combined")
	case given("seen-revision") && !limits:
		return errors.New("--seen-revision needs --seen-epoch")
	case limits && old, f.job.NewClients && (limits || old):
		return errors.New("use only one of --old, --seen-epoch and --new-clients")
	case !limits && !old && !f.job.NewClients && !f.job.List && !f.job.DryRun:
		return errors.New("the backup does not show which zxids and revisions clients have seen " +
			"since: use --old, --seen-epoch or --new-clients")
	case given("zxid"):
		digits, isHex := strings.CutPrefix(f.zxid, "0x")
		z, err := strconv.ParseUint(digits, 16, 63)
		if err != nil || !isHex {
			return fmt.Errorf("--zxid %q: expected a number such as 0x30000001f", f.zxid)
		}
		f.job.Target.Zxid = new(proto.Zxid(z))
	case given("time"):
		if f.job.Target.Time, err = parseRestoreTime(f.time); err != nil {
			return err
		}
	}
	if old {
		f.job.Old, err = f.access.Client(f.old)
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
