// Command zebu is a coordination server that replaces Apache ZooKeeper. It speaks ZooKeeper's
// protocols, uses its data files and reads its configuration. It can also serve the etcd v3 API.
package main

import (
	"errors"
	"fmt"
	"os"

	"zebu/internal/sys/exit"
	"zebu/internal/sys/terminal"
)

// Exit codes of a server. They are those of ZooKeeper, so that scripts keep working
// (docs/protocol/administration.md#exit-codes).
const (
	exitUnexpected = 1
	exitInvalid    = 2 // wrong command line or configuration
	exitDataDir    = 3
	// exitTxnLog means that the log, or the state that it leads to, can no longer be trusted.
	exitTxnLog = 10
	exitPort   = 14
)

// exitError is an error with its own exit code.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return e.err.Error() }
func (e *exitError) Unwrap() error { return e.err }

func main() {
	root := newRootCommand()
	root.SetArgs(commandLine(os.Args))
	err := root.Execute()
	if err == nil {
		return
	}
	if !errors.Is(err, errReported) {
		fmt.Fprintln(terminal.Writer(os.Stderr), "zebu:", err)
	}
	os.Exit(exitCode(err))
}

func exitCode(err error) int {
	var e *exitError
	if errors.As(err, &e) {
		return e.code
	}
	return exit.Code(err)
}
