//go:build !linux

package peers

import "os/exec"

// KillWithParent has an effect only on Linux.
func KillWithParent(*exec.Cmd) {}

// killWithChildren kills the children only on Linux.
func killWithChildren(cmd *exec.Cmd) (kill func()) { return func() { _ = cmd.Process.Kill() } }
