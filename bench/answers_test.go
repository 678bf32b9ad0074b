package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	testAnswers = `# Benchmarks

2 cores, 4 GiB of memory, ext4.

## How fast?

| [Apache](details.md#api-one-server) | set (/s) | 1 | 1 | 1 |
| [Apache](details.md#other) | set (/s) | 7 | 7 | 1 |

## Overload?

old

## Where does zebu lose?

| Command | Result | zebu | peer | ratio |
|---|---|---:|---:|---:|
| [old](details.md#api-one-server) | renamed (ms) | 2 | 1 | 2 |
| [other](details.md#other) | get (ms) | 2 | 1 | 2 |
`
	testDetails = "# Details\n\n## API, one server\n\nold\n\n## Other\n\nkept\n"
)

// testPages is a directory with both pages.
type testPages struct {
	t   *testing.T
	dir string
}

func newTestPages(t *testing.T) testPages {
	p := testPages{t, t.TempDir()}
	for name, text := range map[string]string{answersFile: testAnswers, detailsFile: testDetails} {
		require.NoError(t, os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o644))
	}
	return p
}

func (p testPages) publish(s section) error {
	return s.publish(io.Discard, filepath.Join(p.dir, answersFile))
}

func (p testPages) read() (answers, details string) {
	first, err := os.ReadFile(filepath.Join(p.dir, answersFile))
	require.NoError(p.t, err)
	second, err := os.ReadFile(filepath.Join(p.dir, detailsFile))
	require.NoError(p.t, err)
	return string(first), string(second)
}

func peerRows(rows ...string) string {
	return "\n| | zebu | Apache | ratio |\n|---|---:|---:|---:|\n" + strings.Join(rows, "\n") + "\n"
}

func oneServer(rows ...string) section {
	const start = "## API, one server\n\n" +
		"`go run ./bench compare` on 2 cores, 4 GiB of memory, ext4.\n"
	return section{text: start + "\nMethod.\n" + peerRows(rows...)}
}

func TestRowsAreDividedBetweenThePages(t *testing.T) {
	p := newTestPages(t)
	s := oneServer("| set (/s) | 900 | 1,200 | 0.75 |", "| get (/s) | 1,200 | 900 | 1.3 |",
		"| get (ms) | 3 | 2 | 1.5 |", "| start (s) | 3 | – | – |")
	s.summary = peerRows("| hang (s) | never | 9 | – |", "| kill (s) | 9 | never | – |")
	for range 2 { // a second run changes nothing
		require.NoError(t, p.publish(s))
		answers, details := p.read()
		assert.Contains(t, answers, `
| [Apache](details.md#api-one-server) | set (/s) | 900 | 1,200 | 0.75 |
| [Apache](details.md#other) | set (/s) | 7 | 7 | 1 |
`)
		const loss = "| [`compare`](details.md#api-one-server) "
		_, losses, _ := strings.Cut(answers, "---:|\n")
		assert.Equal(t, "| [other](details.md#other) | get (ms) | 2 | 1 | 2 |\n"+
			loss+"| set (/s) | 900 | 1,200 | 0.75 |\n"+
			loss+"| get (ms) | 3 | 2 | 1.5 |\n"+
			loss+"| hang (s) | never | 9 | – |\n", losses)
		assert.Equal(t, "# Details\n\n## API, one server\n\n`go run ./bench compare`\n"+`
Method.

| | zebu | Apache |
|---|---:|---:|
| get (/s) | 1,200 | 900 |
| get (ms) | 3 | 2 |
| start (s) | 3 | – |

## Other

kept
`, details)
	}
}

func TestFullRunLeavesNoOldFigure(t *testing.T) {
	p := newTestPages(t)
	require.NoError(t, p.publish(oneServer("| get (/s) | 2 | 1 | 2 |")))
	answers, _ := p.read()
	assert.Contains(t, answers, "#api-one-server) | set (/s) | – | – | – |\n")
	assert.NotContains(t, answers, "renamed")

	require.NoError(t, p.publish(oneServer("| set (/s) | 2 | 1 | 2 |")))
	_, details := p.read()
	assert.Contains(t, details, "Method.\n\n## Other", "an empty table remains")
}

func TestPartialRunKeepsTheOtherRows(t *testing.T) {
	p := newTestPages(t)
	require.NoError(t, p.publish(oneServer(
		"| set (/s) | 4 | 2 | 2 |", "| get (ms) | 3 | 2 | 1.5 |", "| list (ms) | 8 | 4 | 2 |")))
	answers, details := p.read()
	part := oneServer("| get (ms) | 1 | 2 | 0.5 |")
	part.partial = true
	require.NoError(t, p.publish(part))
	const loss = "| [`compare`](details.md#api-one-server) | get (ms) | 3 | 2 | 1.5 |\n"
	require.Contains(t, answers, loss)
	wantAnswers := strings.Replace(answers, loss, "", 1)
	wantDetails := strings.Replace(details, "| get (ms) | 3 |", "| get (ms) | 1 |", 1)

	for old, other := range map[string]string{"get (ms)": "sync (ms)", "2 cores": "8 cores"} {
		foreign := section{text: strings.Replace(part.text, old, other, 1), partial: true}
		assert.ErrorContains(t, p.publish(foreign), "is unchanged", other)
	}
	answers, details = p.read()
	assert.Equal(t, wantAnswers, answers)
	assert.Equal(t, wantDetails, details)
}

func TestSectionOfTheFirstPageFromAnotherMachine(t *testing.T) {
	p := newTestPages(t)
	const text = "## Overload?\n\n" +
		"`go run ./bench abuse` on 8 cores, 4 GiB of memory, ext4.\n\nnew\n"
	require.NoError(t, p.publish(section{text: text}))
	answers, details := p.read()
	assert.Equal(t, strings.Replace(testAnswers, "## Overload?\n\nold\n", text, 1), answers)
	assert.Equal(t, testDetails, details)
}

// A row loses its figures if its command no longer has a row with that title.
func TestEachAnswerHasFigures(t *testing.T) {
	page, err := os.ReadFile(answersFile)
	require.NoError(t, err)
	assert.NotContains(t, string(page), "| – | – | – |")
}
