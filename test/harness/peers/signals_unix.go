//go:build unix

package peers

import "syscall"

// The signals that suspend a process and let it continue.
const (
	SIGSTOP = syscall.SIGSTOP
	SIGCONT = syscall.SIGCONT
)
