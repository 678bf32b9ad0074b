package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// The results are on two pages. README.md answers six questions, and details.md has the rest.
//
//   - A section replaces the one with its heading on README.md, or else on details.md.
//   - A row of README.md that links to a section takes the row with the same title out of that
//     section. So the page itself selects its figures, and they stand only there.
//   - The last table of README.md repeats every row in which zebu is worse than its peer.
const (
	answersFile   = "README.md"
	detailsFile   = "details.md"
	lossesHeading = "\n## Where does zebu lose?\n"
)

// pages has the text of both pages.
type pages struct {
	answers string // README.md before lossesHeading
	losses  string // the rest of README.md
	details string
}

// isOneOfPages reports whether a file is one of the two pages.
func isOneOfPages(file string) bool {
	_, err := os.Stat(filepath.Join(filepath.Dir(file), detailsFile))
	name := filepath.Base(file)
	return err == nil && (name == answersFile || name == detailsFile)
}

// updatePages puts a section into the two pages in dir.
func updatePages(dir string, s section) error {
	first, second := filepath.Join(dir, answersFile), filepath.Join(dir, detailsFile)
	answers, firstErr := os.ReadFile(first)
	details, secondErr := os.ReadFile(second)
	if err := errors.Join(firstErr, secondErr); err != nil {
		return err
	}
	before, after, found := strings.Cut(string(answers), lossesHeading)
	if !found {
		return fmt.Errorf("%s lacks the heading %q", first, strings.TrimSpace(lossesHeading))
	}
	p := pages{answers: before, losses: lossesHeading + after, details: string(details)}
	if err := p.put(s); err != nil {
		return fmt.Errorf("%s is unchanged: %w", first, err)
	}
	return errors.Join(
		os.WriteFile(first, []byte(p.answers+p.losses), 0o644),
		os.WriteFile(second, []byte(p.details), 0o644))
}

var (
	// peerTable matches a [ratioTable] of zebu and a peer. Its group has the rows.
	peerTable  = regexp.MustCompile(`\n\| \| zebu \| \w+ \| ratio \|\n.*\n((?:\|.*\n)*)`)
	emptyTable = regexp.MustCompile(`\n\|.*\n\|---.*\n(\n|$)`)
	lastCell   = regexp.MustCompile(`[^|\n]*\|\n`)
	// rowName matches the first cell of a row, and the second one if that is no figure.
	rowName = regexp.MustCompile(`^\| [^|]+ \|( [A-Za-z][^|]* \|)?`)
	// sectionStart matches the text of [newSection]. Its groups are the title, the name of the
	// command, the words about the machine, and the host and the disk among them.
	sectionStart = regexp.MustCompile("^## (.*)\n\n`go run ./bench (\\w+).*`( on (.*), (.*)\\.)\n")
	notInAnchor  = regexp.MustCompile(`[^a-z0-9 -]`)
)

func (p *pages) put(s section) (err error) {
	m := sectionStart.FindStringSubmatch(s.text)
	title, command, machine, host, disk := m[1], m[2], m[3], m[4], m[5]
	heading := "## " + title
	page, link := &p.details, detailsFile+anchorOf(title)
	if strings.Contains(p.answers, "\n"+heading+"\n") {
		page, link = &p.answers, anchorOf(title)
	}
	text := s.text
	if strings.Contains(p.answers, host) && strings.Contains(p.answers, disk) {
		text = strings.Replace(text, machine, "", 1)
	} else if s.partial {
		return errors.New("the other rows are from another machine or disk")
	}
	if !s.partial { // no figure of an earlier run may remain
		old := linkedRows(link, `[^|]*`)
		p.answers = old.ReplaceAllString(p.answers, "$1| $2 | – | – | – |\n")
		p.losses = old.ReplaceAllString(p.losses, "")
	}
	for _, table := range peerTable.FindAllStringSubmatch(s.text+s.summary, -1) {
		for row := range strings.Lines(table[1]) {
			if p.putRow(command, link, row) {
				text = strings.Replace(text, "\n"+row, "\n", 1)
			}
		}
	}
	// details.md has no ratios.
	text = peerTable.ReplaceAllStringFunc(text, func(table string) string {
		return lastCell.ReplaceAllString(table, "\n")
	})
	text = emptyTable.ReplaceAllString(text, "$1")
	if s.partial {
		text, err = replaceRows(findSection(*page, heading), text)
	}
	*page = replaceSection(*page, text)
	return err
}

// putRow updates README.md with a row of a [peerTable]. It reports whether an answer has taken it.
func (p *pages) putRow(command, link, row string) (taken bool) {
	cells := strings.Split(strings.Trim(row, "| \n"), " | ")
	same := linkedRows(link, regexp.QuoteMeta(cells[0]))
	p.losses = same.ReplaceAllString(p.losses, "")
	if isWorse(cells[0], cells[1], cells[2]) {
		p.losses += fmt.Sprintf("| [`%s`](%s) %s", command, link, row)
	}
	p.answers = same.ReplaceAllString(p.answers, "$1"+row)
	return same.MatchString(p.answers)
}

func anchorOf(title string) string {
	words := notInAnchor.ReplaceAllString(strings.ToLower(title), "")
	return "#" + strings.ReplaceAll(words, " ", "-")
}

// linkedRows matches the rows that begin with a link, and whose title matches a pattern. Its groups
// are the cell with the link, and the title.
func linkedRows(link, title string) *regexp.Regexp {
	return regexp.MustCompile(
		`(?m)^(\| \[[^]]*\]\(` + regexp.QuoteMeta(link) + `\) )\| (` + title + `) \|.*\n`)
}

// isWorse compares two cells of a row. It returns false if one of them was not measured.
func isWorse(title, zebu, peer string) bool {
	if strings.HasSuffix(title, "("+perSecond+")") {
		return parseCell(zebu) < parseCell(peer)
	}
	return parseCell(zebu) > parseCell(peer)
}

func parseCell(cell string) float64 {
	if cell == "never" {
		return math.Inf(1)
	}
	v, err := strconv.ParseFloat(strings.ReplaceAll(cell, ",", ""), 64)
	if err != nil {
		return math.NaN()
	}
	return v
}

// replaceRows returns the old section with the rows of the new one.
func replaceRows(old, text string) (string, error) {
	for row := range strings.Lines(text) {
		name := rowName.FindString(row)
		if name == "" {
			continue
		}
		before, rest, found := strings.Cut(old, "\n"+name)
		if !found {
			return "", fmt.Errorf("the section has no row %s", name)
		}
		_, after, _ := strings.Cut(rest, "\n")
		old = before + "\n" + row + after
	}
	return old, nil
}
