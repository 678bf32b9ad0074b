package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"zebu/internal/text/ui"
	"zebu/server/daemon"
)

func newVersionCommand() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version, and the ZooKeeper version that clients see",
		Args:  maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return output.results(cmd).Print(ui.Object{
				"version":   daemon.Version,
				"revision":  strings.TrimPrefix(revision(), "-"),
				"zookeeper": daemon.ZooKeeperVersion,
				"go":        runtime.Version(),
				"platform":  runtime.GOOS + "/" + runtime.GOARCH,
			}, versionText())
		},
	}
	output.add(cmd, "text", "")
	return cmd
}

// versionText returns the output of 'zebu version' and 'zebu --version'.
func versionText() string {
	return fmt.Sprintf("zebu %s%s (%s, %s/%s)\nZooKeeper version told to clients: %s\n",
		daemon.Version, revision(), runtime.Version(), runtime.GOOS, runtime.GOARCH,
		daemon.ZooKeeperVersion)
}

// revision returns the commit from which the program was built, or "" if it is unknown.
func revision() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return "-" + s.Value[:12]
		}
	}
	return ""
}
