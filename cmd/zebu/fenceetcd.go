package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/fenceetcd"
	"zebu/internal/sys/interrupt"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
)

const fenceEtcdHelp = `Block writes to a cluster during a migration from etcd to zebu, or a
rollback. Clients keep running, and can still read and watch. See
docs/replace-etcd.md.

With --data-dir, the members must already have imported a snapshot, and zebu replays
later writes from etcd's log. Run it on one member, with all voters in --endpoints.
It returns when every voter is fenced, and has the same data as that member's replay.
It is safe to rerun.

With FILE, it saves a snapshot after fencing, so writes pause during the import too.
It compares the voters that respond, and names those that do not.

The fence is etcd's CORRUPT alarm. It also keeps leases from expiring, but does not
block user and role changes. The new cluster inherits the alarm, so it rejects
writes until you run 'etcdctl alarm disarm'.

The command refuses to run if another CORRUPT alarm is active. If it fails or is
interrupted, it lifts its own fence.

Exit codes: 0 success, 1 error, 2 invalid command line.`

const afterFence = `The cluster refuses writes now. Saved revision %d as %[2]s (%[3]s).

To move to zebu:
  1. On each member, with its --data-dir as DIR: zebu datadir from-etcd %[2]s DIR/zebu
  2. Stop etcd on all members.
  3. Start 'zebu etcd' on each, with the old flags and all voters in --initial-cluster.
     That list and --initial-cluster-token must be the same on all members.
  4. Let the clients write again: etcdctl alarm disarm
To move back to etcd, use 'etcdutl snapshot restore' in step 1; see docs/replace-etcd.md.

To stay with this cluster, delete the file and any import of it, and run: etcdctl alarm disarm
`

const afterCutoverFence = `The cluster refuses writes now, at revision %d.

To move to zebu:
  1. Stop etcd on all members, unless 'zebu etcd' has exited on one: then read its log.
  2. Start 'zebu etcd' where it is not waiting yet, with all voters in --initial-cluster.
  3. Let the clients write again: etcdctl alarm disarm

To stay with etcd, run only step 3.
`

// fenceTarget has either a snapshot to save, or the directories of a member.
type fenceTarget struct{ file, dataDir, walDir string }

// run fences the cluster, and returns the report for both output formats.
func (t fenceTarget) run(
	ctx context.Context, servers []connect.Etcd, stderr io.Writer,
) (any, string, error) {
	warn := func(warning string) { fmt.Fprintf(stderr, "Warning: %s.\n", warning) }
	if t.file == "" {
		r, err := fenceetcd.ForCutover(ctx, servers, t.dataDir, t.walDir, warn)
		result := ui.Object{"revision": r.Revision}
		if r.Unverified != nil {
			result["unverified"] = r.Unverified
		}
		return result, fenceWarnings(r) + fmt.Sprintf(afterCutoverFence, r.Revision), err
	}
	r, err := fenceetcd.Run(ctx, servers, t.file, warn)
	steps := fmt.Sprintf(afterFence, r.Revision, terminal.ShellWord(r.File), ui.Bytes(r.Size))
	return r, fenceWarnings(r) + steps, err
}

func fenceWarnings(r fenceetcd.Result) (text string) {
	for _, warning := range r.Unverified {
		text += "Warning: " + terminal.Line(warning) + ".\n"
	}
	return text
}

func newFenceEtcdCommand() *cobra.Command {
	var f fenceetcd.Flags
	var target fenceTarget
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "fence-etcd [FILE]",
		Short: "Block writes to an etcd cluster for a migration",
		Long:  fenceEtcdHelp,
		Example: `  zebu fence-etcd --data-dir /var/lib/etcd --endpoints cp1:2379,cp2:2379,cp3:2379
  zebu fence-etcd etcd.db --endpoints 10.0.0.1:2379,10.0.0.2:2379`,
		Args: arguments(0, 1, "FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			target.file = strings.Join(args, "")
			if (target.file == "") == (target.dataDir == "") {
				return usage(cmd, errors.New("expected FILE or --data-dir"))
			}
			servers, err := f.Servers()
			if err != nil {
				return usage(cmd, err)
			}
			ctx, stop := interrupt.Once(cmd.Context(), interrupt.StopOrHangup)
			defer stop()
			r, text, err := target.run(ctx, servers, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			if err := output.results(cmd).Print(r, text); err != nil {
				return fmt.Errorf("%w\n%s", err, text) // unlike after other errors, the fence stays
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&target.dataDir, "data-dir", "",
		"etcd data `DIR`, with an imported snapshot in DIR/zebu")
	flags.StringVar(&target.walDir, "wal-dir", "", "etcd's --wal-dir `DIR`, if it has one")
	flags.StringVar(&f.Endpoints, "endpoints", "",
		"comma-separated member `URLS` (default 127.0.0.1:2379) [ETCDCTL_ENDPOINTS]")
	flags.StringVar(&f.User, "user", "",
		"`USER:PASSWORD` or @FILE for the etcd root user [ETCDCTL_USER]")
	flags.StringVar(&f.CACert, "cacert", "", "`FILE` with the CA certificates [ETCDCTL_CACERT]")
	flags.StringVar(&f.Cert, "cert", "", "`FILE` with the client certificate [ETCDCTL_CERT]")
	flags.StringVar(&f.Key, "key", "", "`FILE` with its private key [ETCDCTL_KEY]")
	flags.BoolVar(&f.SkipVerify, "insecure-skip-tls-verify", false,
		"accept any certificate, as for --auto-tls [ETCDCTL_INSECURE_SKIP_TLS_VERIFY]")
	flags.DurationVar(&f.Timeout, "timeout", 10*time.Second, "timeout per request")
	markConnectionFlags(cmd, "endpoints", "user", "cacert", "cert", "key",
		"insecure-skip-tls-verify", "timeout")
	output.add(cmd, "text", "")
	return cmd
}
