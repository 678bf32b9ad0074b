package report

import (
	"flag"
	"fmt"
	"html"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/lab"
	"zebu/test/harness/level"
)

var update = flag.Bool("update", false, "write new tables and pictures into the manual")

const docs = "../../docs/"

// systemSeeds is the number of runs in a table of the systems: the default of --seeds.
const systemSeeds = 20

var (
	measuredBlock = regexp.MustCompile(`(?s)<!-- measured ([\w-]+(?: on systems)?): ([^\n]*?) -->\n.*?<!-- end -->`)
	sectionOf     = regexp.MustCompile(`(?s)<section id="([\w-]+)" class="scenario">(.*?)</section>`)
	columnsOf     = regexp.MustCompile(`<th scope="colgroup" colspan="3">(.*?)</th>`)
	rowOf         = regexp.MustCompile(`<tr><th scope="row">(.*?)</th>(.*?)</tr>`)
	cellOf        = regexp.MustCompile(`<td class="n"[^>]*>(.*?)</td><td class="n">(.*?)</td><td`)
	scenarioOf    = regexp.MustCompile("[( \n]`([a-z-]+)`[,)]")
)

// article is a page of the manual whose figures come from the lab.
type article struct {
	name      string
	scenarios []string
	protocols []string
	firstSeed uint64
	seeds     int
}

// articles returns the articles, with the options that "make reports" uses for them.
func articles() []article {
	raft := article{
		name:      "zab-vs-raft",
		protocols: lab.DefaultProtocols(),
		firstSeed: 1,
		seeds:     100,
	}
	pbft := article{
		name:      "paxos-and-pbft",
		scenarios: []string{"steady", "leader-power"},
		protocols: []string{lab.ZAB, lab.Raft, lab.Paxos, lab.PBFT},
		firstSeed: 6,
		seeds:     20,
	}
	for _, sc := range lab.Scenarios() {
		if sc.HasByzantineFaults() {
			pbft.scenarios = append(pbft.scenarios, sc.Name)
		} else {
			raft.scenarios = append(raft.scenarios, sc.Name)
		}
	}
	return []article{raft, pbft}
}

func (a article) file() string { return docs + a.name + ".md" }

func (a article) text(t *testing.T) string { return readFile(t, a.file()) }

// report runs a scenario with a number of seeds, and returns its report.
func (a article) report(t *testing.T, scenario string, seeds int) string {
	sc := lab.Lookup(scenario)
	require.NotNil(t, sc, "%s uses the unknown scenario %s", a.name, scenario)
	var runs []lab.Run
	var series []lab.Series
	for _, protocol := range a.protocols {
		run, s, err := lab.Sweep(sc, protocol, a.firstSeed, seeds, func() {})
		require.NoError(t, err)
		runs, series = append(runs, *run), append(series, s)
	}
	var page strings.Builder
	require.NoError(t, Write(&page, []Section{{runs, series}}, lab.CostModel()))
	return page.String()
}

// TestDocument checks that each article has its pictures, and names all its scenarios and no
// others.
func TestDocument(t *testing.T) {
	for _, a := range articles() {
		named := map[string]bool{}
		for _, m := range scenarioOf.FindAllStringSubmatch(a.text(t), -1) {
			named[m[1]] = true
			if !slices.Contains(a.scenarios, m[1]) {
				t.Errorf("there is no scenario %s in the report for %s", m[1], a.name)
			}
		}
		for _, name := range a.scenarios {
			if !named[name] {
				t.Errorf("%s does not name scenario %s", a.name, name)
			}
		}
		checkImages(t, a)
	}
}

// TestDocumentNumbers runs the scenarios of the articles' tables, and compares the results.
func TestDocumentNumbers(t *testing.T) {
	if !*update {
		level.NeedLong(t) // it runs each scenario with up to 100 seeds
	}
	for _, a := range articles() {
		checkNumbers(t, a)
	}
}

func checkNumbers(t *testing.T, a article) {
	doc := a.text(t)
	blocks := 0
	renewed := measuredBlock.ReplaceAllStringFunc(doc, func(block string) string {
		blocks++
		m := measuredBlock.FindStringSubmatch(block)
		own := a
		scenario, onSystems := strings.CutSuffix(m[1], " on systems")
		if onSystems {
			own.protocols, own.seeds = lab.Systems(), systemSeeds
		}
		section := sectionOf.FindString(own.report(t, scenario, own.seeds))
		table, err := measuredTable(section, strings.Split(m[2], "; "))
		if err != nil {
			t.Errorf("%s: cannot make the table: %v", m[1], err)
			return block
		}
		return fmt.Sprintf("<!-- measured %s: %s -->\n%s<!-- end -->", m[1], m[2], table)
	})
	switch {
	case blocks == 0 || blocks != strings.Count(doc, "<!-- measured"):
		t.Errorf("%s: only %d tables of measures are well-formed", a.file(), blocks)
	case renewed == doc:
	case *update:
		require.NoError(t, os.WriteFile(a.file(), []byte(renewed), 0o644))
	default:
		t.Errorf("%s has other numbers than a run: go test ./lab/report -run TestDocument -update",
			a.file())
	}
}

// measuredTable returns a table with the median and 99th percentile of some measures of a scenario.
func measuredTable(section string, titles []string) (string, error) {
	var b strings.Builder
	names := columnsOf.FindAllStringSubmatch(section, -1)
	if len(names) == 0 {
		return "", fmt.Errorf("there are no measures in the report")
	}
	b.WriteString("\n| |")
	for _, n := range names {
		b.WriteString(" " + html.UnescapeString(n[1]) + " |")
	}
	b.WriteString("\n|---|" + strings.Repeat("---|", len(names)) + "\n")
	rows := map[string]string{}
	for _, r := range rowOf.FindAllStringSubmatch(section, -1) {
		rows[html.UnescapeString(r[1])] = r[2]
	}
	for _, title := range titles {
		row, ok := rows[title]
		if !ok {
			return "", fmt.Errorf("%q is not measured", title)
		}
		b.WriteString("| " + title + " |")
		for _, c := range cellOf.FindAllStringSubmatch(row, -1) {
			if c[1] == c[2] {
				fmt.Fprintf(&b, " %s |", html.UnescapeString(c[1]))
				continue
			}
			fmt.Fprintf(&b, " %s (%s) |", html.UnescapeString(c[1]), html.UnescapeString(c[2]))
		}
		b.WriteString("\n")
	}
	b.WriteString("\n")
	return b.String(), nil
}
