package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"
)

// section is what a benchmark publishes.
type section struct {
	text string
	// summary has rows of [ratioTable]'s form that are not printed, for [answers].
	summary string
}

// newSection begins the text of a section. It names the command, and the machine with the disk of
// dir.
func newSection(title, command, dir string) *strings.Builder {
	b := new(strings.Builder)
	fmt.Fprintf(b, "## %s\n\n`go run ./bench %s` on %s.\n\n", title, command, describeMachine(dir))
	return b
}

// publish prints the section. If file is set, it also puts the section into that page, or into
// both [pages] if it is their directory.
func (s section) publish(out io.Writer, file string) error {
	if _, err := io.WriteString(out, s.text); err != nil || file == "" {
		return err
	}
	if isCopyOfPages(file) {
		return updatePages(file, s)
	}
	page, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return os.WriteFile(file, []byte(replaceSection(string(page), s.text)), 0o644)
}

// replaceSection replaces the section that has the same heading, or adds the new one at the end.
func replaceSection(page, section string) string {
	heading, _, _ := strings.Cut(section, "\n")
	before, old, found := strings.Cut("\n"+page, "\n"+heading+"\n")
	page = strings.TrimLeft(before+"\n"+section, "\n")
	if _, after, more := strings.Cut(old, "\n## "); found && more {
		page += "\n## " + after
	}
	return page
}

// number formats v with three significant digits. It returns a dash if nothing was measured.
func number(v float64) string { return withDigits(v, 3) }

func withDigits(v float64, digits int) string {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return "–"
	}
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', digits, 64), 64)
	if v >= 1000 {
		return formatCount(int(v))
	}
	return strconv.FormatFloat(v, 'f', -1, 64)
}

// formatCount formats n with commas.
func formatCount(n int) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", formatCount(n/1000), n%1000)
}
