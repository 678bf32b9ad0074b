package ui

import (
	"bytes"
	"testing"
	"time"

	"zebu/internal/sys/exit"
)

func TestCheckOutput(t *testing.T) {
	if err := CheckOutput("--output", "json"); err != nil {
		t.Error(err)
	}
	err := CheckOutput("--output", "xml")
	if exit.Code(err) != exit.Invalid || err.Error() != "--output xml: expected text or json" {
		t.Error(err)
	}
}

func TestTable(t *testing.T) {
	table := NewTable("NAME", "N", "NOTE")
	table.Add("a", 1000, time.Second)
	table.Add("longer", 1, "-")
	const want = "NAME    N     NOTE\na       1000  1s\nlonger  1     -\n"
	if got := table.String(); got != want || table.Len() != 2 {
		t.Errorf("%d rows:\n%s", table.Len(), got)
	}
	if got := NewTable().String(); got != "" {
		t.Errorf("without titles and rows: %q", got)
	}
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
	if log.String() != "1 of 2\n" {
		t.Errorf("in a log: %q", log.String())
	}
	log.Reset()
	p.terminal = true
	p.last = p.last.Add(-terminalInterval)
	p.Show(text)
	p.Println("message")
	p.ShowNow("2 of 2")
	p.Clear()
	p.Clear()
	if log.String() != "\r\x1b[K1 of 2\r\x1b[Kmessage\n\r\x1b[K2 of 2\r\x1b[K" {
		t.Errorf("on a terminal: %q", log.String())
	}
	log.Reset()
	NewTerminalProgress(&log).ShowNow("1 of 2")
	if log.Len() > 0 {
		t.Errorf("only for a terminal: %q", log.String())
	}
}
