//go:build unix

package main

import (
	"syscall"

	"zebu/test/harness/peers"
)

// setPaused stops or continues the process of a server.
func setPaused(s *peers.Server, paused bool) error {
	if paused {
		return s.Signal(syscall.SIGSTOP)
	}
	return s.Signal(syscall.SIGCONT)
}
