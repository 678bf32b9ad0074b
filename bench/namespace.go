package main

import (
	"context"
	"os"
	"os/exec"
	"slices"
)

const namespaceVariable = "ZEBU_BENCH_NAMESPACE"

func inNamespace() bool { return os.Getenv(namespaceVariable) != "" }

// runInNamespace runs this command again with the MTU of a real network, and fixed limits for
// socket buffers. The loopback interface's MTU would make the buffers much larger.
func (r *runner) runInNamespace(ctx context.Context, zebu string) error {
	const script = `ip link set lo up mtu 1500
		echo 4096 16384 4194304 >/proc/sys/net/ipv4/tcp_wmem
		echo 4096 131072 6291456 >/proc/sys/net/ipv4/tcp_rmem
		exec "$@"`
	args := slices.Concat([]string{"-rn", "sh", "-ec", script, "sh"}, os.Args,
		[]string{"--zebu", zebu, "--dir", r.tempDir})
	cmd := exec.CommandContext(ctx, "unshare", args...)
	cmd.Env = append(os.Environ(), namespaceVariable+"=1")
	cmd.Stdout, cmd.Stderr = r.stdout, r.progress
	return cmd.Run()
}
