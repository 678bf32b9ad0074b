package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/backups"
	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/copytree"
	"zebu/internal/sys/exit"
	"zebu/internal/text/userinput"
	"zebu/proto"
)

// pathFlags are the flags of 'zebu restore' for a subtree.
type pathFlags struct {
	job          copytree.Job
	restore      copytree.Restore
	path, as, to string
	deletedUntil string
	counters     counterFlag
	output       outputFlag
}

// The flags that only the restore of a subtree has, and those that it does not have.
var (
	onlyForPath = []string{
		"path", "to", "as", "overwrite", "delete", "ephemerals", "log-dir", "counter-steps",
		"deleted-until",
	}
	notForPath = []string{
		"list", "old", "seen-epoch", "seen-revision", "new-clients", "end-sessions", "limit",
		"replace", "verify", "data-dir",
	}
)

func (f *pathFlags) add(cmd *cobra.Command) {
	flags, o := cmd.Flags(), &f.job.Options
	flags.StringVar(&f.path, "path", "",
		"restore only this znode or etcd key and its descendants, into a running ensemble")
	flags.StringVar(&f.to, "to", "",
		"with --path, instead of --server: `SERVERS` as in zebu copy, with etcd:// for keys")
	flags.StringVar(&f.as, "as", "", "with --path: restore to this `PATH` instead")
	flags.StringVar(&f.deletedUntil, "deleted-until", "",
		"with --path: restore only what one client deleted after --zxid, up to this `ZXID`")
	flags.BoolVar(&f.restore.Overwrite, "overwrite", false,
		"with --path: overwrite the data and ACLs of existing nodes")
	flags.BoolVar(&o.Delete, "delete", false,
		"with --path: delete nodes that are not in the restored state")
	flags.BoolVar(&o.Ephemerals, "ephemerals", false,
		"with --path: also restore ephemeral nodes and keys with a lease, as persistent ones")
	addLogDirFlag(cmd, &f.restore.LogDir)
	f.counters.add(cmd)
	f.output.add(cmd, "text", perLine)
}

// runPath restores a subtree.
func (f *restoreFlags) runPath(cmd *cobra.Command, args []string) error {
	if err := f.parsePath(args, cmd.Flags().Changed); err != nil {
		return usage(cmd, err)
	}
	p := &f.subtree
	job := &p.job
	if p.to == "" && !namesServer(cmd) && f.servers.config.file+connect.LocalFile() == "" {
		return usage(cmd, errors.New("restoring a subtree needs --path and --to or --server"))
	}
	f.servers.options.OnlyCredentials = p.to != "" && p.to != "/"
	f.servers.options.AppliesChroot = !f.servers.options.OnlyCredentials
	f.servers.noFallback = true
	t, err := f.servers.target(cmd, nil)
	if err != nil {
		return err
	}
	if err := job.SetRestoreEnds(cmd.Context(), p.path, p.as, p.to, t); err != nil {
		return usage(cmd, err)
	}
	if err := copytree.DefaultTLS(&job.Options.Destination); err != nil {
		return exit.With(exit.Invalid, err)
	}
	defer catchClosedPipe()()
	if f.source.Store != nil {
		defer f.source.Close()
		err := p.output.run(cmd, func(ctx context.Context, out *backups.Output) (err error) {
			p.restore.Dir, p.restore.Later, err = f.source.Download(ctx, &p.restore.Target, out)
			return err
		})
		if err != nil {
			return err
		}
	}
	return job.Run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
}

func (f *restoreFlags) parsePath(args []string, given func(flag string) bool) (err error) {
	p := &f.subtree
	toEtcd := strings.HasPrefix(p.to, "etcd") && strings.Contains(p.to, "://")
	switch {
	case p.path == "":
		return errors.New("restoring a subtree needs --path and --to or --server")
	case given("to") && given("server"):
		return errors.New("--to and --server cannot be combined")
	case given("to") && p.to == "":
		return errors.New("--to: expected SERVERS")
	case given("as") && p.as == "":
		return errors.New("--as: expected a path")
	case toEtcd && given("auth"):
		return errors.New("--auth is for znodes; for etcd keys, use --etcd-user")
	case !toEtcd && given("etcd-user"):
		return errors.New("--etcd-user needs --to etcd://SERVERS")
	}
	for _, flag := range notForPath {
		if given(flag) {
			return fmt.Errorf("--%s and --path cannot be combined", flag)
		}
	}
	if err := errors.Join(f.parseTarget(args[0], given), p.output.check()); err != nil {
		return err
	}
	p.restore.Dir, p.restore.Target = args[0], f.job.Target
	if given("deleted-until") {
		if err := p.parseUndo(); err != nil {
			return err
		}
	}
	p.job.Restore, p.job.JSON = &p.restore, p.output.json()
	o := &p.job.Options
	o.DryRun, o.Patience = f.job.DryRun, time.Minute
	o.CounterSteps, err = p.counters.option()
	return err
}

func (f *pathFlags) parseUndo() error {
	z, err := userinput.ID(f.deletedUntil)
	f.restore.DeletedUntil = proto.Zxid(z)
	switch before := f.restore.Target.Zxid; {
	case err != nil:
		return fmt.Errorf("--deleted-until %q: %w", f.deletedUntil, err)
	case before == nil || *before >= f.restore.DeletedUntil:
		return errors.New("--deleted-until needs an earlier --zxid; 'zebu history' prints both")
	case f.job.Options.Delete:
		return errors.New("--deleted-until and --delete cannot be combined")
	}
	return nil
}
