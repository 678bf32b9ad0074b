package report

import (
	"flag"
	"fmt"
	"html"
	"os"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the measures and pictures of the reports in docs into the articles")

const (
	docs = "../../docs/"
	// maxReport is the largest size of the committed report in bytes.
	maxReport = 1_500_000
)

var (
	measuredBlock = regexp.MustCompile(`(?s)<!-- measured ([\w-]+): ([^\n]*?) -->\n.*?<!-- end -->`)
	sectionOf     = regexp.MustCompile(`(?s)<section id="([\w-]+)" class="scenario">(.*?)</section>`)
	columnsOf     = regexp.MustCompile(`<th scope="colgroup" colspan="3">(.*?)</th>`)
	rowOf         = regexp.MustCompile(`<tr><th scope="row">(.*?)</th>(.*?)</tr>`)
	cellOf        = regexp.MustCompile(`<td class="n"[^>]*>(.*?)</td><td class="n">(.*?)</td><td`)
	scenarioOf    = regexp.MustCompile("[( \n]`([a-z-]+)`[,)]")
)

// TestDocument checks that each article has the same numbers as the report next to it, and that its
// text names all scenarios, and no others.
func TestDocument(t *testing.T) {
	for _, name := range []string{"zab-vs-raft", "paxos-and-pbft"} {
		checkNumbers(t, docs+name+".md", docs+name+".html")
		checkImages(t, docs+name+".md", docs+name+".html")
	}
}

func checkNumbers(t *testing.T, docFile, reportFile string) {
	page, err := os.ReadFile(reportFile)
	must(t, err)
	if len(page) > maxReport {
		t.Errorf("%s has %d bytes, at most %d should be committed", reportFile, len(page), maxReport)
	}
	doc, err := os.ReadFile(docFile)
	must(t, err)
	sections := map[string]string{}
	for _, m := range sectionOf.FindAllStringSubmatch(string(page), -1) {
		sections[m[1]] = m[2]
	}
	named := map[string]bool{}
	for _, m := range scenarioOf.FindAllStringSubmatch(string(doc), -1) {
		named[m[1]] = true
		if sections[m[1]] == "" {
			t.Errorf("there is no scenario %s in the report", m[1])
		}
	}
	for name := range sections {
		if !named[name] {
			t.Errorf("the article does not name scenario %s", name)
		}
	}
	blocks := 0
	renewed := measuredBlock.ReplaceAllStringFunc(string(doc), func(block string) string {
		blocks++
		m := measuredBlock.FindStringSubmatch(block)
		table, err := measuredTable(sections[m[1]], strings.Split(m[2], "; "))
		if err != nil {
			t.Errorf("%s: %v", m[1], err)
			return block
		}
		return fmt.Sprintf("<!-- measured %s: %s -->\n%s<!-- end -->", m[1], m[2], table)
	})
	switch {
	case blocks < 3:
		t.Errorf("only %d tables of measures", blocks)
	case renewed == string(doc):
	case *update:
		must(t, os.WriteFile(docFile, []byte(renewed), 0o644))
	default:
		t.Errorf("%s has other numbers than the report: go test ./lab/report -run TestDocument -update", docFile)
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
