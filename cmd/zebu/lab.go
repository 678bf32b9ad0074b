package main

import (
	"cmp"
	"errors"
	"math"
	"strings"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/labrun"
	"zebu/internal/text/ui"
	"zebu/lab"
)

const labFormatHelp = `To write a scenario, start from one that 'zebu lab list --print NAME' prints.
lab/scenarios/README.md describes the format and the table's rows. The Linux
packages install it below /usr/share/doc/zebu.`

func newLabCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lab",
		Short: "Compare ZAB, Raft, Paxos and PBFT in a simulation",
		Long: `Run ZAB (zebu's own election and broadcast) and Raft (go.etcd.io/raft/v3) with the
same simulated network, disk and clock, the same clients and the same faults, and
compare them. Multi-Paxos and PBFT, written for teaching, can run alongside them.

` + labFormatHelp,
	}
	cmd.AddCommand(newLabRunCommand(), newLabListCommand(), newLabServeCommand())
	return cmd
}

func newLabListCommand() *cobra.Command {
	var output outputFlag
	var name string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the scenarios, or print one as a file to edit",
		Long:  "List the built-in scenarios, or print one as a file to edit.\n\n" + labFormatHelp,
		Example: `  zebu lab list --print leader-power > mine.txt
  zebu lab run ./mine.txt`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if sc := lab.Lookup(name); sc != nil {
				return output.results(cmd).Print(ui.Object{"name": name, "text": sc.Text}, sc.Text)
			}
			if cmd.Flags().Changed("print") {
				return usage(cmd, labrun.UnknownScenario(name))
			}
			table, list := ui.NewTable(), []ui.Object{}
			for _, sc := range lab.Scenarios() {
				table.Add(sc.Name, sc.Title)
				list = append(list, ui.Object{"name": sc.Name, "title": sc.Title})
			}
			return output.results(cmd).Print(list, table.String())
		},
	}
	cmd.Flags().StringVar(&name, "print", "", "print the scenario with this `NAME`")
	output.add(cmd, "text", "")
	return cmd
}

func newLabRunCommand() *cobra.Command {
	var output outputFlag
	var o labrun.Options
	cmd := &cobra.Command{
		Use:   "run [SCENARIO...]",
		Short: "Run scenarios and compare the protocols",
		Long: `Run the given scenarios, or all of them, under each protocol and once per seed.
'zebu lab list' shows the scenarios. A scenario may also be the path of a file. For
each metric, print the median of all seeds and, in brackets, the 99th percentile.
The same seed always gives the same output.

Protocols all use the scenario's timeouts. The systems zookeeper, zebu and etcd
use their own failure detection, and their default settings unless the scenario
has a line such as "tune zookeeper tickTime=100 syncLimit=3".

All start with the same leader. Successive seeds rotate it over the servers, unless
the scenario has a line such as "leader 2".

A run is unfinished if it ends during an outage, or if requests got no response.
The tables count such runs, and mark a value that is only a lower bound with ≥.

Without arguments, the scenarios with Byzantine servers run only if --protocols
includes pbft. If there are more of them than a protocol tolerates, violations are
counted, but do not fail the run.

` + labFormatHelp,
		Example: `  zebu lab run leader-crash
  zebu lab run leader-crash --protocols zookeeper,zebu,etcd
  zebu lab run reads-local reads-quorum --seeds 100
  zebu lab run --report lab.html          # all scenarios, as a page with diagrams
  zebu lab run byzantine-equivocates --protocols zab,raft,paxos,pbft
  zebu lab run ./mine.txt --protocols zab,raft`,
		Args: arguments(0, math.MaxInt, "scenarios"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if output.json() && cmp.Or(o.JSON, "-") != "-" {
				return usage(cmd, errors.New("--json FILE and -o json cannot be combined"))
			}
			if output.json() {
				o.JSON = "-"
			}
			scenarios, err := o.Scenarios(args)
			if err != nil {
				return usage(cmd, err)
			}
			return o.Run(cmd.OutOrStdout(), cmd.ErrOrStderr(), scenarios)
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&o.Protocols, "protocols", lab.DefaultProtocols(),
		"protocols to run: "+strings.Join(lab.Protocols(), ", ")+
			"; or systems: "+strings.Join(lab.Systems(), ", "))
	flags.IntVar(&o.Servers, "servers", 0,
		"number of voting servers (default: that of the scenario)")
	flags.Uint64Var(&o.Seed, "seed", 1, "the first seed")
	flags.IntVar(&o.Seeds, "seeds", 20, "number of seeds")
	flags.StringVar(&o.Report, "report", "",
		"write an HTML page with tables and diagrams to this file")
	flags.StringVar(&o.JSON, "json", "",
		"write all results to this file, as JSON")
	output.add(cmd, "text", "")
	return cmd
}
