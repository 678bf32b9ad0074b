package ui

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/internal/sys/exit"
)

func TestCheckOutput(t *testing.T) {
	assert.NoError(t, CheckOutput("--output", "json"))
	err := CheckOutput("--output", "xml")
	assert.Equal(t, exit.Invalid, exit.Code(err))
	assert.Equal(t, "--output xml: expected text or json", err.Error())
}

func TestTable(t *testing.T) {
	table := NewTable("NAME", "N", "NOTE")
	table.Add("a", 1000, time.Second)
	table.Add("longer", 1, "-")
	const want = "NAME    N     NOTE\na       1000  1s\nlonger  1     -\n"
	got := table.String()
	assert.Equal(t, want, got)
	assert.Equal(t, 2, table.Len())
	assert.Empty(t, NewTable().String(), "without titles and rows")
}

// TestProgress checks that a log gets a new line every ten seconds, and a terminal one line that
// changes.
func TestProgress(t *testing.T) {
	var log bytes.Buffer
	p := NewProgress(&log)
	text := func() string { return "1 of 2" }
	p.Show(text) // too early
	p.last = p.last.Add(-logInterval)
	p.Show(text)
	p.Clear()
	assert.Equal(t, "1 of 2\n", log.String(), "in a log")
	log.Reset()
	p.terminal = true
	p.last = p.last.Add(-terminalInterval)
	p.Show(text)
	p.Println("message")
	p.ShowNow("2 of 2")
	p.Clear()
	p.Clear()
	assert.Equal(t, "\r\x1b[K1 of 2\r\x1b[Kmessage\n\r\x1b[K2 of 2\r\x1b[K", log.String(),
		"on a terminal")
	log.Reset()
	NewTerminalProgress(&log).ShowNow("1 of 2")
	if log.Len() > 0 {
		t.Errorf("only for a terminal: %q", log.String())
	}
}
