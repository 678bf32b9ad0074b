package main

import (
	"math"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/launch"
)

func newLaunchCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "launch PIDFILE OUTPUT COMMAND...",
		Short:  "Write a pid file, and run a command that appends its output to a file",
		Hidden: true, // only zkServer.sh uses it
		Args:   arguments(3, math.MaxInt, "PIDFILE OUTPUT COMMAND..."),
		RunE: func(_ *cobra.Command, args []string) error {
			return launch.Run(args[0], args[1], args[2:])
		},
	}
}
