package main

import (
	"errors"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/container"
	"zebu/internal/sys/interrupt"
)

func newEntrypointCommand() *cobra.Command {
	return &cobra.Command{
		Use:                "entrypoint COMMAND...",
		Short:              "Initialise a zebu container and run a command",
		Hidden:             true, // only the image uses it
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage(cmd,
					errors.New("expected a command, such as: zkServer.sh start-foreground"))
			}
			ctx, stop := interrupt.Context(cmd.Context(), interrupt.Stop)
			defer stop()
			return container.Run(ctx, args, cmd.ErrOrStderr())
		},
	}
}
