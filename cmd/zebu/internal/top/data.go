package top

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"strings"
	"unicode/utf8"

	"github.com/gdamore/tcell/v2"
	"github.com/rivo/uniseg"

	"zebu/internal/text/terminal"
)

const (
	maxDataBytes = 16 << 10         // bytes of data
	maxIndented  = 4 * maxDataBytes // JSON that grows beyond this is shown as text
)

// format says how data is shown. Its value is the key that selects it.
type format rune

const (
	automatic format = 0 // JSON, text or hex, depending on the data
	asHex     format = 'x'
	asText    format = 't'
)

// handleKey turns a format on or off, and reports whether e is the key of a format.
func (f *format) handleKey(e *tcell.EventKey) bool {
	chosen := format(e.Rune())
	if chosen != asHex && chosen != asText {
		return false
	}
	if chosen == *f {
		chosen = automatic
	}
	*f = chosen
	return true
}

// dataLines formats data in lines of at most width columns.
func dataLines(data []byte, f format, width int) []string {
	if f == automatic && (!utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0) {
		f = asHex
	}
	data = data[:min(len(data), maxDataBytes)]
	var indented bytes.Buffer
	switch {
	case f == asHex:
		return wrap(hex.Dump(data), width)
	case f == automatic && json.Indent(&indented, data, "", "  ") == nil &&
		indented.Len() <= maxIndented:
		return wrap(indented.String(), width)
	}
	return wrap(string(data), width)
}

// wrap escapes text and breaks it into lines of at most width columns.
func wrap(text string, width int) (lines []string) {
	for line := range strings.Lines(text) {
		line = terminal.Line(strings.TrimSuffix(line, "\n"))
		start, used := 0, 0
		for g := uniseg.NewGraphemes(line); g.Next(); used += g.Width() {
			if used > 0 && used+g.Width() > width {
				at, _ := g.Positions()
				lines, start, used = append(lines, line[start:at]), at, 0
			}
		}
		lines = append(lines, line[start:])
	}
	return lines
}
