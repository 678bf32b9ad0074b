package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/connect"
	"zebu/conf"
	"zebu/internal/sys/exit"
	"zebu/internal/text/ui"
	"zebu/server/configcheck"
)

func newConfigCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Create, check and print configurations",
	}
	cmd.AddCommand(newConfigInitCommand(), newConfigCertCommand(),
		newConfigCheckCommand(), newConfigGetCommand(), newConfigDefaultCommand())
	return cmd
}

func newConfigDefaultCommand() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:     "default",
		Short:   "Print the default server configuration",
		Example: "  zebu config default > zoo.cfg",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			text, settings := conf.DefaultText(), ui.Object{}
			for line := range strings.Lines(text) {
				if key, value, ok := strings.Cut(line, "="); ok && line[0] != '#' {
					settings[key] = strings.TrimSpace(value)
				}
			}
			return output.results(cmd).Print(settings, text)
		},
	}
	output.add(cmd, "text", "")
	return cmd
}

// useLocalFile selects this machine's zoo.cfg if the command line has no configuration.
func (f *configFlags) useLocalFile(cmd *cobra.Command, args []string) {
	if f.file == "" && len(args) == 0 {
		warnOfLocalFile(cmd.ErrOrStderr())
		f.file = connect.LocalFile()
	}
}

// warnOfLocalFile is for a command that uses this machine's zoo.cfg. It prints a warning if the
// variables name a missing file, or if the file seems to be left over.
func warnOfLocalFile(w io.Writer) {
	if err := connect.CheckLocalFile(); err != nil {
		fmt.Fprintf(w, "zebu: warning: %v; using the defaults\n", err)
	} else if err := connect.CheckLeftover(); err != nil {
		fmt.Fprintf(w, "zebu: warning: %v; choose with --config or ZOOCFGDIR\n", err)
	}
}

func newConfigCheckCommand() *cobra.Command {
	var config configFlags
	var output outputFlag
	var given, otherMachine bool
	cmd := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Check a zoo.cfg and print its settings",
		Long: `Check the configuration that 'zebu server' would use: FILE, -D flags, and the
environment variables SERVER_JVMFLAGS and JVMFLAGS. Without FILE, check the local
zoo.cfg: the one in ZOOCFGDIR, otherwise in /etc/zookeeper/conf or /etc/zebu. The
running server's file takes precedence over a stale one in those two directories. If
no file exists, check the default configuration. Print every setting with its
source, then the warnings, the most important first. Passwords are not printed.

The command also checks the prerequisites on this host: myid, certificates, the JAAS
file, the data directory and its data, and the ports. Run it as the user that runs
the server. It changes nothing. With --other-machine it checks only zoo.cfg.

For each TLS port with a trust store, the command reports whether the server's
certificate chains to that store. Only server-to-server ports require this. It warns
about every certificate that expires within 30 days.

Exit codes: 0 valid, 2 invalid. All errors are reported in one run.`,
		Example: `  zebu config check /etc/zookeeper/zoo.cfg
  zebu config check zoo.cfg --given
  zebu config check zoo.cfg -Dzookeeper.snapCount=10000 -o json | jq .warnings`,
		Args: maxArgs(4),
		RunE: func(cmd *cobra.Command, args []string) error {
			config.useLocalFile(cmd, args)
			o, err := config.options(cmd, args)
			if err != nil {
				return err
			}
			check := configcheck.Check
			if otherMachine {
				check = configcheck.CheckForOtherMachine
			}
			result := check(o)
			write := result.WriteTable
			if output.json() {
				write = result.WriteJSON
			}
			if err := write(cmd.OutOrStdout(), given); err != nil {
				return err
			}
			return result.Err()
		},
	}
	config.add(cmd)
	output.add(cmd, "text", "")
	cmd.Flags().BoolVar(&given, "given", false, "omit settings that have ZooKeeper's default")
	cmd.Flags().BoolVar(&otherMachine, "other-machine", false,
		"check only zoo.cfg, and skip the host checks")
	return cmd
}

func newConfigGetCommand() *cobra.Command {
	var output outputFlag
	var config configFlags
	cmd := &cobra.Command{
		Use:   "get KEY...",
		Short: "Print the values of settings",
		Long: `Print the values that a server would use for the given settings, one per line and in
the same order. The line is empty if a setting has no value. Unlike grep on zoo.cfg,
the command accounts for defaults, escaped characters, system properties and server
lines. It ignores errors in other settings. Passwords are not printed. Without
--config, it reads the same file as 'zebu config check'.

Exit codes: 0 success, 2 the file cannot be read or a setting is unknown.`,
		Example: `  zebu config get dataDir --config /etc/zookeeper/zoo.cfg
  zebu config get clientPortAddress clientPort -c zoo.cfg`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage(cmd, errors.New("expected a setting"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, keys []string) error {
			config.useLocalFile(cmd, nil)
			cfg, err := config.inspect()
			if err != nil {
				return err
			}
			values := map[string]string{}
			for _, v := range cfg.Values() {
				values[v.Key] = v.Value
			}
			var b strings.Builder
			selected := ui.Object{}
			for _, key := range keys {
				value, known := values[key]
				if !known {
					return exit.With(exit.Invalid, fmt.Errorf("%s: unknown setting", key))
				}
				fmt.Fprintln(&b, value)
				selected[key] = value
			}
			return output.results(cmd).Print(selected, b.String())
		},
	}
	output.add(cmd, "text", "")
	config.add(cmd)
	return cmd
}
