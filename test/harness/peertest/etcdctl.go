package peertest

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
	"zebu/test/harness/peers"
)

// EtcdTool is etcd's program etcdctl or etcdutl.
type EtcdTool struct {
	Path string
	Env  []string
}

// EtcdctlTimeout is the time limit for one request of etcdctl. It is long enough for a busy
// machine.
const EtcdctlTimeout = 30 * time.Second

// Etcdctl returns etcdctl 3.6 for the given endpoints.
func Etcdctl(t *testing.T, endpoints ...string) EtcdTool {
	t.Helper()
	return NewEtcdTool(t, "etcdctl", "ETCDCTL_ENDPOINTS="+strings.Join(endpoints, ","),
		"ETCDCTL_COMMAND_TIMEOUT="+EtcdctlTimeout.String(),
		"ETCDCTL_DIAL_TIMEOUT="+EtcdctlTimeout.String())
}

// Etcdutl returns etcdutl 3.6.
func Etcdutl(t *testing.T) EtcdTool {
	t.Helper()
	return NewEtcdTool(t, "etcdutl")
}

// NewEtcdTool returns one of etcd's programs, with additions to its environment.
func NewEtcdTool(t *testing.T, name string, env ...string) EtcdTool {
	t.Helper()
	path, err := peers.Etcd(t.Context(), name)
	RequirePeer(t, err)
	return EtcdTool{Path: path, Env: append(os.Environ(), env...)}
}

// Run runs a command and returns its standard output and its standard error.
func (e EtcdTool) Run(ctx context.Context, args ...string) (out, errText string, ok bool) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, e.Path, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = e.Env, &stdout, &stderr
	err := cmd.Run()
	errText = stderr.String()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		errText += err.Error()
	}
	return stdout.String(), errText, err == nil
}
