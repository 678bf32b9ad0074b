//go:build !unix

package peers

import "syscall"

// This system cannot suspend a process. Sending these signals fails.
const (
	SIGSTOP syscall.Signal = -1 - iota
	SIGCONT
)
