package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"zebu/lab"
	labreport "zebu/lab/report"
)

func newLabCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lab",
		Short: "Compare ZAB, Raft, Paxos and PBFT in a simulation",
		Long: `Run ZAB (zebu's own election and broadcast) and Raft (go.etcd.io/raft/v3) with the
same simulated network, disk and clock, the same clients and the same faults, and
compare them. Multi-Paxos and PBFT, written for teaching, can run beside them.`,
	}
	cmd.AddCommand(newLabRunCommand(), newLabListCommand(), newLabServeCommand())
	return cmd
}

func newLabListCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the scenarios",
		Args:  maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
			for _, sc := range lab.Scenarios() {
				fmt.Fprintf(w, "%s\t%s\n", sc.Name, sc.Title) // Flush returns the error
			}
			return w.Flush()
		},
	}
}

type labFlags struct {
	protocols    []string
	servers      int
	seed         uint64
	seeds        int
	report, json string
}

func newLabRunCommand() *cobra.Command {
	var f labFlags
	cmd := &cobra.Command{
		Use:   "run [SCENARIO...]",
		Short: "Run scenarios and compare the protocols",
		Long: `Run the given scenarios, or all of them, under each protocol and once for every
seed. 'zebu lab list' shows the scenarios. A scenario may also be the path of a
file. For each measure, print the median of all seeds and, in brackets, the 99th
percentile. The same seed always gives the same output.

Without arguments, the scenarios with Byzantine servers run only if --protocols
has pbft. If there are more of them than a protocol tolerates, violations are
counted, but are no error.`,
		Example: `  zebu lab run leader-crash
  zebu lab run reads-local reads-quorum --seeds 100
  zebu lab run --report lab.html          # all scenarios, as a page with diagrams
  zebu lab run byzantine-equivocates --protocols zab,raft,paxos,pbft
  zebu lab run ./mine.txt --protocols zab,raft`,
		RunE: func(cmd *cobra.Command, args []string) error {
			scenarios, err := f.scenarios(args)
			if err != nil {
				return &exitError{exitInvalid, usageError{cmd, err}}
			}
			return f.run(cmd.OutOrStdout(), cmd.ErrOrStderr(), scenarios)
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&f.protocols, "protocols", lab.DefaultProtocols(),
		"protocols to run: "+strings.Join(lab.Protocols(), ", "))
	flags.IntVar(&f.servers, "servers", 0,
		"number of voting servers (default: that of the scenario)")
	flags.Uint64Var(&f.seed, "seed", 1, "the first seed")
	flags.IntVar(&f.seeds, "seeds", 20, "number of seeds")
	flags.StringVar(&f.report, "report", "",
		"write an HTML page with tables and diagrams to this file")
	flags.StringVar(&f.json, "json", "",
		"write all results to this file, as JSON; - writes them to standard output, without tables")
	return cmd
}

// scenarios returns the scenarios that the arguments name, or all. It also checks the flags.
func (f *labFlags) scenarios(args []string) (all []*lab.Scenario, err error) {
	known := lab.Protocols()
	for _, p := range f.protocols {
		if !slices.Contains(known, p) {
			return nil, fmt.Errorf("--protocols %s: expected some of %s", p, strings.Join(known, ", "))
		}
	}
	if f.seeds < 1 || f.seeds > 100000 || len(f.protocols) == 0 {
		return nil, errors.New("expected at least one of --protocols, and --seeds from 1 to 100000")
	}
	if len(args) == 0 {
		all = lab.Scenarios()
		if !slices.Contains(f.protocols, lab.PBFT) {
			all = slices.DeleteFunc(all, (*lab.Scenario).HasByzantineFaults)
		}
	}
	for _, arg := range args {
		sc := lab.Lookup(arg)
		if sc == nil {
			if sc, err = scenarioFile(arg); err != nil {
				return nil, err
			}
		}
		all = append(all, sc)
	}
	for i := range all {
		if f.servers == 0 {
			break
		}
		if all[i], err = all[i].WithServers(f.servers); err != nil {
			return nil, fmt.Errorf("%s with --servers %d: %w", all[i].Name, f.servers, err)
		}
	}
	return all, nil
}

// scenarioFile reads a scenario from a file.
func scenarioFile(path string) (*lab.Scenario, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) && !strings.ContainsAny(path, "/.") {
		return nil, fmt.Errorf("unknown scenario %q: 'zebu lab list' shows all", path)
	}
	if err != nil {
		return nil, err
	}
	return lab.ParseScenario(strings.TrimSuffix(filepath.Base(path), ".txt"), string(text))
}

// labResult is written by --json.
type labResult struct {
	Cost   string       `json:"cost"`
	Runs   []lab.Run    `json:"runs"`
	Series []lab.Series `json:"series"`
}

// run runs the scenarios and writes the results.
func (f *labFlags) run(out, errs io.Writer, scenarios []*lab.Scenario) error {
	result := labResult{Cost: lab.CostModel()}
	violations, byzantineViolations := 0, false
	warnings := f.warn(errs, scenarios)
	all := len(scenarios) * len(f.protocols) * f.seeds
	var finished atomic.Int64
	shown := newProgress(errs)
	defer shown.clear()
	for _, sc := range scenarios {
		var series []lab.Series
		for _, p := range f.protocols {
			run, s, err := lab.SweepWithProgress(sc, p, f.seed, f.seeds, func() {
				n := finished.Add(1)
				shown.show(func() string { return fmt.Sprintf("%d of %d runs: %s, %s", n, all, sc.Name, p) })
			})
			if err != nil {
				return err
			}
			run.Warnings = warnings[len(result.Runs)]
			byzantineViolations = byzantineViolations || slices.ContainsFunc(s.Stats, func(st lab.Stat) bool {
				return st.Name == "byzantineViolations" && st.Max > 0
			})
			result.Runs, series = append(result.Runs, *run), append(series, s)
			violations += s.Violations
			if s.Violated != "" {
				shown.clear()
				fmt.Fprintf(errs, "zebu: %s, %s, %s\n", sc.Name, p, s.Violated)
			}
		}
		result.Series = append(result.Series, series...)
		if f.json != "-" {
			shown.clear()
			if err := labTable(out, sc, series); err != nil {
				return err
			}
		}
	}
	shown.clear()
	if err := f.write(out, &result); err != nil {
		return err
	}
	switch {
	case f.json == "-":
		out = errs
	case violations > 0:
	case byzantineViolations:
		fmt.Fprintf(out, "More Byzantine servers than a protocol tolerates caused violations. "+
			"There were no other violations in %d runs.\n", all)
	default:
		fmt.Fprintf(out, "The protocols kept their guarantees in all %d runs.\n", all)
	}
	if f.report != "" {
		fmt.Fprintf(out, "Wrote the report to %s\n", f.report)
	}
	if violations > 0 {
		return fmt.Errorf("the protocols violated their guarantees %d times in %d runs",
			violations, all)
	}
	return nil
}

// warn prints the warnings for each scenario and protocol, and returns them in this order.
func (f *labFlags) warn(errs io.Writer, scenarios []*lab.Scenario) (all [][]string) {
	for _, sc := range scenarios {
		for _, p := range f.protocols {
			warnings := lab.Warnings(sc, p, f.seed)
			for _, text := range warnings {
				fmt.Fprintf(errs, "zebu: %s, %s: %s\n", sc.Name, p, text)
			}
			all = append(all, warnings)
		}
	}
	return all
}

// write writes the files for --json and --report.
func (f *labFlags) write(out io.Writer, result *labResult) error {
	if f.json == "-" {
		if err := json.NewEncoder(out).Encode(result); err != nil {
			return err
		}
	} else if f.json != "" {
		if err := writeFile(f.json, func(w io.Writer) error { return json.NewEncoder(w).Encode(result) }); err != nil {
			return err
		}
	}
	if f.report == "" {
		return nil
	}
	return writeFile(f.report, func(w io.Writer) error {
		return labreport.Write(w, result.Runs, result.Series, result.Cost)
	})
}

func writeFile(path string, write func(w io.Writer) error) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(write(file), file.Close())
}

// labTable prints the measures of a scenario, with a column for each protocol.
func labTable(out io.Writer, sc *lab.Scenario, series []lab.Series) error {
	seeds := "1 seed"
	if n := series[0].Seeds; n > 1 {
		seeds = fmt.Sprintf("%d seeds: median (99th percentile)", n)
	}
	fmt.Fprintf(out, "%s: %s\n%d servers, %s\n", sc.Name, sc.Title, sc.Servers, seeds)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, " ")
	for i := range series {
		fmt.Fprint(w, "\t", series[i].Protocol)
	}
	fmt.Fprintln(w)
	for _, row := range labRows(series) {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	fmt.Fprintln(w)
	return w.Flush()
}

// labRows returns the measures of several protocols side by side. It leaves out those that are 0
// for all protocols.
func labRows(series []lab.Series) (rows [][]string) {
	var names []string
	cells := map[string][]string{}
	nonZero := map[string]bool{}
	for i := range series {
		for _, st := range series[i].Stats {
			if cells[st.Name] == nil {
				names = append(names, st.Name)
				cells[st.Name] = append([]string{"  " + st.Title}, slices.Repeat([]string{"-"}, len(series))...)
			}
			nonZero[st.Name] = nonZero[st.Name] || st.Max > 0
			text := labValue(st.Unit, st.Median)
			if series[i].Seeds > 1 {
				text += " (" + labValue(st.Unit, st.P99) + ")"
			}
			cells[st.Name][i+1] = text
		}
	}
	order := lab.MeasureNames()
	slices.SortStableFunc(names, func(a, b string) int { return slices.Index(order, a) - slices.Index(order, b) })
	for _, name := range names {
		if nonZero[name] {
			rows = append(rows, cells[name])
		}
	}
	return rows
}

// labValue formats a measure with its unit.
func labValue(unit string, v float64) string {
	switch {
	case unit == "us" && v >= 1e6:
		return fmt.Sprintf("%.2f s", v/1e6)
	case unit == "us" && v >= 100e3:
		return fmt.Sprintf("%.0f ms", v/1e3)
	case unit == "us":
		return fmt.Sprintf("%.1f ms", v/1e3)
	case unit == "1/s":
		return fmt.Sprintf("%.0f/s", v)
	case v == float64(int64(v)):
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.2f", v)
}
