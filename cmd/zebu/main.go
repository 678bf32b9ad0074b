// Command zebu is a coordination server that replaces Apache ZooKeeper. It speaks ZooKeeper's
// protocols, uses its data files and reads its configuration. It can also serve the etcd v3 API.
//
// This package has the flags and the help, with one file for each command. What the commands do is
// in the packages below it, and a server is in server/daemon.
package main

import (
	"errors"
	"os"

	"zebu/cmd/zebu/internal/process"
	"zebu/internal/sys/exit"
)

func main() {
	process.LimitMemory()
	root := newRootCommand()
	root.SetArgs(commandLine(os.Args))
	err := root.Execute()
	if err == nil {
		return
	}
	if !errors.Is(err, exit.ErrReported) {
		process.PrintError(err)
	}
	os.Exit(exit.Code(err))
}
