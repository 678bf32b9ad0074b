// Package steps has the scenarios that run unchanged in the lab and on real servers, and computes
// the same figures from both. Package failover runs them on real servers.
//
// A scenario has the lines "leader 1" and "latency 100us", and is neither cold nor tuned. Its
// timeouts are at most 5 s. Its steps have fixed times, and match realStep. A comment that begins
// with a figure is a [Row]: the figure, the number of a group of clients if it needs one, and words
// for its label.
package steps

import (
	"embed"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"zebu/lab"
)

//go:embed *.txt
var files embed.FS

// Scenario is a scenario of the lab, with the figures to compare.
type Scenario struct {
	*lab.Scenario
	Rows []Row
}

// Row is a figure of a scenario.
type Row struct {
	Figure
	Label string
	group int // an index of [lab.Scenario].Groups
}

// Figure is a kind of result.
type Figure struct {
	Tolerance float64 // of a comparison; 0 for an exact one
	format    string  // "" for yes and no
	label     string
	value     func(s Scenario, o Outcome, own []lab.Command) float64
}

// Format returns a value with its unit.
func (f Figure) Format(value float64) string {
	if f.format == "" {
		return map[bool]string{false: "no", true: "yes"}[value > 0]
	}
	return fmt.Sprintf(f.format, value)
}

// Outcome is what a run has shown.
type Outcome struct {
	Commands []lab.Command // their clients are numbered from 2; the first one sends the bursts
	Elected  bool          // a new leader was elected, or the old one again
	Refused  int           // reconfigurations
}

var figures = map[string]Figure{
	"gap":     {0.2, "%.2f s", "time without writes", gap},
	"fresh":   {0.2, "%.2f s", "time to a current read", fresh},
	"latency": {50, "%.0f ms", "latency", latency},
	"failed":  {5, "%.0f %%", "failed writes", share(func(c lab.Command) bool { return !c.OK })},
	"stale":   {5, "%.0f %%", "stale reads", share(isStale)},
	"refused": {0, "%.0f", "refusals", refused},
	"elected": {0, "", "election", elected},
}

// realStep matches the steps that real servers can run.
var realStep = regexp.MustCompile(`^(heal|burst \d+|isolate server \d+|flap server \d+ off .*|` +
	`(power|crash|start|add|remove|disk)( all|( server \d+)+)( x\d+)?)$`)

// check returns an error if real servers would not run a scenario as the lab does.
func check(sc *lab.Scenario) error {
	has := func(line string) bool { return strings.Contains(sc.Text, "\n"+line) }
	waitsLong := func(g lab.Group) bool { return g.Timeout > 5*lab.Second }
	if !has("leader 1\n") || !has("latency 100us\n") || has("tune") ||
		slices.ContainsFunc(sc.Groups, waitsLong) {
		return fmt.Errorf("%s: real servers cannot run with these settings", sc.Name)
	}
	for _, st := range sc.Steps {
		words := strings.Join(append([]string{st.Verb}, st.Args...), " ")
		if st.On != "" || st.Spread != 0 || !realStep.MatchString(words) {
			return fmt.Errorf("%s: real servers cannot run %q", sc.Name, st.Text)
		}
	}
	return nil
}

// All returns the scenarios. It panics if a file is invalid.
func All() (all []Scenario) {
	entries, _ := files.ReadDir(".") // embedded
	for _, e := range entries {
		text, _ := files.ReadFile(e.Name())
		sc, err := lab.ParseScenario(strings.TrimSuffix(e.Name(), ".txt"), string(text))
		if err == nil {
			err = check(sc)
		}
		if err != nil {
			panic(err)
		}
		s := Scenario{Scenario: sc}
		for line := range strings.Lines(sc.Text) {
			words := strings.Fields(line)
			if len(words) > 1 && words[0] == "#" && figures[words[1]].value != nil {
				s.Rows = append(s.Rows, parseRow(words[1:]))
			}
		}
		all = append(all, s)
	}
	return all
}

func parseRow(words []string) Row {
	f := figures[words[0]]
	row := Row{Figure: f, Label: f.label}
	if len(words) > 1 {
		number, _ := strconv.Atoi(words[1]) // 0 matches no client
		row.group, row.Label = number-1, strings.Join(append([]string{f.label}, words[2:]...), " ")
	}
	return row
}

// Reads reports whether the scenario has readers of a mode.
func (s Scenario) Reads(how lab.Strategy) bool {
	return slices.ContainsFunc(s.Groups, func(g lab.Group) bool { return g.Read == how })
}

// Judge returns the value of each row.
func (s Scenario) Judge(o Outcome) (values []float64) {
	groups := []int{-1, -1} // by client
	for i, g := range s.Groups {
		groups = append(groups, slices.Repeat([]int{i}, g.Count)...)
	}
	for _, row := range s.Rows {
		own := slices.DeleteFunc(slices.Clone(o.Commands), func(c lab.Command) bool {
			return groups[c.Client] != row.group
		})
		values = append(values, row.value(s, o, own))
	}
	return values
}

func seconds(t lab.Micros) float64 { return float64(t) / float64(lab.Second) }

// gap returns the longest time without an acknowledged write, up to the end of the scenario.
func gap(s Scenario, o Outcome, _ []lab.Command) (longest float64) {
	times := []lab.Micros{0, s.Duration}
	for _, c := range o.Commands {
		if c.OK && c.Op == "write" {
			times = append(times, min(c.Done, s.Duration))
		}
	}
	slices.Sort(times)
	for i, t := range times[1:] {
		longest = max(longest, seconds(t-times[i]))
	}
	return longest
}

// fresh returns the time from the last step until a read that began later has missed no write.
func fresh(s Scenario, _ Outcome, reads []lab.Command) float64 {
	step, first := s.Steps[len(s.Steps)-1].At, s.Duration
	for _, c := range reads {
		if c.OK && c.Stale == 0 && c.Sent >= step {
			first = min(first, c.Done)
		}
	}
	return seconds(first - step)
}

// latency returns the median time until a request was answered or given up, in milliseconds.
func latency(_ Scenario, _ Outcome, own []lab.Command) float64 {
	var times []float64
	for _, c := range own {
		times = append(times, 1000*seconds(c.Done-c.Sent))
	}
	slices.Sort(times)
	return times[len(times)/2]
}

func share(counts func(lab.Command) bool) func(Scenario, Outcome, []lab.Command) float64 {
	return func(_ Scenario, _ Outcome, own []lab.Command) float64 {
		all := float64(len(own))
		return 100 - 100*float64(len(slices.DeleteFunc(own, counts)))/all
	}
}

func isStale(c lab.Command) bool { return c.Stale > 0 }

func refused(_ Scenario, o Outcome, _ []lab.Command) float64 { return float64(o.Refused) }

func elected(_ Scenario, o Outcome, _ []lab.Command) float64 {
	return map[bool]float64{true: 1}[o.Elected]
}
