package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/fence"
	"zebu/internal/sys/interrupt"
	"zebu/internal/sys/terminal"
	"zebu/internal/sys/ui"
)

const fenceEtcdHelp = `Make a cluster refuse writes, and save its keys as FILE. This is the first step of a
move from etcd to zebu, or back. The clients keep running, and can still read and watch.

The fence is etcd's alarm CORRUPT. It also keeps leases from expiring, but lets changes
of users and roles pass. The snapshot has the alarm too, so the new cluster refuses
writes until you run 'etcdctl alarm disarm'. See docs/replace-etcd.md.

The command refuses if the alarm is raised already. If it fails or is interrupted
before FILE is complete, it lifts its own fence.

Exit codes: 0 success, 1 error, 2 invalid command line.`

const afterFence = `The cluster refuses writes now. Saved revision %d as %[2]s (%[3]s).

To move to zebu:
  1. On each member, with its --data-dir as DIR: zebu datadir from-etcd %[2]s DIR/zebu
  2. Stop etcd on all members.
  3. Start 'zebu etcd' on each, with the old flags and all voters in --initial-cluster.
  4. Let the clients write again: etcdctl alarm disarm
To move back to etcd, use 'etcdutl snapshot restore' in step 1; see docs/replace-etcd.md.

To stay with this cluster, delete the file and any import of it, and run: etcdctl alarm disarm
`

func newFenceEtcdCommand() *cobra.Command {
	var f fence.Flags
	var output outputFlag
	cmd := &cobra.Command{
		Use:     "fence-etcd FILE",
		Short:   "Make an etcd cluster refuse writes, and save it for a move",
		Long:    fenceEtcdHelp,
		Example: "  zebu fence-etcd etcd.db --endpoints 10.0.0.1:2379,10.0.0.2:2379",
		Args:    arguments(1, 1, "FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			servers, err := f.Servers()
			if err != nil {
				return usage(cmd, err)
			}
			ctx, stop := interrupt.Once(cmd.Context(), interrupt.StopOrHangup)
			defer stop()
			r, err := fence.Run(ctx, servers, args[0])
			if err != nil {
				return err
			}
			text := fmt.Sprintf(afterFence, r.Revision, terminal.ShellWord(r.File), ui.Bytes(r.Size))
			if err := output.results(cmd).Print(r, text); err != nil {
				return fmt.Errorf("%w\n%s", err, text) // unlike after other errors, the fence stays
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.Endpoints, "endpoints", "",
		"`URLS` of members, with commas (default 127.0.0.1:2379) [ETCDCTL_ENDPOINTS]")
	flags.StringVar(&f.User, "user", "", "`USER:PASSWORD` or @FILE of etcd's root [ETCDCTL_USER]")
	flags.StringVar(&f.CACert, "cacert", "", "`FILE` with the CA certificates [ETCDCTL_CACERT]")
	flags.StringVar(&f.Cert, "cert", "", "`FILE` with the client certificate [ETCDCTL_CERT]")
	flags.StringVar(&f.Key, "key", "", "`FILE` with its private key [ETCDCTL_KEY]")
	flags.BoolVar(&f.SkipVerify, "insecure-skip-tls-verify", false,
		"accept any certificate, as for --auto-tls [ETCDCTL_INSECURE_SKIP_TLS_VERIFY]")
	flags.DurationVar(&f.Timeout, "timeout", 10*time.Second, "how long to wait for each answer")
	markConnectionFlags(cmd, "endpoints", "user", "cacert", "cert", "key",
		"insecure-skip-tls-verify", "timeout")
	output.add(cmd, "text", "")
	return cmd
}
