//go:build !linux

package kdctest

import "os/exec"

func dieWithParent(*exec.Cmd) {}
