// Package labrun runs the scenarios of 'zebu lab run', and writes their results as tables, as JSON
// and as a page. It also has the server of 'zebu lab serve'.
package labrun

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

	"zebu/internal/sys/vfs"
	"zebu/internal/text/textfile"
	"zebu/internal/text/ui"
	"zebu/lab"
	"zebu/lab/report"
)

// Options are the flags of 'zebu lab run'.
type Options struct {
	Protocols []string
	Servers   int    // 0 keeps the number of the scenario
	Seed      uint64 // the first one
	Seeds     int
	Report    string // file for the page, or ""
	JSON      string // file for the results, "-" for standard output, or ""
}

// Scenarios returns the scenarios that the arguments name, or all. It also checks the flags.
func (o *Options) Scenarios(args []string) (all []*lab.Scenario, err error) {
	known := append(lab.Protocols(), lab.Systems()...)
	for _, p := range o.Protocols {
		if !slices.Contains(known, p) {
			return nil, fmt.Errorf("--protocols %s: expected some of %s",
				p, strings.Join(known, ", "))
		}
	}
	if o.Seeds < 1 || o.Seeds > 100000 || len(o.Protocols) == 0 {
		return nil, errors.New("expected at least one of --protocols, and --seeds from 1 to 100000")
	}
	if len(args) == 0 {
		all = lab.Scenarios()
		if !slices.Contains(o.Protocols, lab.PBFT) {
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
		if o.Servers == 0 {
			break
		}
		if all[i], err = all[i].WithServers(o.Servers); err != nil {
			return nil, fmt.Errorf("%s with --servers %d: %w", all[i].Name, o.Servers, err)
		}
	}
	return all, nil
}

// UnknownScenario returns the error for a name that no built-in scenario has.
func UnknownScenario(name string) error {
	return fmt.Errorf("unknown scenario %q: 'zebu lab list' lists them", name)
}

// scenarioFile reads a scenario from a file.
func scenarioFile(path string) (*lab.Scenario, error) {
	text, err := textfile.ReadBytes(path)
	if errors.Is(err, os.ErrNotExist) && !strings.ContainsAny(path, "/.") {
		return nil, UnknownScenario(path)
	}
	if err != nil {
		return nil, err
	}
	return lab.ParseScenario(strings.TrimSuffix(filepath.Base(path), ".txt"), string(text))
}

// Result is written by --json.
type Result struct {
	Cost   string       `json:"cost"`
	Runs   []lab.Run    `json:"runs"`
	Series []lab.Series `json:"series"`
}

// Run runs the scenarios and writes the results.
func (o *Options) Run(out, errs io.Writer, scenarios []*lab.Scenario) error {
	if err := o.checkDirectories(); err != nil {
		return err
	}
	result := Result{Cost: lab.CostModel()}
	violations, byzantineViolations := 0, false
	warnings := o.warn(errs, scenarios)
	all := len(scenarios) * len(o.Protocols) * o.Seeds
	var finished atomic.Int64
	progress := ui.NewProgress(errs)
	defer progress.Clear()
	for _, sc := range scenarios {
		var series []lab.Series
		sc.MaxEvents = o.maxEvents()
		for _, p := range o.Protocols {
			run, s, err := lab.Sweep(sc, p, o.Seed, o.Seeds, func() {
				n := finished.Add(1)
				progress.Show(func() string {
					return fmt.Sprintf("%d of %d runs: %s, %s", n, all, sc.Name, p)
				})
			})
			if err != nil {
				return err
			}
			run.Warnings = warnings[len(result.Runs)]
			if run.CutFrom > 0 {
				progress.Clear()
				run.Warnings = append(run.Warnings, warnOfCut(errs, run))
			}
			byzantineViolations = byzantineViolations || statOf(s, "byzantineViolations").Max > 0
			result.Runs, series = append(result.Runs, *run), append(series, s)
			violations += s.Violations
			if s.Violated != "" {
				progress.Clear()
				fmt.Fprintf(errs, "zebu: %s, %s, %s\n", sc.Name, p, s.Violated)
			}
		}
		result.Series = append(result.Series, series...)
		if o.JSON != "-" {
			progress.Clear()
			if err := printTable(out, sc, series); err != nil {
				return err
			}
		}
	}
	progress.Clear()
	if err := o.write(out, &result); err != nil {
		return err
	}
	switch {
	case o.JSON == "-":
		out = errs
	case violations > 0:
	case byzantineViolations:
		fmt.Fprintf(out, "Violations occurred only with more Byzantine servers than a protocol "+
			"tolerates. There were no other violations in %d runs.\n", all)
	default:
		fmt.Fprintf(out, "The protocols kept their guarantees in all %d runs.\n", all)
	}
	if o.Report != "" {
		fmt.Fprintf(out, "Wrote the report to %s\n", o.Report)
	}
	if violations > 0 {
		return fmt.Errorf("the protocols violated their guarantees %d times in %d runs",
			violations, all)
	}
	return nil
}

// checkDirectories fails if an output file has no directory, so that no runs are wasted.
func (o *Options) checkDirectories() error {
	for _, path := range []string{o.Report, o.JSON} {
		if _, err := os.Stat(filepath.Dir(path)); err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
	}
	return nil
}

// reportEvents limits the events of one run that are recorded for a report.
const reportEvents = 200_000

// maxEvents returns the [lab.Scenario].MaxEvents that the output needs. JSON has all events.
func (o *Options) maxEvents() int {
	switch {
	case o.JSON != "":
		return 0
	case o.Report != "":
		return reportEvents
	}
	return -1
}

// warnOfCut prints and returns the warning about a run that has reached reportEvents.
func warnOfCut(errs io.Writer, run *lab.Run) string {
	text := fmt.Sprintf("the diagram is cut: it has no messages or writes after %s, because the "+
		"run has more than %d events. The table is complete. To see a later part, leave out "+
		"the earlier one with a line \"skip FROM UNTIL\"",
		report.FormatMeasure("us", float64(run.CutFrom)), reportEvents)
	fmt.Fprintf(errs, "zebu: %s, %s: %s\n", run.Scenario, run.Protocol, text)
	return text
}

// warn prints the warnings for each scenario and protocol, and returns them in this order.
func (o *Options) warn(errs io.Writer, scenarios []*lab.Scenario) (all [][]string) {
	for _, sc := range scenarios {
		for _, p := range o.Protocols {
			warnings := lab.Warnings(sc, p, o.Seed)
			for _, text := range warnings {
				fmt.Fprintf(errs, "zebu: %s, %s: %s\n", sc.Name, p, text)
			}
			all = append(all, warnings)
		}
	}
	return all
}

// write writes the files for --json and --report.
func (o *Options) write(out io.Writer, result *Result) error {
	encode := func(w io.Writer) error { return json.NewEncoder(w).Encode(result) }
	var err error
	if o.JSON == "-" {
		err = encode(out)
	} else if o.JSON != "" {
		err = writeFile(o.JSON, encode)
	}
	if err != nil || o.Report == "" {
		return err
	}
	var sections []report.Section
	for at, n := 0, len(o.Protocols); at < len(result.Runs); at += n {
		sections = append(sections,
			report.Section{Runs: result.Runs[at : at+n], Series: result.Series[at : at+n]})
	}
	return writeFile(o.Report, func(w io.Writer) error {
		return report.Write(w, sections, result.Cost)
	})
}

func writeFile(path string, write func(w io.Writer) error) error {
	file, err := vfs.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o666)
	if err != nil {
		return err
	}
	return errors.Join(write(file), file.Close())
}
