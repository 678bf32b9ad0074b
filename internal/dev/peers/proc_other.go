//go:build !linux

package peers

import "os/exec"

// KillWithParent has an effect only on Linux.
func KillWithParent(*exec.Cmd) {}
