package peers

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// CanDelaySyncs returns a [Missing] if [DelaySyncs] lacks its program.
func CanDelaySyncs() error {
	_, err := lookPath("strace", "a slow disk", "strace")
	return err
}

// DelaySyncs delays each fsync and fdatasync of a process until end is called, which also releases
// the waiting ones. end returns an error if the process could not be traced, as when it had ended.
func DelaySyncs(pid int, delay time.Duration) (end func() error, err error) {
	const calls = "fsync,fdatasync"
	inject := fmt.Sprintf("inject=%s:delay_enter=%dms", calls, delay.Milliseconds())
	strace := exec.Command("strace", "-f", "-qq", "-o", os.DevNull, "-p", strconv.Itoa(pid),
		"-e", "trace="+calls, "-e", inject)
	var complaint strings.Builder
	strace.Stderr = &complaint
	// strace forks children when it starts. One that outlived it would keep Wait from returning.
	kill := killWithChildren(strace)
	if err := strace.Start(); err != nil {
		return nil, err
	}
	return func() error {
		// After SIGTERM, strace waits forever for a process that is just exiting.
		kill()
		_ = strace.Wait() // it ends by the signal
		if strace.ProcessState.ExitCode() > 0 {
			return fmt.Errorf("delay the syncs of process %d: %s", pid, &complaint)
		}
		return nil
	}, nil
}
