package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/copytree"
	"zebu/internal/sys/exit"
	"zebu/storage/treecopy"
)

const copyHelp = `Copy a tree of nodes from one cluster to another while both are in use. SRC and DST
have one of these forms:

  /path                      a path on --server, or on the local server
  zk://HOST:PORT,…/path      a path in a ZooKeeper or zebu cluster; zk:// is optional
  etcd://HOST:PORT,…/prefix  a prefix of etcd keys; node /a/b is key /prefix/a/b
  zks://…, etcds://…         the same with TLS. For the source, --src-cacert, --src-cert and --src-key
                             work like etcdctl's --cacert, --cert and --key. For the
                             destination, use --dst-…

--auth, --etcd-user, --cacert, --cert, --key and their variables apply to each side
that has no flags of its own. Certificates are ignored for a side without TLS.

The command writes only what differs. If it was interrupted, run it again to resume.
The copy is not a consistent snapshot: each node is copied as it was when read.
Nodes that exist only at the destination are retained unless --delete is given.

The command copies persistent nodes, their data and their ACLs. It omits /zookeeper
and ephemeral nodes (in etcd: keys with a lease). Container and TTL nodes become
ordinary persistent nodes. New sequential nodes get higher numbers than the copied
ones. See docs/reference/copy.md for details.

Progress and errors go to standard error. Standard output receives the steps of
--dry-run, the differences of --verify and, with -o json, the summary.

Exit codes:

    0  copied, or equal
    1  there are differences, or a node or sequence counter could not be copied
    2  invalid command line
    3  the source does not exist, or its prefix has no keys
    6  the source or destination cannot be reached
  130  interrupted before the copy was complete

At Ctrl-C, --follow copies the pending changes, compares, and exits with 0 or 1.`

// copyFlags are the flags of 'zebu copy'.
type copyFlags struct {
	job              copytree.Job
	servers          serverFlags
	acl              string
	output           outputFlag
	counters         counterFlag
	srcAuth, dstAuth []string
	srcTLS, dstTLS   treecopy.TLS
}

func newCopyCommand() *cobra.Command {
	var f copyFlags
	cmd := &cobra.Command{
		Use:   "copy SRC DST",
		Short: "Copy or compare the trees of two clusters",
		Long:  copyHelp,
		Example: `  zebu copy zk1:2181,zk2:2181/app new1:2181/app                # run it again to copy later changes
  zebu copy zk1/app new1/app --follow                          # copy changes until Ctrl-C
  zebu copy zk1/app new1/app --verify                          # exit code 1 if they differ
  zebu copy zk1/ new1/ --exclude '/brokers/ids/**' --dry-run
  zebu copy zk1/config etcd://etcd1:2379/config
  zebu copy zks://zk1:2281/app zk2/app --src-cacert ca.pem --src-cert me.pem --src-key me.key
  zebu copy zk1/config etcds://etcd1:2379/config --dst-cacert ca.pem --dst-cert me.pem --dst-key me.key`,
		Args: arguments(2, 2, "SRC DST"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := f.target(cmd, args)
			if err != nil {
				return err
			}
			if err := f.parse(cmd.Context(), args, t); err != nil {
				return usage(cmd, err)
			}
			o := &f.job.Options
			if err := copytree.DefaultTLS(&o.Source, &o.Destination); err != nil {
				return exit.With(exit.Invalid, err)
			}
			if f.job.Follow && !cmd.Flags().Changed("patience") {
				o.Patience = forever
			}
			return f.job.Run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	f.add(cmd)
	return cmd
}

func (f *copyFlags) add(cmd *cobra.Command) {
	flags, o := cmd.Flags(), &f.job.Options
	flags.StringVar(&f.acl, "acl", "copy",
		"ACLs: copy them (from etcd: use a protected parent's), open (all nodes get the open "+
			"ACL), or skip (only new nodes get the open ACL)")
	flags.BoolVar(&o.Ephemerals, "ephemerals", false,
		"also copy ephemeral nodes (in etcd: keys with a lease), as persistent ones")
	flags.StringArrayVar(&o.Include, "include", nil,
		"copy only nodes that match this pattern, and their descendants; repeatable")
	flags.StringArrayVar(&o.Exclude, "exclude", nil,
		"omit nodes that match this pattern, and their descendants; repeatable")
	flags.BoolVar(&o.Delete, "delete", false, "delete nodes that exist only at the destination")
	flags.BoolVarP(&o.DryRun, "dry-run", "n", false, "print the steps but change nothing")
	flags.BoolVar(&f.job.Verify, "verify", false, "list the differences and copy nothing")
	flags.BoolVarP(&f.job.Follow, "follow", "f", false,
		"continue to copy changes and deletions until Ctrl-C")
	flags.DurationVar(&f.job.Rescan, "rescan", 0,
		"with --follow: interval between full comparisons, which delay other changes")
	flags.StringArrayVar(&f.srcAuth, "src-auth", nil,
		"SCHEME:CREDENTIALS for the source, or @FILE to read them from a file; repeatable. For "+
			"etcd: USER:PASSWORD, only once")
	flags.StringArrayVar(&f.dstAuth, "dst-auth", nil, "like --src-auth, for the destination")
	tlsFlags(cmd, "src", "source", &f.srcTLS)
	tlsFlags(cmd, "dst", "destination", &f.dstTLS)
	flags.IntVar(&o.Concurrency, "concurrency", 128, "number of nodes to read concurrently")
	flags.DurationVar(&o.Patience, "patience", time.Minute,
		"reconnection timeout; unlimited by default with --follow")
	f.counters.add(cmd)
	f.servers.add(cmd, adminTimeout)
	f.output.add(cmd, "text", "")
	flags.BoolVarP(&f.job.Quiet, "quiet", "q", false, "do not print progress")
}

// target returns the shared credentials, and the servers for arguments that are only a path.
func (f *copyFlags) target(cmd *cobra.Command, args []string) (*connect.Target, error) {
	hasPath := slices.ContainsFunc(args, func(arg string) bool { return arg[0] == '/' })
	for _, flag := range []string{"server", "config"} {
		if !hasPath && cmd.Flags().Changed(flag) {
			return nil, usage(cmd, fmt.Errorf("--%s is only for a SRC or DST that begins with /, "+
				"but both specify their own servers", flag))
		}
	}
	f.servers.options.OnlyCredentials, f.servers.noFallback = !hasPath, true
	f.servers.options.AppliesChroot = hasPath
	return f.servers.target(cmd, nil)
}

// parse checks the arguments and flags, and completes the job.
func (f *copyFlags) parse(ctx context.Context, args []string, t *connect.Target) (err error) {
	o := &f.job.Options
	if o.Source, err = copytree.ParseEnd(ctx, args[0], t); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if o.Destination, err = copytree.ParseEnd(ctx, args[1], t); err != nil {
		return fmt.Errorf("destination: %w", err)
	}
	o.SourceAuth, err = copytree.ParseCredentials("src", &o.Source, f.srcAuth, f.srcTLS, t)
	if err != nil {
		return err
	}
	o.DestinationAuth, err = copytree.ParseCredentials(
		"dst", &o.Destination, f.dstAuth, f.dstTLS, t)
	if err != nil {
		return err
	}
	if o.CounterSteps, err = f.counters.option(); err != nil {
		return err
	}
	o.ACL, f.job.JSON = treecopy.ACLPolicy(f.acl), f.output.json()
	return f.check()
}

func (f *copyFlags) check() error {
	if f.acl != "copy" && f.acl != "open" && f.acl != "skip" {
		return fmt.Errorf("--acl=%s: expected copy, open or skip", f.acl)
	}
	if err := f.output.check(); err != nil {
		return err
	}
	j, o := &f.job, &f.job.Options
	switch {
	case j.Follow && (j.Verify || o.DryRun), j.Verify && o.DryRun:
		return errors.New("--follow, --verify and --dry-run cannot be combined")
	case j.Rescan != 0 && !j.Follow:
		return errors.New("--rescan needs --follow")
	case o.Concurrency < 1 || o.Concurrency > 10000:
		return fmt.Errorf("--concurrency %d: expected 1 to 10000", o.Concurrency)
	case o.Patience < 0 || j.Rescan < 0:
		return errors.New("--patience and --rescan must not be negative")
	}
	return nil
}

// counterFlag is the flag --counter-steps.
type counterFlag struct{ steps int }

func (f *counterFlag) add(cmd *cobra.Command) {
	cmd.Flags().IntVar(&f.steps, "counter-steps", treecopy.DefaultCounterSteps,
		"advance a node's sequence counter by at most `N`; 0 disables this")
}

// option returns the value for [treecopy.Options].
func (f *counterFlag) option() (int, error) {
	if f.steps < 0 {
		return 0, errors.New("--counter-steps must not be negative")
	}
	return cmp.Or(f.steps, -1), nil
}

// forever is how long --follow waits for a lost connection.
const forever = 100 * 365 * 24 * time.Hour

// tlsFlags adds the TLS flags for the source or the destination. Each has its own, because two
// clusters usually have certificates from different authorities.
func tlsFlags(cmd *cobra.Command, side, end string, t *treecopy.TLS) {
	flags := cmd.Flags()
	flags.StringVar(&t.CACert, side+"-cacert", "",
		"for a zks:// or etcds:// "+end+": FILE with the CA certificates to trust "+
			"(default: the system's)")
	flags.StringVar(&t.Cert, side+"-cert", "", "FILE with the client certificate")
	flags.StringVar(&t.Key, side+"-key", "", "FILE with the private key of the client certificate")
}
