package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"zebu/internal/sys/exit"
	"zebu/internal/sys/sleep"
)

const (
	rootRetryInterval = 100 * time.Millisecond
	rootCallTimeout   = 10 * time.Second
)

// enableRoot enables authentication with a password for root, unless it is enabled. It runs the
// server of args for that, with a private socket in place of its client ports. So no client is ever
// served without authentication.
func (c *container) enableRoot(ctx context.Context, args []string, password string) error {
	dir, err := os.MkdirTemp("", "zebu")
	if err != nil {
		return fmt.Errorf("ETCD_ROOT_PASSWORD: %w", err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	url := "unix://" + dir + "/etcd"
	retry := backoff.Config{BaseDelay: rootRetryInterval, Multiplier: 1, MaxDelay: time.Second}
	conn, err := grpc.NewClient(url, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: retry, MinConnectTimeout: time.Minute}))
	if err != nil {
		return err
	}
	defer conn.Close()

	private, environ := c.privateSettings(args, url)
	running, stop := context.WithCancel(ctx)
	defer stop()
	server := exec.CommandContext(running, args[0], slices.Concat(args[1:], private)...)
	server.Env, server.Stdout, server.Stderr = environ, c.out, c.out
	server.Cancel = func() error { return server.Process.Signal(syscall.SIGTERM) }
	if err := server.Start(); err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() {
		defer stop()
		result <- c.awaitRoot(running, pb.NewAuthClient(conn), password)
	}()
	_ = server.Wait() // it has reported its own errors
	stop()
	switch err := <-result; {
	case err == nil || ctx.Err() != nil:
		return nil
	case errors.Is(err, context.Canceled):
		return exit.With(max(1, server.ProcessState.ExitCode()),
			errors.New("ETCD_ROOT_PASSWORD: the server exited before it could be set"))
	default:
		return fmt.Errorf("ETCD_ROOT_PASSWORD: %w", err)
	}
}

// privateSettings returns the further flags and the variables of a server that has only this URL
// for clients.
func (c *container) privateSettings(args []string, url string) (flags, environ []string) {
	flags = []string{"--listen-client-urls=" + url, "--listen-client-http-urls="}
	public := c.values["ETCD_LISTEN_CLIENT_URLS"]
	if c.isEtcdPod && strings.HasPrefix(public, "http:") && !c.isEtcdSet(args, "listen-metrics-urls") {
		// The liveness probe must pass while the member waits for a quorum, or for its data.
		flags = append(flags, "--listen-metrics-urls="+public)
	}
	return flags, slices.DeleteFunc(c.environ(), func(line string) bool {
		return strings.HasPrefix(line, "ETCD_LISTEN_CLIENT_") // the server would warn of them
	})
}

// awaitRoot returns when authentication is enabled. Other members may try to enable it at the same
// time, and there may be no quorum yet, so it repeats what has failed.
func (c *container) awaitRoot(ctx context.Context, auth pb.AuthClient, password string) error {
	for {
		call, cancel := context.WithTimeout(ctx, rootCallTimeout)
		_, err := auth.Authenticate(call, &pb.AuthenticateRequest{Name: "root", Password: password})
		if errors.Is(err, rpctypes.ErrGRPCAuthNotEnabled) {
			_ = addRoot(call, auth, password) // the next round shows the result
		}
		cancel()
		switch {
		case err == nil:
			return nil
		case errors.Is(err, rpctypes.ErrGRPCAuthFailed):
			c.warnf("ETCD_ROOT_PASSWORD has no effect: authentication is enabled, and root has a " +
				"different password")
			return nil
		case errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner):
			return errors.New("a learner cannot check it: remove it until the member is promoted")
		case !sleep.For(ctx, rootRetryInterval):
			return ctx.Err()
		}
	}
}

// addRoot creates the user root with its role, and enables authentication. An interrupted earlier
// call may have done a part of that.
func addRoot(ctx context.Context, auth pb.AuthClient, password string) error {
	const root = "root"
	_, err := auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: root, Password: password})
	if errors.Is(err, rpctypes.ErrGRPCUserAlreadyExist) {
		change := &pb.AuthUserChangePasswordRequest{Name: root, Password: password}
		_, err = auth.UserChangePassword(ctx, change)
	}
	if err == nil {
		_, err = auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: root, Role: root})
	}
	if err == nil {
		_, err = auth.AuthEnable(ctx, &pb.AuthEnableRequest{})
	}
	return err
}
