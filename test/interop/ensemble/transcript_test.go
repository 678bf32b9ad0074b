package ensemble

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// step is a part of a guide: commands, and what they print.
//
// In a "console" block, each command follows "$ ", and the other lines are its output. An "sh"
// block has only commands, so that it can be pasted. If a "text" block follows, that is their
// output. A comment such as <!-- test: retry fails --> before a block has options:
//
//	retry       the command is repeated until it has this output
//	fails       its exit code is not 0
//	terminal=N  it replaces the program in terminal N, and keeps running. A "text" block with this
//	            option is later output of that program, or with "input" what the reader types
type step struct {
	script   string
	output   string
	checked  bool // the page shows the output
	options  []string
	terminal string
}

func (s step) has(option string) bool { return slices.Contains(s.options, option) }

var (
	fencedBlock    = regexp.MustCompile("(?s)(?:<!-- test: ([^\n]*) -->\n)?```(\\w*)\n(.*?)```")
	terminalOption = regexp.MustCompile(`terminal=(\d)`)
)

// section returns the text below a heading of a page, up to the next heading. With the heading "",
// it returns the whole page.
func section(t *testing.T, page, heading string) string {
	t.Helper()
	data, err := os.ReadFile("../../../docs/" + page)
	require.NoError(t, err)
	if heading == "" {
		return string(data)
	}
	_, text, found := strings.Cut(string(data), "## "+heading)
	require.True(t, found, "%s has no section %q", page, heading)
	text, _, _ = strings.Cut(text, "\n##")
	return text
}

func parseSteps(text string) (steps []step) {
	for _, block := range fencedBlock.FindAllStringSubmatch(text, -1) {
		options, language, body := block[1], block[2], block[3]
		s := step{options: strings.Fields(options), checked: language != "sh"}
		if match := terminalOption.FindStringSubmatch(options); match != nil {
			s.terminal = match[1]
		}
		switch {
		case language == "sh":
			s.script = strings.TrimSpace(body)
			steps = append(steps, s)
		case language == "console":
			for _, command := range strings.Split("\n"+body, "\n$ ")[1:] {
				s.script, s.output, _ = strings.Cut(command, "\n")
				steps = append(steps, s)
			}
		case language == "text" && s.terminal != "":
			s.output = body
			steps = append(steps, s)
		case language == "text":
			last := &steps[len(steps)-1]
			last.output, last.checked = body, true
		}
	}
	return steps
}

// varying matches what differs between runs: numbers, with the units of times and sizes.
var varying = regexp.MustCompile(`0x[0-9a-f]+|\d+([.,]\d+)*( ?(µs|ms|s|B|KiB|MiB)\b)?`)

func normalLines(text string) (lines []string) {
	for line := range strings.Lines(varying.ReplaceAllString(text, "N")) {
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return lines
}

// compareOutput ignores numbers and spacing. It also ignores the order of lines, because any server
// may become the leader. "…" stands for any text, and alone on its line for any other lines.
func compareOutput(shown, printed string) error {
	rest, complete := normalLines(printed), true
	for _, line := range normalLines(shown) {
		if line == "…" {
			complete = false
			continue
		}
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(line), "…", ".*") + "$"
		i := slices.IndexFunc(rest, regexp.MustCompile(pattern).MatchString)
		if i < 0 {
			return fmt.Errorf("the output lacks the line %q", line)
		}
		rest = slices.Delete(rest, i, i+1)
	}
	if complete && len(rest) > 0 {
		return fmt.Errorf("the page lacks the line %q", rest[0])
	}
	return nil
}

func TestCompareOutput(t *testing.T) {
	const printed = "zk1  follower 0x1a\nzk2  leader   after 1.5 s\n"
	for shown, fits := range map[string]bool{
		"zk1 leader after 20 ms\nzk2 follower 0x2": true,
		"zk3 leader …\n…":                          true,
		"zk3 leader …":                             false,
		"zk1 follower …\nzk2 follower …\n…":        false,
		"zk1 follower\n…":                          false,
		"":                                         false,
	} {
		err := compareOutput(shown, printed)
		assert.Equal(t, fits, err == nil, "%q: %v", shown, err)
	}
}
