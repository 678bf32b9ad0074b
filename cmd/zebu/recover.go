package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/conf"
	"zebu/internal/data/backup"
	"zebu/internal/data/recovery"
	"zebu/internal/data/survivor"
	"zebu/internal/etcd/etcdmember"
	"zebu/replica"
)

const recoverHelp = `Make a stopped server the only member of a new ensemble. Use it
after the majority is lost for good, on the server with the highest zxid in
'zebu status'.

The server keeps all that its log has, for both APIs. Writes that only the other
members have are lost. The epoch jumps by 1000, and the etcd revision by 1000000000.
Older revisions count as compacted. All sessions and leases end.

The command changes zoo.cfg and keeps the old files. It refuses while the server runs
or a quorum answers. If it is interrupted, run it again. The other members must stay
off until they are emptied. docs/recovery.md has the steps.

Exit codes: 0 success, 1 error, 2 invalid command line or configuration.`

func newRecoverCommand() *cobra.Command {
	var config configFlags
	var dataDir string
	var o survivor.Options
	cmd := &cobra.Command{
		Use:   "recover [ZOO.CFG]",
		Short: "Continue with one server after the majority is lost",
		Long:  recoverHelp,
		Example: `  zebu recover --config /etc/zookeeper/conf/zoo.cfg --dry-run
  zebu recover --config /etc/zookeeper/conf/zoo.cfg
  zebu recover --data-dir /var/lib/etcd`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var cfg *conf.Config
			switch hasConfig := config.file != "" || len(args) > 0; {
			case hasConfig == (dataDir != ""):
				return &exitError{exitInvalid, usageError{cmd, errors.New("expected either " +
					"--config with the server's zoo.cfg, or --data-dir of 'zebu etcd'")}}
			case hasConfig:
				o.Ask = survivor.AskByElection
				cfg, err = config.load(cmd, args)
			default:
				o.Ask = survivor.AskByConnecting
				cfg, err = loadEtcdDir(dataDir)
			}
			if err != nil {
				return err
			}
			return runUntilInterrupt(cmd, func(ctx context.Context, out *backupOutput) error {
				r, err := survivor.Recover(ctx, cfg, o)
				if err == nil {
					printRecovery(out, cfg, r, o.DryRun)
				}
				return err
			})
		},
	}
	config.add(cmd)
	cmd.Flags().StringVar(&dataDir, "data-dir", "",
		"the --data-dir of a member that 'zebu etcd' runs")
	cmd.Flags().BoolVarP(&o.DryRun, "dry-run", "n", false, "check and report, but change nothing")
	return cmd
}

// loadEtcdDir reads the configuration in the --data-dir of 'zebu etcd'.
func loadEtcdDir(dataDir string) (*conf.Config, error) {
	dir := etcdmember.Dir(dataDir)
	members := filepath.Join(dir, "members.cfg")
	if _, err := os.Stat(members); err != nil {
		return nil,
			&exitError{exitInvalid, fmt.Errorf("%s is not the --data-dir of 'zebu etcd': %w",
				dataDir, err)}
	}
	cfg, err := conf.LoadEtcdMember(conf.EtcdMemberOptions{DataDir: dir, MembersFile: members})
	if err != nil {
		return nil, &exitError{exitInvalid, configError{err}}
	}
	return cfg, nil
}

func printRecovery(out *backupOutput, cfg *conf.Config, r *survivor.Report, dryRun bool) {
	id := cfg.Quorum.ServerID
	if r.Unchanged {
		out.printf("Server %d is already the only member of its ensemble. Nothing was changed.\n",
			id)
		return
	}
	if r.Resumed {
		out.printf("An earlier run was interrupted.\n")
	}
	lastWrite := ""
	if r.LastWrite != 0 {
		lastWrite = ", written " + backup.FormatTime(time.UnixMilli(int64(r.LastWrite)))
	}
	out.printf("State:      zxid %v%s\nZooKeeper:  znodes %d, ephemeral %d, sessions %d\n", r.Zxid,
		lastWrite, r.Znodes, r.Ephemerals, r.Sessions)
	if r.Revision > 0 {
		out.printf("etcd:       keys %d, leases %d, revision %d\n", r.Keys, r.Leases, r.Revision)
	}
	out.printf("\nWrites after zxid %v that only other members have are lost, even if they were\n"+
		"acknowledged. This server cannot know whether there are any.\n", r.Zxid)
	if r.KeysDiffer {
		out.printf("Its etcd keys differ from those of another member, whose version is lost.\n")
	}
	out.printf("All sessions end, and their ephemeral nodes are deleted.\n")
	out.printf("The epoch jumps by a margin of %d: the new ensemble starts in epoch %d.\n",
		recovery.EpochMargin, r.NewZxid.Epoch())
	if r.Revision > 0 {
		out.printf("All leases end, and their keys are deleted.\n"+
			"The revision jumps by a margin of %d, to %d. Older revisions count as compacted.\n",
			recovery.RevisionMargin, r.NewRevision)
	}
	if len(r.Removed) > 0 {
		out.printf("These servers are removed from the configuration: %s.\n",
			replica.FormatIDs(r.Removed...))
	}
	out.printf("The other members must stay off until they are emptied.\n\n")
	if dryRun {
		out.printf("Nothing was changed. To recover, run the command without --dry-run.\n")
		return
	}
	out.printf("Done: server %d is the only member. The old files are in %s.\n"+
		"Start it, and then add empty servers; see docs/recovery.md.\n", id,
		strings.Join(r.OldFiles, " and "))
}
