package rejoin

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"zebu/conf"
	"zebu/storage/repair"
)

// stopTimeout is how long a server may take to stop before it is killed.
const stopTimeout = 15 * time.Second

// runServer starts 'zebu server'. It is a process of its own, so that it can have the server's user
// when the command has root's. running ends with that process. stop waits for its end, and returns
// the end of its log.
func runServer(
	ctx context.Context, cfg *conf.Config, sources conf.Options,
) (running context.Context, stop func() string, err error) {
	program, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	owner, err := repair.Owner(cfg.DataDir)
	if err != nil {
		return nil, nil, err
	}
	args := []string{"server", "--log-level", "warn", "--config", sources.File}
	for _, property := range sources.Define {
		args = append(args, "-D", property)
	}
	running, cancel := context.WithCancelCause(ctx)
	cmd := exec.CommandContext(running, program, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { // the command's own settings
		name, _, _ := strings.Cut(v, "=")
		return name == "ZEBU_AUTH" || name == "ZEBU_ETCD_USER" || name == "NOTIFY_SOCKET"
	})
	var log tail
	cmd.Stderr, cmd.WaitDelay = &log, stopTimeout
	cmd.Cancel = func() error {
		if cmd.Process.Signal(syscall.SIGTERM) != nil {
			return cmd.Process.Kill()
		}
		return nil
	}
	setProcess(cmd, owner)
	if err := cmd.Start(); err != nil {
		cancel(err)
		return nil, nil, fmt.Errorf("run the server: %w", err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // the state says more
		cancel(fmt.Errorf("the server exited: %v", cmd.ProcessState))
	}()
	return running, func() string {
		cancel(nil)
		<-ended
		return log.String()
	}, nil
}

// tail keeps the last bytes that are written to it.
type tail struct{ text []byte }

func (t *tail) Write(b []byte) (int, error) {
	const limit = 2000
	t.text = append(t.text, b...)
	t.text = t.text[max(0, len(t.text)-limit):]
	return len(b), nil
}

func (t *tail) String() string { return strings.TrimSpace(string(t.text)) }
