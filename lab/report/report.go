package report

import (
	"cmp"
	"embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"

	"zebu/lab"
)

//go:embed assets
var files embed.FS

// scripts are the files in assets that draw the diagrams. Later files use earlier ones.
var scripts = []string{
	"base.js", "glossary.js", "unpack.js", "trace.js", "words.js", "palette.js", "axis.js",
	"marks.js", "painter.js", "filters.js", "state.js", "outages.js", "focus.js", "diagram.js",
	"legend.js",
}

// Legend returns the HTML that explains the symbols of the diagrams.
func Legend() (string, error) { return readAsset("legend.html") }

// Assets returns the styles and scripts for pages with diagrams. The scripts define the object lab.
// They do not change the page unless they are called.
func Assets() (css, js string, err error) {
	css, err = readAsset("page.css")
	if err != nil {
		return "", "", err
	}
	for _, name := range scripts {
		text, err := readAsset(name)
		if err != nil {
			return "", "", err
		}
		js += text
	}
	return css, js, nil
}

func readAsset(name string) (string, error) {
	raw, err := files.ReadFile("assets/" + name)
	if err != nil {
		return "", fmt.Errorf("read an embedded file: %w", err)
	}
	return string(raw), nil
}

// Section has the results of one scenario. The runs are shown in diagrams, the series in tables.
type Section struct {
	Runs   []lab.Run
	Series []lab.Series
}

// Write writes the page. cost describes the cost model; its paragraphs are separated by empty
// lines.
func Write(w io.Writer, sections []Section, cost string) error {
	css, js, err := Assets()
	if err != nil {
		return err
	}
	start, err := readAsset("main.js")
	if err != nil {
		return err
	}
	text, err := readAsset("page.html")
	if err != nil {
		return err
	}
	t, err := template.New("page").Funcs(functions).Parse(text)
	if err != nil {
		return fmt.Errorf("parse the page's template: %w", err)
	}
	legend, err := Legend()
	if err != nil {
		return err
	}
	p := page{CSS: template.CSS(css), JS: template.JS(js + start), Cost: paragraphs(cost)}
	p.Legend = template.HTML(legend)
	var runs []lab.Run
	var series []lab.Series
	names := map[string]bool{"reading": true, "summary": true, "cost": true} // the page's own ids
	titles := map[string]bool{}
	for _, section := range sections {
		s, err := newScenario(section.Runs, section.Series)
		if err != nil {
			return err
		}
		s.Name, s.Title = unique(names, s.Name, "%s-%d"), unique(titles, s.Title, "%s (%d)")
		p.Scenarios = append(p.Scenarios, s)
		runs, series = append(runs, section.Runs...), append(series, section.Series...)
	}
	p.Title, p.Has = pageTitle(runs, series)
	p.OverviewTitles, p.Overview = overview(p.Scenarios, series)
	if err := t.Execute(w, p); err != nil {
		return fmt.Errorf("write the page: %w", err)
	}
	return nil
}

// unique adds a text to those that are taken. If it is among them, it gets a number.
func unique(taken map[string]bool, text, numbered string) string {
	free := text
	for n := 2; taken[free]; n++ {
		free = fmt.Sprintf(numbered, text, n)
	}
	taken[free] = true
	return free
}

// pageTitle returns the title of the page, and the protocols on it. Both forms of Raft count as
// one.
func pageTitle(runs []lab.Run, series []lab.Series) (string, map[string]bool) {
	var names []string
	has := map[string]bool{}
	add := func(p string) {
		has[family(p)] = true
		if p == lab.RaftPreVote {
			p = lab.Raft
		}
		if !slices.Contains(names, ProtocolName(p)) {
			names = append(names, ProtocolName(p))
		}
	}
	for _, r := range runs {
		add(r.Protocol)
	}
	for _, s := range series {
		add(s.Protocol)
	}
	if len(names) == 1 {
		return names[0] + " in a simulation", has
	}
	return joinWords(names) + " side by side", has
}

// functions are the functions for the template.
var functions = template.FuncMap{
	"protocol": ProtocolName,
	"span":     func(m lab.Micros) string { return formatDuration(float64(m)) },
	"logged": func(protocol string, c lab.Command) string {
		switch {
		case c.Fate == lab.Never || c.Index < 0:
			return absent
		case protocol == lab.Paxos:
			return fmt.Sprintf("slot %d in ballot %d", c.Index, c.Epoch)
		case protocol == lab.PBFT:
			return fmt.Sprintf("number %d in view %d", c.Index, c.Epoch)
		case usesRaftTerms(protocol):
			return fmt.Sprintf("entry %d of term %d", c.Index, c.Epoch)
		default:
			return fmt.Sprintf("zxid %d:%d", c.Epoch, c.Index)
		}
	},
	"fate": func(f lab.Fate) string {
		return map[lab.Fate]string{
			lab.Committed: "kept",
			lab.CutOff:    "cut",
			lab.Never:     "never logged",
			lab.Pending:   "undecided",
		}[f]
	},
	"answer": func(c lab.Command) string {
		switch {
		case c.Done == 0:
			return "still waiting at the end"
		case !c.OK:
			return "failed after " + formatDuration(float64(c.Done-c.Sent))
		case c.Tries > 1:
			return fmt.Sprintf("got a response after %s, %d attempts",
				formatDuration(float64(c.Done-c.Sent)), c.Tries)
		default:
			return "got a response after " + formatDuration(float64(c.Done-c.Sent))
		}
	},
}

// page is the data for the template.
type page struct {
	Title          string
	Has            map[string]bool // by protocol
	Legend         template.HTML
	CSS            template.CSS
	JS             template.JS
	Cost           []paragraph
	OverviewTitles []string // titles of the overview's columns
	Overview       []overviewRow
	Scenarios      []scenario
}

// scenario is one section of the page.
type scenario struct {
	Name, Title, About                string
	Seeds                             int
	Servers                           int
	Columns                           []string // protocols in the table
	series                            []lab.Series
	RunDifferences, SeriesDifferences []Difference
	Table                             []row
	Zero                              []string // titles of measures that are always 0
	Outcomes                          []outcomeTable
	Reads                             []readRow
	Violations                        []string
	Setups, Warnings                  []string
	Runs                              []runSection
	Reduced                           bool // some routine events are left out
	// Data has the packed runs for assets/unpack.js.
	Data template.HTML
}

// runSection is a run in the diagram. Kept is the number of events that the page contains.
type runSection struct {
	lab.Run
	Kept int
}

// hidden reports whether a run is not shown at first. This is the case for Raft with pre-vote if
// its results are the same as those of plain Raft.
func hidden(r lab.Run, runs []lab.Run, series []lab.Series) bool {
	isRaft := func(o lab.Run) bool { return o.Protocol == lab.Raft }
	if r.Protocol != lab.RaftPreVote || r.Measures.Stalled || !slices.ContainsFunc(runs, isRaft) {
		return false
	}
	for _, name := range []string{"elections", "leaders", "staleReads", "cut"} {
		var plain, preVote lab.Stat
		for _, v := range first(valuesOf(series, name)) {
			switch v.protocol {
			case lab.Raft:
				plain = v.stat
			case lab.RaftPreVote:
				preVote = v.stat
			}
		}
		if plain.Median != preVote.Median {
			return false
		}
	}
	return true
}

func first[A, B any](a A, _ B) A { return a }

// row is a row of a scenario's table. It shows one measure.
type row struct {
	Title string
	Cells []cell // one for each protocol
}

// cell has the values of a measure for one protocol.
type cell struct {
	Absent                bool
	Median, P99, Min, Max string
	N                     int
	// Bar and Tail are the median and the 99th percentile, in percent of the greatest value in the
	// row.
	Bar, Tail int

	stat lab.Stat
}

// outcomeTable lists the writes that were in flight at the first fault.
type outcomeTable struct {
	Protocol string
	Writes   []lab.Command
}

// readRow is a summary of the reads with one strategy in a run.
type readRow struct {
	Protocol, Op         string
	Reads, Stale, Failed int
	Median, Max          string
}

func newScenario(runs []lab.Run, series []lab.Series) (scenario, error) {
	s := scenario{series: series}
	for _, d := range Differences(runs, series) {
		if d.Drawn {
			s.RunDifferences = append(s.RunDifferences, d)
		} else {
			s.SeriesDifferences = append(s.SeriesDifferences, d)
		}
	}
	for _, one := range series {
		s.Name, s.Title = one.Scenario, one.Title
		s.Servers, s.Seeds = one.Servers, max(s.Seeds, one.Seeds)
		s.Columns = append(s.Columns, one.Protocol)
		s.Setups = append(s.Setups, ProtocolName(one.Protocol)+": "+one.Setup)
		if one.Violations > 0 {
			s.Violations = append(s.Violations,
				fmt.Sprintf("%s: %s over all seeds", ProtocolName(one.Protocol),
					formatCount(one.Violations, "violation", "violations")))
		}
	}
	s.Warnings = Notes(series)
	var packed []packedRun
	for _, r := range runs {
		s.Name, s.Title, s.About, s.Servers = r.Scenario, r.Title, r.About, r.Servers
		for _, v := range r.Violations {
			s.Violations = append(s.Violations, ProtocolName(r.Protocol)+": "+v)
		}
		for _, w := range slices.Concat(r.Warnings, diagramNotes(r, series)) {
			s.Warnings = append(s.Warnings, ProtocolName(r.Protocol)+": "+w)
		}
		if writes := InFlight(r); len(writes) > 0 {
			s.Outcomes = append(s.Outcomes, outcomeTable{r.Protocol, writes})
		}
		s.Reads = append(s.Reads, readRows(r)...)
		if len(r.Events) > 0 {
			one := pack(r)
			one.Hidden = hidden(r, runs, series)
			packed = append(packed, one)
			s.Reduced = s.Reduced || len(one.Gaps) > 0
			s.Runs = append(s.Runs, runSection{r, len(one.Columns[colKind])})
		}
	}
	s.Table, s.Zero = table(series)
	if len(packed) > 0 {
		data, err := compress(packed)
		if err != nil {
			return s, err
		}
		s.Data = template.HTML(data) // base64 needs no escaping in HTML
	}
	return s, nil
}

// table returns a row for each measure, in the order in which they first occur. For measures that
// are always 0, it returns only the title.
func table(series []lab.Series) (rows []row, zero []string) {
	greatest := map[string]float64{}
	for _, s := range series {
		for _, st := range s.Stats {
			greatest[st.Name] = max(greatest[st.Name], st.Max)
		}
	}
	// The rows "by TRUNC" and "by a snapshot" continue the title of this one.
	greatest["diffs"] += greatest["truncs"] + greatest["snaps"]
	seen := map[string]bool{}
	for _, s := range series {
		for _, st := range s.Stats {
			switch {
			case seen[st.Name]:
			case greatest[st.Name] == 0:
				zero = append(zero, st.Title)
			default:
				rows = append(rows, tableRow(st, series))
			}
			seen[st.Name] = true
		}
	}
	return rows, zero
}

func tableRow(of lab.Stat, series []lab.Series) row {
	r := row{Title: of.Title}
	most := 0.0
	for _, s := range series {
		c := newCell(of.Name, s)
		most = max(most, c.stat.P99)
		r.Cells = append(r.Cells, c)
	}
	bar := func(v float64, isLowerBound bool) int {
		if isLowerBound {
			return 100 // it may never end, which is the worst result
		}
		return int(100*max(0, v)/cmp.Or(most, 1) + 0.5)
	}
	for i := range r.Cells {
		c := &r.Cells[i]
		c.Bar, c.Tail = bar(c.stat.Median, c.stat.MedianAtLeast), bar(c.stat.P99, c.stat.P99AtLeast)
	}
	return r
}

// newCell returns the cell for a measure of a series. tableRow adds the bars.
func newCell(name string, s lab.Series) cell {
	for _, st := range s.Stats {
		if st.Name == name && st.N > 0 {
			median := formatMedian(st)
			if st.N < s.Seeds {
				median += fmt.Sprintf(" [only %d of %d runs]", st.N, s.Seeds)
			}
			return cell{
				N:      st.N,
				Median: median,
				P99:    formatP99(st),
				Min:    atLeast[st.Unfinished == st.N] + formatValue(st.Min, st.Unit),
				Max:    atLeast[st.Unfinished > 0] + formatValue(st.Max, st.Unit),
				stat:   st,
			}
		}
	}
	return cell{Absent: true}
}

func readRows(r lab.Run) []readRow {
	var rows []readRow
	times := map[string][]lab.Micros{}
	for _, c := range r.Commands {
		if c.Op == "write" {
			continue
		}
		i := slices.IndexFunc(rows, func(row readRow) bool { return row.Op == c.Op })
		if i < 0 {
			i = len(rows)
			rows = append(rows, readRow{Protocol: r.Protocol, Op: c.Op})
		}
		switch {
		case !c.OK:
			rows[i].Failed++
		default:
			rows[i].Reads++
			times[c.Op] = append(times[c.Op], c.Done-c.Sent)
			if c.Stale > 0 {
				rows[i].Stale++
			}
		}
	}
	for i := range rows {
		ts := times[rows[i].Op]
		rows[i].Median, rows[i].Max = absent, absent
		if len(ts) > 0 {
			slices.Sort(ts)
			rows[i].Median, rows[i].Max = formatDuration(float64(ts[(len(ts)-1)/2])),
				formatDuration(float64(ts[len(ts)-1]))
		}
	}
	slices.SortStableFunc(rows, func(a, b readRow) int { return strings.Compare(a.Op, b.Op) })
	return rows
}

// summaryMeasures has the measures in the table at the top of the page.
var summaryMeasures = []string{"timeToLeader", "unavailable", "messagesPerCommit",
	"fsyncsPerCommit", "ackLatency.p50", "cut", "staleReads", "byzantineViolations"}

// overviewRow is a row of that table.
type overviewRow struct {
	Name, Title string
	Protocol    string
	First       bool // first row of the scenario
	Span        int  // number of rows of the scenario
	Cells       []cell
}

func overview(all []scenario, series []lab.Series) (titles []string, rows []overviewRow) {
	var names []string
	for _, h := range summaryMeasures {
		if _, title := valuesOf(series, h); title != "" {
			names, titles = append(names, h), append(titles, title)
		}
	}
	for _, s := range all {
		first := len(rows)
		for _, one := range s.series {
			r := overviewRow{
				Name:     s.Name,
				Title:    s.Title,
				Protocol: one.Protocol,
				First:    len(rows) == first,
			}
			for _, name := range names {
				r.Cells = append(r.Cells, newCell(name, one))
			}
			rows = append(rows, r)
		}
		if len(rows) > first {
			rows[first].Span = len(rows) - first
		}
	}
	return titles, rows
}

// paragraph is a paragraph with an optional heading.
type paragraph struct{ Head, Text string }

// paragraphs splits a text at empty lines. If a paragraph begins with one or two words and a full
// stop or colon, they become its heading.
func paragraphs(text string) []paragraph {
	var ps []paragraph
	for _, p := range strings.Split(strings.TrimSpace(text), "\n\n") {
		p = strings.Join(strings.Fields(p), " ")
		head := ""
		end := strings.IndexAny(p, ".:")
		if end > 0 && strings.Count(p[:end], " ") < 2 && strings.HasPrefix(p[end+1:], " ") {
			head, p = p[:end], p[end+2:]
		}
		if p != "" {
			ps = append(ps, paragraph{head, p})
		}
	}
	return ps
}
