//go:build !linux && !darwin

package lockrun

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"time"
)

var errUnsupported = errors.New("this command needs Linux or macOS")

func supervise(
	context.Context, *exec.Cmd, chan os.Signal, func() time.Duration,
) (status syscall.WaitStatus, _ error) {
	return status, errUnsupported
}

func dieOfInterrupt() {}
