package main

import (
	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/labrun"
)

func newLabServeCommand() *cobra.Command {
	var listen string
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Serve a web page that runs the protocols step by step",
		Long: `Serve a web page that runs ZAB, Raft, Paxos and PBFT in a simulation. Take its tour,
or crash servers, cut links, make servers Byzantine, and write and read as a client.
Run a scenario, or edit its text. Annotated diagrams show what happens. The page's
URL replays the run. Ctrl-C stops the command.

Anyone who can reach the address can use the page, which consumes memory, so listen
only on the loopback interface.`,
		Example: `  zebu lab serve
  zebu lab serve --listen 127.0.0.1:8090`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return labrun.Serve(cmd.Context(), listen, cmd.OutOrStdout())
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:0",
		"address to listen on; port 0 selects a free port")
	return cmd
}
